package e2e_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
	"github.com/apiary-relay/apiary/tools/internal/huddleclient"
)

func (f *readFixture) exec(sql string, args ...any) {
	f.Helper()
	_, err := f.c.DB().Exec(f.Context(), sql, args...)
	require.NoError(f, err)
}

func (f *readFixture) idsIn(page sdk.Messages, err error) (ids []nostr.ID) {
	f.Helper()
	require.NoError(f, err)
	for _, m := range page.Messages {
		ids = append(ids, m.ID)
	}
	return ids
}

func testPlaceholders(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	for cause, remove := range map[string]func(f *readFixture, author *e2e.Client, root *nostr.Event){
		"deletion": func(f *readFixture, author *e2e.Client, root *nostr.Event) {
			f.mustPublish(author, nostr.KindDeletion, eTag(root))
		},
		"removal": func(f *readFixture, _ *e2e.Client, root *nostr.Event) {
			f.mustPublish(f.owner, nostr.KindDeleteEvent, eTag(root))
		},
		"erasure": func(_ *readFixture, author *e2e.Client, _ *nostr.Event) {
			author.MustPublish(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS"))
		},
		"expiry": func(f *readFixture, _ *e2e.Client, root *nostr.Event) {
			f.exec(`UPDATE ingest.events SET expires_at = created_at - 1 WHERE id = $1`, root.ID[:])
		},
		"sweep": func(f *readFixture, _ *e2e.Client, root *nostr.Event) {
			f.exec(`DELETE FROM ingest.events WHERE id = $1`, root.ID[:])
		},
	} {
		t.Run(cause, func(t *testing.T) {
			ctx := t.Context()
			f := newReadFixture(t, c)
			author := e2e.Dial(t, c.Gateway(0), user(t, "author"))
			before := f.say()
			root := f.post(author)
			after := f.say()
			answer := f.say(replyTo(root))
			remove(f, author, root)

			page, err := f.sam.History(ctx, f.id, sdk.Page{Limit: 2})
			require.Equal(t, []nostr.ID{root.ID, after.ID}, f.idsIn(page, err))
			require.Equal(t, 1, page.Messages[0].Replies)
			require.Zero(t, page.Messages[0].Author)
			require.Equal(t, "[deleted message]", page.Messages[0].Label())
			require.Equal(t, root.ID.String(), page.ShortOlder())
			require.Equal(t, []nostr.ID{before.ID}, f.idsIn(f.sam.History(ctx, f.id, sdk.Page{Limit: 1, Before: page.Older})))
			require.Equal(t, []nostr.ID{answer.ID}, f.idsIn(f.sam.Thread(ctx, root.ID, sdk.Page{Limit: 9})))

			f.mustPublish(f.owner, nostr.KindDeletion, eTag(answer))
			require.Equal(t, []nostr.ID{before.ID, after.ID}, f.idsIn(f.sam.History(ctx, f.id, sdk.Page{Limit: 2})))
			_, err = f.sam.Timeline(ctx, api.HistoryRequest{Timeline: f.top, Around: root.ID})
			require.ErrorIs(t, err, sdk.ErrNotFound)
		})
	}
}

// A client keeps the summary with the highest created_at, whether it came live or in a window.
func testSummaryVersions(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	var versions []sdk.Event
	read := func() sdk.Event {
		t.Helper()
		status, body := e2e.Post(t, c.Gateway(0), "localhost", user(t, "sam"), "/query",
			`[{"kinds":[9],"#h":["`+f.id+`"],"limit":9,"top_level":true,"include_summaries":true}]`)
		require.Equal(t, http.StatusOK, status, body)
		var events []sdk.Event // decoding verifies the signatures
		require.NoError(t, json.Unmarshal([]byte(body), &events))
		summary := events[len(events)-2]
		require.Equal(t, nostr.KindThreadSummary, summary.Kind)
		return summary
	}
	requireNewer := func() sdk.Event {
		t.Helper()
		summary := read()
		for _, older := range versions {
			require.Greater(t, summary.CreatedAt, older.CreatedAt)
		}
		versions = append(versions, summary)
		return summary
	}
	root := f.say()
	f.say(replyTo(root))
	f.exec(`UPDATE ingest.reply_counts SET summary_at = 1000 WHERE id = $1`, root.ID[:])
	first := requireNewer()
	require.EqualValues(t, 1000, first.CreatedAt, "an unchanged summary must be the same event at any time")
	require.Equal(t, first, read())

	live := f.socket.SubscribeRaw(`{"kinds":[39005],"#h":["` + f.id + `"],"limit":0}`)
	second := f.post(f.socket, replyTo(root))
	require.Equal(t, live.Next().ID, requireNewer().ID)
	f.exec(`UPDATE ingest.replies SET expires_at = 1 WHERE id = $1`, second.ID[:])
	require.Equal(t, first.Content, requireNewer().Content)
	third := f.say(replyTo(root))
	require.Equal(t, live.Next().ID, requireNewer().ID)
	f.mustPublish(f.owner, nostr.KindDeletion, eTag(third))
	require.Equal(t, first.Content, requireNewer().Content)
}

func TestPages_NeedNoIngest(t *testing.T) {
	t.Parallel()
	c := e2e.New(t)
	f := newReadFixture(t, c)
	root := f.say(f.toSam())
	reply := f.say(replyTo(root))
	for _, name := range c.Nodes() {
		if strings.HasPrefix(name, "ingest") {
			c.Kill(t, name)
		}
	}
	// Only ingest can tell whether a token from the second in which the gateway started was used before.
	require.Eventually(t, func() bool {
		status, _ := e2e.Get(t, c.Gateway(0), "localhost", user(t, "sam"), "/api/unread")
		return status == http.StatusOK
	}, time.Minute, 100*time.Millisecond)
	// The SDK would retry a failure until the test times out.
	for _, read := range []struct{ path, body, want string }{
		{"/api/history", `{"channel":"` + f.id + `"}`, `"replies":1`},
		{"/api/history", `{"channel":"` + f.id + `","thread":"` + root.ID.String() + `"}`, reply.ID.String()},
		{"/search", `{"query":"anything"}`, `"hits"`},
	} {
		_, body := e2e.Post(t, c.Gateway(0), "localhost", user(t, "sam"), read.path, read.body)
		require.Contains(t, body, read.want)
	}
	_, body := e2e.Get(t, c.Gateway(0), "localhost", user(t, "sam"), "/api/unread")
	require.Contains(t, body, reply.ID.String())
	require.Len(t, f.socket.Query(f.chat()), 3)
}

func testChannelStatus(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	bob := h.person("bob")
	status := func(reader teammate, request api.HistoryRequest) *api.ChannelStatus {
		t.Helper()
		page, err := api.GetHistory.Call(t.Context(), reader.api, request)
		require.NoError(t, err)
		if page.Channel != nil {
			page.Channel.Version = "" // it is opaque; see testHistoryNotices
		}
		return page.Channel
	}
	h.channel(alice, "dev", "open", "carol")
	h.channel(alice, "ops", "open")
	dev := api.HistoryRequest{Timeline: api.Timeline{Channel: "dev"}}
	require.Equal(t, &api.ChannelStatus{MemberCount: 2}, status(bob, dev))
	h.cluster.SetRole(t, h.host, "carol", "guest")
	require.Equal(t, &api.ChannelStatus{Role: "owner", MemberCount: 2, HasGuests: true}, status(alice, dev))

	turn := h.ask(alice, h.create(alice, api.AgentSettings{Name: "Helper"}, "dev"), "dev")
	require.True(t, status(bob, dev).HasTurns)
	require.Nil(t, status(bob, api.HistoryRequest{Timeline: dev.Timeline, Before: turn.Prompt}))
	id := startHuddle(alice.Client, "dev")
	require.Equal(t, []api.Huddle{{ID: id, Peers: map[string]nostr.PubKey{}}}, status(bob, dev).Huddles)
	relay := via(h.cluster.Gateway(0), "ws://"+h.host)
	relay.Key = nostrtest.Key("bob")
	mustJoin(t, huddleclient.Config{Relay: relay, Channel: id, Parent: "dev", Version: 3})
	var joined huddleContent
	require.NoError(t, json.Unmarshal([]byte(h.await(bob, "dev", nostr.KindHuddleJoined, id).Content), &joined))
	peers := map[string]nostr.PubKey{joined.Admission: nostrtest.PubKey("bob")}
	require.Equal(t, []api.Huddle{{ID: id, Peers: peers}}, status(alice, dev).Huddles)
	require.Equal(t, &api.ChannelStatus{MemberCount: 1},
		status(bob, api.HistoryRequest{Timeline: api.Timeline{Channel: "ops"}}), "another channel")
	alice.MustPublish(aboutHuddle(nostr.KindHuddleEnded, "dev", id)...)
	turn.finish("done", 0)
	require.Equal(t, &api.ChannelStatus{MemberCount: 3, HasGuests: true}, status(bob, dev))

	receipt, err := alice.api.Publish(t.Context(), sdk.OpenDM(nostrtest.PubKey("bob"), nostrtest.PubKey("carol")))
	require.NoError(t, err)
	var opened struct {
		Channel string `json:"channel_id"`
	}
	require.True(t, receipt.Response(&opened))
	alice.MustPublish(nostrtest.Kind(nostr.KindBan), pTag("bob"))
	conversation := status(alice, api.HistoryRequest{Timeline: api.Timeline{Channel: opened.Channel}})
	require.Equal(t, []nostr.PubKey{nostrtest.PubKey("carol")}, conversation.Guests)
	require.Equal(t, []nostr.PubKey{nostrtest.PubKey("bob")}, conversation.Deactivated)
}
