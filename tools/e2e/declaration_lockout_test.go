package e2e_test

import (
	"net/http"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/recovery"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// Mal is an owner who is about to leave, and tries to keep the next owners out.

func admitsDeactivatedOwner(d *declaredCompany) {
	d.apply("created")
	d.join("mal", "it")
	d.join("ada", "staff")
	token, err := api.CreateToken.Call(d.Context(), d.as(d.key("mal")),
		api.TokenRequest{Name: "provider", Grant: api.Grant{Scopes: []string{api.ScopeSCIM}}})
	require.NoError(d, err)
	header := http.Header{"Authorization": {"Bearer " + token.Secret}, "Content-Type": {"application/scim+json"}}
	for _, name := range []string{"vera", "ada"} { // only Ada has signed in before
		user := scimBody("User", `"userName":"`+name+`","externalId":"`+name+`","active":false`)
		status, body := e2e.HTTP(d, http.MethodPost, d.c.Gateway(0), d.host, "/scim/v2/Users", header, user)
		require.Equal(d, http.StatusCreated, status, body)
		d.provider.SetAccount(name, oidctest.Claims{"groups": "staff"})
		require.ErrorContains(d, errOf(d.link(d.key(name), name)), "deactivated")

		require.Equal(d, "owner", d.join(name, "it"))
		require.NoError(d, d.enter(d.key(name)))
	}
}

func admitsOwnerWithoutKey(d *declaredCompany) {
	d.apply("created")
	d.join("mal", "it")
	d.owner = d.key("mal")
	d.join("vera", "staff")
	d.replaceKey(d.key("vera").PubKey(), d.key("a key of Mal's"))

	d.join("ada", "staff")
	mustCommand(d.T, d.dial("mal"), nostr.KindBan, pTag(user(d.T, "ada")))
	successor := d.key("another key of Mal's")
	code, err := recovery.New(successor, d.host, time.Now())
	require.NoError(d, err)
	unlink := sdk.Transfer{
		PubKey: d.key("ada").PubKey(), Successor: successor.PubKey(), RecoveryCode: code, Mode: api.TransferUnlink,
	}
	require.NoError(d, errOf(d.as(d.owner).Publish(d.Context(), unlink.Event())))

	for _, name := range []string{"vera", "ada"} {
		fresh := d.key(name + "'s next key")
		require.ErrorContains(d, errOf(d.link(fresh, name)), "another key")
		d.provider.SetAccount(name, oidctest.Claims{"groups": "it"})
		require.Equal(d, "owner", d.mustLink(fresh, name).Role)
		require.ErrorContains(d, errOf(d.link(d.key("a third key"), name)), "another key", "she has used this one")
	}
}

func leavesOwnersANetwork(d *declaredCompany) {
	d.apply("created")
	d.join("mal", "it")
	for network, want := range map[string]int{
		"128.0.0.0/1": http.StatusForbidden, "2000::/3": http.StatusForbidden, "203.0.113.0/24": http.StatusOK,
	} {
		status, body := e2e.Manage(d.T, d.c.Gateway(0), d.host, user(d.T, "mal"), "blockip", `["`+network+`"]`)
		require.Equal(d, want, status, body)
	}
}
