package e2e_test

import (
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func exemptsOnlyOwners(co *company) {
	co.configure(func(p *api.Provider) { p.Required = true })
	transfer := func(name string) {
		_, err := api.TransferCommunity.Call(co.Context(), co.c.Operator(co), api.TransferRequest{
			CommunityRef: api.CommunityRef{Host: co.host}, NewOwner: co.key(name).PubKey().String(), AnyOwner: true,
		})
		require.NoError(co, err)
	}
	agent := e2e.DialAgent(co, co.c.Gateway(0), co.host, user(co.T, "agent"), user(co.T, "owner"))
	sockets := []*e2e.Client{co.dial("owner"), agent}
	co.c.PutMember(co, co.host, user(co.T, "heir"))

	transfer("heir")
	require.ErrorContains(co, co.enter(co.owner), lapsedMessage)
	for _, socket := range sockets {
		_, reason := socket.WaitClosed()
		require.Contains(co, reason, lapsedMessage)
	}
	require.NoError(co, co.enter(co.key("heir")))

	co.c.SetRole(co, co.host, user(co.T, "owner"), "owner")
	require.NoError(co, co.enter(co.owner))
	co.c.SetRole(co, co.host, user(co.T, "heir"), "admin")
	require.ErrorContains(co, co.enter(co.key("heir")), lapsedMessage)

	// An owner who has an account still depends on it.
	co.mustLink(co.key("heir"), "heir")
	co.expire()
	co.c.SetRole(co, co.host, user(co.T, "heir"), "owner")
	require.ErrorContains(co, co.enter(co.key("heir")), lapsedMessage)
}
