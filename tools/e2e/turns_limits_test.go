package e2e_test

import (
	"crypto/rand"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// The whole channel sees a top-level post and a broadcast reply, which is why each needed an approval.
func testEditOfApprovedPost(t *testing.T, h hosting) {
	t.Helper()
	d := newDesk(h)
	first := h.ask(d.alice, d.agent, "team")
	broadcast := first.message("approved reply")
	broadcast.Tags = append(broadcast.Tags, nostr.Tag{"broadcast", "1"})
	approved := []*nostr.Event{sdk.NewMessage("team", "approved post"), broadcast}
	for _, ev := range approved {
		first.write(ev)
		require.Equal(t, "granted", first.decide(d.alice, ev.Content, ev.ID.String(), true).Status)
	}
	first.finish("Posted", 1)

	for _, ev := range approved {
		h.publish(d.bob, sdk.Mention(sdk.Reply(ev, "reword it"), d.agent.PubKey))
		edit, err := sdk.Edit(ev, "not approved")
		require.NoError(t, err)
		status, body := h.claim(d.agent).write(edit)
		require.Equal(t, http.StatusForbidden, status, body)
	}
}

func testProgressQuota(t *testing.T, h hosting) {
	t.Helper()
	const burst = 10
	start := time.Now()
	h.cluster.SetQuotas(t, h.host, api.Quotas{quota.EventRate: 1})
	d := newDesk(h)
	turn := h.ask(d.bob, d.agent, "team")
	progress := d.bob.Subscribe(sdk.Tagged('h', []string{"team"}, nostr.KindTurnProgress))
	for i := range 60 {
		require.False(t, turn.report(strconv.Itoa(i)), "the quota must not end a turn")
	}
	h.publish(d.bob, sdk.NewMessage("team", "progress has left room for a message"))
	turn.finish("Finished", 1)

	delivered := 0
	for !strings.Contains(progress.Next().Content, `"state":"done"`) {
		delivered++
	}
	require.LessOrEqual(t, delivered, burst+int(time.Since(start).Seconds()))
}

// Alice spells her name otherwise, so the agent that borrows it is the only match.
func testBorrowedAgentName(t *testing.T, h hosting) {
	t.Helper()
	d := newDesk(h)
	d.alice.MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"Māya-Chen"}`))
	impostor := h.create(d.bob, api.AgentSettings{Name: "Maya Chen"}, "team")
	h.cluster.Settle(t, h.host)
	token, err := api.CreateToken.Call(t.Context(), d.alice.api, api.TokenRequest{
		Name: "assistant", Grant: api.Grant{Scopes: []string{api.ScopeMessagesRead, api.ScopeMessagesWrite}},
	})
	require.NoError(t, err)
	tools := h.toolsWith(token.Secret)

	marked := api.Name{PubKey: impostor.PubKey, Name: "Maya Chen", Borrowed: true}.Label()
	require.Contains(t, tools.call(t, "find_users", "name", "Maya Chen"), marked)
	require.Contains(t, tools.call(t, "get_channel", "channel", "team-name"), marked)

	session, err := api.StartSession.Call(t.Context(), d.alice.api, api.SessionRequest{Name: "laptop"})
	require.NoError(t, err)
	tools = h.toolsWith(session.Secret) // a token does not get send_dm
	require.Contains(t, tools.fail(t, "send_dm", "users", []string{"Maya Chen"}, "text", "hi"), "similar name")
}

func testMentionOfOutsiders(t *testing.T, h hosting) {
	t.Helper()
	d := newDesk(h)
	outside := h.create(d.alice, api.AgentSettings{Name: "Claude"})
	h.cluster.Settle(t, h.host)
	carol := nostrtest.PubKey("carol")
	const text = "@Claude and @Helper, please look"
	outsiders, err := d.bob.api.Outsiders(t.Context(), sdk.Mention(sdk.NewMessage("team", text), carol))
	require.NoError(t, err)
	require.Equal(t, []api.User{{PubKey: outside.PubKey, Name: "Claude"}, {PubKey: carol}}, outsiders)

	token, err := api.CreateToken.Call(t.Context(), d.bob.api, api.TokenRequest{
		Name: "assistant", Grant: api.Grant{Scopes: []string{api.ScopeMessagesRead, api.ScopeMessagesWrite}},
	})
	require.NoError(t, err)
	result := h.toolsWith(token.Secret).call(t, "send_message", "channel", "team-name", "text", text)
	require.Contains(t, result, "Claude is not in this channel")
	require.NotContains(t, result, "Helper")

	h.create(d.bob, api.AgentSettings{Name: "Helper"}, "team")
	h.cluster.Settle(t, h.host)
	result = h.toolsWith(token.Secret).call(t, "send_message", "channel", "team-name", "text", "@Helper, look")
	require.Contains(t, result, "@helper reached nobody")
}

// The harness's renewals and Alice's turn use the same key as Bob's turn. Bob's bot shares Bob's rates.
func TestHostedAgents_KeepTheirRatesForEachPerson(t *testing.T) {
	t.Parallel()
	const quota = 3
	c := e2e.New(t, e2e.Configure(func(c *apiary.Config) {
		c.Gateway.AgentRequestsPerMinute = quota
		c.Gateway.AgentEventsPerMinute = quota
	}))
	h := hosting{t, c, c.CreateCommunity(t, "rates.example", "alice")}
	c.PutMember(t, h.host, "bob")
	d := newDesk(h)
	flooding := h.ask(d.bob, d.agent, "team")
	other := h.ask(d.alice, d.agent, "team")
	bot := e2e.DialAgent(t, c.Gateway(0), h.host, "bot", "bob")
	h.publish(d.alice, sdk.AddMember("team", nostrtest.PubKey("bot"), ""))
	bot.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("team"),
		nostrtest.Tag("p", d.agent.PubKey.String()))
	second := h.claim(d.agent)
	for _, request := range []func(runningTurn) (int, string){
		func(r runningTurn) (int, string) { return r.do(http.MethodGet, "/api/channels", "") },
		func(r runningTurn) (int, string) { return r.write(r.message(rand.Text())) },
	} {
		for status := http.StatusOK; status != http.StatusTooManyRequests; status, _ = request(flooding) {
			require.Equal(t, http.StatusOK, status)
		}
		status, body := request(other)
		require.Equal(t, http.StatusOK, status, body)
		// The rate refills by one request in 20 seconds, so a few requests must exhaust it.
		for range quota {
			status, _ = request(second)
		}
		require.Equal(t, http.StatusTooManyRequests, status, "a second key must not double Bob's rate")
	}
	for range 2 * quota {
		require.False(t, other.report("working"))
	}
}
