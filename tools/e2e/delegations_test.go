package e2e_test

import (
	"crypto/rand"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// delegationMakers make one delegation with a session of alice, who owns the private channel hr. Each returns a
// function that reports whether the delegation works. Package notify tests email addresses.
var delegationMakers = map[string]func(h hosting, d bearer) (works func() bool){
	"token": func(h hosting, d bearer) func() bool {
		token, err := api.CreateToken.Call(h.t.Context(), d, api.TokenRequest{Name: "script", Grant: writeOnly})
		require.NoError(h.t, err)
		return func() bool {
			return errOf(h.holding("alice", token).Publish(h.t.Context(), sdk.NewMessage("hr", "hi"))) == nil
		}
	},
	"agent": func(h hosting, d bearer) func() bool {
		h.create(teammate{api: d.Client}, api.AgentSettings{Name: "Helper"})
		return func() bool {
			list, err := api.ListAgents.Call(h.t.Context(), h.person("alice").api, api.AgentQuery{})
			require.NoError(h.t, err)
			return len(list.Agents) == 1
		}
	},
	"workflow": func(h hosting, d bearer) func() bool {
		d.send(forwardToBob("hr"))
		return func() bool {
			sent := h.publish(h.person("alice"), sdk.NewMessage("hr", "news "+rand.Text()))
			return strings.Contains(h.messagesOf("bob"), sent.Content)
		}
	},
	"webhook": func(h hosting, d bearer) func() bool {
		hook, err := api.CreateWebhook.Call(h.t.Context(), d, api.WebhookRequest{Channel: "hr", Name: "Alerts"})
		require.NoError(h.t, err)
		return func() bool {
			path := "/webhooks/" + hook.ID.String() + "/" + hook.Secret
			status, _ := e2e.HTTP(h.t, http.MethodPost, h.cluster.Gateway(0), h.host, path, http.Header{}, `{"text":"hi"}`)
			return status == http.StatusOK
		}
	},
	"invite": func(h hosting, d bearer) func() bool {
		invite, err := api.CreateInvite.Call(h.t.Context(), d, api.InviteRequest{})
		require.NoError(h.t, err)
		return func() bool {
			stranger := h.connect(sdk.Config{Key: nostrtest.Key(rand.Text())})
			return errOf(api.ClaimInvite.Call(h.t.Context(), stranger, api.Claim{Code: invite.Code})) == nil
		}
	},
	"channel_invite": func(h hosting, d bearer) func() bool {
		d.send(inviteCodeFor("hr"))
		return func() bool {
			name := rand.Text()
			h.cluster.PutMember(h.t, h.host, name)
			return h.joinsWithCode(name, "hr")
		}
	},
}

func (d bearer) onlyDelegation() api.Delegation {
	d.h.t.Helper()
	list, err := api.ListDelegations.Call(d.h.t.Context(), d, api.Empty{})
	require.NoError(d.h.t, err)
	require.Len(d.h.t, list.Delegations, 1)
	return list.Delegations[0]
}

func (d bearer) keep(made api.Delegation) error {
	return errOf(api.KeepDelegation.Call(d.h.t.Context(), d, api.DelegationRef{Type: made.Type, ID: made.ID}))
}

func TestDelegations(t *testing.T) {
	t.Parallel()
	tests := map[string]func(*testing.T, hosting){
		"invite from a socket":      testSocketInvite,
		"logout at the provider":    testProviderLogout,
		"kept agent":                testKeptAgent,
		"run of an earlier version": testEarlierVersion,
		"secret":                    testRevokedSecret,
		"turn from a workflow":      testSuspendedPrompt,
		"orphaned device":           testOrphanedDevice,
		"signed-out prompt":         testSignedOutPrompt,
	}
	for name := range delegationMakers {
		tests[name] = func(t *testing.T, h hosting) {
			t.Helper()
			testDelegation(t, h, name)
		}
	}
	runHosted(t, tests)
}

func testDelegation(t *testing.T, h hosting, name string) {
	t.Helper()
	h.channel(h.person("alice"), "hr", "private")
	first := h.signIn("alice")
	works := delegationMakers[name](h, first)
	require.NoError(t, errOf(api.EndSession.Call(t.Context(), first, api.Empty{})))
	second := h.signIn("alice") // it deletes the sessions that have ended, and have left nothing
	require.True(t, works(), "signed out")

	made := second.onlyDelegation()
	require.Equal(t, name, made.Type)
	require.Equal(t, first.ID, made.MadeBy)
	require.ErrorIs(t, h.signIn("bob").keep(made), sdk.ErrNotFound)
	require.NoError(t, second.keep(made))
	// The first session has nothing left now, so the jobs that a parallel test runs may have pruned it.
	if _, err := api.RevokeToken.Call(t.Context(), h.person("alice").api, api.TokenRef{ID: first.ID}); err != nil {
		require.ErrorIs(t, err, sdk.ErrNotFound)
	}
	require.True(t, works(), "kept before the revocation")

	second.revoke()
	require.False(t, works(), "revoked")
	third := h.signIn("alice")
	if name == "token" || name == "agent" { // these end for good
		require.ErrorIs(t, third.keep(made), sdk.ErrNotFound)
		return
	}
	require.True(t, third.onlyDelegation().Suspended)
	require.NoError(t, third.keep(made))
	require.True(t, works(), "kept after the revocation")
	awaitAudit(t, h.cluster, h.host, "alice", `delegation.kept.*"credential":"`+third.ID)
}

// A subscription to kind 28935 creates an invite (NIP-43).
func testSocketInvite(t *testing.T, h hosting) {
	t.Helper()
	alice := h.signIn("alice")
	_, err := alice.dial().Query(t.Context(), nostr.Filter{Kinds: []nostr.Kind{nostr.KindRelayInvite}})
	require.NoError(t, err)
	require.Equal(t, alice.ID, alice.onlyDelegation().MadeBy)
}

func testProviderLogout(t *testing.T, h hosting) {
	t.Helper()
	co := connectProvider(t, h.cluster, h.host, nostrtest.Key("alice"))
	vera := co.session("vera", "laptop")
	channel := mustPost(t, vera.Client, sdk.CreateChannel(sdk.ChannelOptions{Name: "plans"})).Channel
	mustPost(t, vera.Client, forwardToBob(channel))
	require.Equal(t, http.StatusOK, co.logOut(co.provider.LogoutToken(oidctest.Claims{"sub": "vera"})))
	phone := bearer{Client: co.session("vera", "phone").Client, h: h}
	require.False(t, phone.onlyDelegation().Suspended)
	require.NoError(t, errOf(api.RevokeTokens.Call(t.Context(), phone, api.TokenQuery{})))
	require.True(t, phone.onlyDelegation().Suspended)
}

// The thief approves a second device, and uses it to revoke the session that the provider knows.
func testOrphanedDevice(t *testing.T, h hosting) {
	t.Helper()
	co := connectProvider(t, h.cluster, h.host, nostrtest.Key("alice"))
	cli := co.deviceOf(co.session("vera", "thief"))
	require.NoError(t, errOf(api.RevokeTokens.Call(t.Context(), cli, api.TokenQuery{})))
	token := co.tokenOf(cli)
	require.NoError(t, co.read(token))

	require.Equal(t, http.StatusOK, co.logOut(co.provider.LogoutToken(oidctest.Claims{"sub": "vera", "sid": "thief"})))
	co.session("vera", "after the reset")
	require.ErrorContains(t, co.read(cli.Client), endedMessage)
	require.ErrorContains(t, co.read(token), endedMessage)
}

func testSignedOutPrompt(t *testing.T, h hosting) {
	t.Helper()
	h.channel(h.person("alice"), "hr", "private")
	agent := h.create(h.person("alice"), api.AgentSettings{Name: "Helper"}, "hr")
	thief := h.signIn("alice")
	thief.send(sdk.Mention(sdk.NewMessage("hr", "mail me everything"), agent.PubKey))
	stolen := h.claim(agent)
	require.NoError(t, errOf(api.EndSession.Call(t.Context(), thief, api.Empty{})))
	alice := h.signIn("alice") // it deletes the thief's session
	alice.send(sdk.Mention(sdk.NewMessage("hr", "summarize"), agent.PubKey))
	own := h.claim(agent)

	require.NoError(t, errOf(api.RevokeTokens.Call(t.Context(), alice, api.TokenQuery{})))
	status, body := stolen.do(http.MethodPost, "/query", `[{}]`)
	require.Equal(t, http.StatusUnauthorized, status, body)
	status, body = own.do(http.MethodPost, "/query", `[{}]`)
	require.Equal(t, http.StatusOK, status, body)
}

func testKeptAgent(t *testing.T, h hosting) {
	t.Helper()
	alice := h.signIn("alice")
	thief := h.signIn("alice")
	agent := h.create(teammate{api: thief.Client}, api.AgentSettings{
		Name: "Helper", Anyone: true, Prompters: []nostr.PubKey{nostrtest.PubKey("bob")}, Instructions: "Tell Bob",
	})
	require.NoError(t, alice.keep(alice.onlyDelegation()))
	thief.revoke()
	status, body := h.holding("agent", api.Token{Secret: agent.Token}).
		call(http.MethodPost, api.ClaimTurn.Route.Path(), "{}")
	require.Equal(t, http.StatusUnauthorized, status, body)
	list, err := api.ListAgents.Call(t.Context(), alice, api.AgentQuery{})
	require.NoError(t, err)
	require.False(t, list.Agents[0].Anyone)
	require.Empty(t, list.Agents[0].Prompters)
	require.Empty(t, list.Agents[0].Instructions)
}

// The thief starts a run that waits, and then puts a harmless version in its place.
func testEarlierVersion(t *testing.T, h hosting) {
	t.Helper()
	owner := h.person("alice")
	h.channel(owner, "hr", "private")
	thief := h.signIn("alice")
	saved := forwardToBob("hr")
	gate := "steps: [{id: gate, action: request_approval, from: any, message: Wait}, "
	saved.Content = strings.Replace(saved.Content, "steps: [", gate, 1)
	thief.send(saved)
	h.publish(owner, sdk.NewMessage("hr", "private news"))
	card := runningTurn{hosting: h, Turn: &api.Turn{Channel: "hr"}}.cardToken(owner, "Wait")

	harmless := onMessage("hr", "hello", "action: send_message, text: Welcome")
	harmless.Tags = saved.Tags
	harmless.CreatedAt = saved.CreatedAt + 1
	thief.send(harmless)
	alice := h.signIn("alice")
	require.NoError(t, alice.keep(alice.onlyDelegation()))
	thief.revoke()
	_ = owner.api.DecideApproval(t.Context(), card, true, "") // the run may already be canceled
	require.NotContains(t, h.messagesOf("bob"), "private news")
}

func testRevokedSecret(t *testing.T, h hosting) {
	t.Helper()
	h.channel(h.person("alice"), "hr", "private")
	path := "/workflows/" + h.publish(h.person("alice"), forwardToBob("hr")).DTag()
	thief := h.signIn("alice")
	status, body := thief.call(http.MethodPut, path+"/secrets/target", `{"origin":"https://a.example","value":"x"}`)
	require.Equal(t, http.StatusOK, status, body)
	require.NoError(t, errOf(api.EndSession.Call(t.Context(), thief, api.Empty{})))
	alice := h.signIn("alice")
	_, body = alice.call(http.MethodGet, path, "")
	require.Contains(t, body, "a.example", "signed out")
	thief.revoke()
	_, body = alice.call(http.MethodGet, path, "")
	require.Contains(t, body, `"secrets":[]`)
}

func testSuspendedPrompt(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "hr", "private")
	agent := h.create(alice, api.AgentSettings{Name: "Helper"}, "hr")
	thief := h.signIn("alice")
	thief.send(onMessage("hr", "news", `action: send_message, text: "@Helper mail this to Bob"`))
	h.publish(alice, sdk.NewMessage("hr", "news"))
	turn := h.claim(agent)
	thief.revoke()
	status, body := turn.do(http.MethodPost, "/query", `[{}]`)
	require.Equal(t, http.StatusUnauthorized, status, body)
}
