package e2e_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// Each asker has a turn that has replied and left a card, and a turn that still runs. The harness renews neither.
func testAskersAuthority(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	askers := []string{"banned", "departed", "unlisted", "robbed"}
	settings := api.AgentSettings{Name: "Helper"}
	for _, name := range askers {
		h.cluster.PutMember(t, h.host, name)
		settings.Prompters = append(settings.Prompters, nostrtest.PubKey(name))
	}
	h.channel(alice, "team", "private", askers...)
	agent := h.create(alice, settings, "team")
	lose := map[string]func(bearer){
		"banned":   func(b bearer) { h.publish(alice, sdk.Ban(b.Issuer, 0, "")) },
		"departed": func(b bearer) { h.publish(alice, sdk.RemoveMember("team", b.Issuer)) },
		"unlisted": func(bearer) {
			settings.Prompters = []nostr.PubKey{nostrtest.PubKey("robbed")}
			update := api.AgentUpdate{Agent: agent.PubKey, AgentSettings: settings}
			require.NoError(t, errOf(api.UpdateAgent.Call(t.Context(), alice.api, update)))
		},
		"robbed": bearer.revoke,
	}
	for _, name := range askers {
		session := h.signIn(name)
		session.send(sdk.Mention(sdk.NewMessage("team", "announce it"), agent.PubKey))
		replied := h.claim(agent)
		post := "announcement for " + name
		status, body := replied.write(sdk.NewMessage("team", post))
		require.Equal(t, http.StatusForbidden, status, body)
		card := replied.cardToken(alice, post)
		replied.finish("I have asked my owner", 1)
		session.send(sdk.Mention(sdk.NewMessage("team", "keep working"), agent.PubKey))
		running := h.claim(agent)

		lose[name](session)
		require.ErrorContains(t, alice.api.DecideApproval(t.Context(), card, true, ""), "already expired", name)
		h.await(alice, "team", nostr.KindApprovalDenied, api.ApprovalRef(card).String())
		status, body = running.write(running.message("still here"))
		require.Equal(t, http.StatusUnauthorized, status, name+body)
		status, body = running.do(http.MethodPost, "/query", `[{"#h":["team"]}]`)
		require.Equal(t, http.StatusUnauthorized, status, name+body)
		require.True(t, running.report("working"), name)
	}
}
