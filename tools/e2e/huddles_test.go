package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// createBacking creates a backing channel and returns its ID.
func createBacking(starter *e2e.Client) string {
	id := uuid.New().String()
	starter.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(id), nostrtest.Tag("name", "huddle"),
		nostrtest.Tag("visibility", "private"), nostrtest.Tag("channel_type", "stream"), nostrtest.Tag("ttl", "3600"))
	return id
}

// aboutHuddle returns the options of a lifecycle event.
func aboutHuddle(k nostr.Kind, parent, id string) []nostrtest.Option {
	return []nostrtest.Option{
		nostrtest.Kind(k), nostrtest.Channel(parent), unique(),
		nostrtest.Content(fmt.Sprintf(`{"ephemeral_channel_id":%q}`, id)),
	}
}

// startHuddle starts a huddle and returns the ID of its backing channel.
func startHuddle(starter *e2e.Client, parent string) string {
	id := createBacking(starter)
	starter.MustPublish(aboutHuddle(nostr.KindHuddleStarted, parent, id)...)
	return id
}

// huddleContent is the content of kinds 48100 to 48103.
type huddleContent struct {
	Channel   string `json:"ephemeral_channel_id"`
	Revision  uint64 `json:"roster_revision"`
	Admission string `json:"admission_id"`
}

// nextLifecycle requires the next event to be signed by the relay, and about the named participant.
func nextLifecycle(t *testing.T, sub *e2e.Sub, k nostr.Kind, name string) (content huddleContent) {
	t.Helper()
	ev := sub.Next()
	participant, _ := ev.Tags.First("p")
	require.Equal(t, k, ev.Kind)
	require.Equal(t, nostrtest.PubKey(e2e.RelayKey), ev.PubKey)
	require.Equal(t, nostrtest.PubKey(user(t, name)).String(), participant)
	require.NoError(t, json.Unmarshal([]byte(ev.Content), &content))
	return content
}

// Huddle events are visible only within their conversation. Reactions are delivered live but not
// stored.
func testHuddles(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	eve := e2e.Dial(t, c.Gateway(1), user(t, "eve"))
	h := openConversation(t, alice, "bob").Channel
	id := createBacking(alice)
	huddleEvents := inChannel(h)
	huddleEvents.Kinds = []nostr.Kind{
		nostr.KindHuddleStarted, nostr.KindHuddleEnded, nostr.KindHuddleGuidelines, nostr.KindHuddleReaction,
	}
	own, outside := bob.Subscribe(huddleEvents), eve.Subscribe(huddleEvents)
	outsideAll := eve.Subscribe(byAuthor(user(t, "alice"), user(t, "eve")))
	send := func(kind nostr.Kind) *nostr.Event {
		t.Helper()
		ev := alice.MustPublish(aboutHuddle(kind, h, id)...)
		require.Equal(t, ev, own.Next())
		return ev
	}
	want := []*nostr.Event{send(nostr.KindHuddleGuidelines), send(nostr.KindHuddleStarted), send(nostr.KindHuddleEnded)}
	reaction := send(nostr.KindHuddleReaction)
	require.ElementsMatch(t, want, alice.Query(huddleEvents))

	for _, kind := range huddleEvents.Kinds {
		verdict := alice.Publish(alice.Sign(nostrtest.Kind(kind)))
		require.Equal(t, e2e.Verdict{Message: "invalid: channel-scoped events must include an h tag"}, verdict,
			"kind %d", kind)
		hidden := eve.Publish(eve.Sign(aboutHuddle(kind, h, id)...))
		require.Equal(t, eve.Publish(eve.Sign(aboutHuddle(kind, "no-such-channel", id)...)), hidden, "kind %d", kind)
		require.False(t, hidden.OK, "kind %d", kind)
	}
	for _, kind := range []nostr.Kind{nostr.KindHuddleJoined, nostr.KindHuddleLeft} {
		verdict := alice.Publish(alice.Sign(aboutHuddle(kind, h, id)...))
		require.Equal(t, e2e.Verdict{Message: "restricted: relay-only kind"}, verdict, "kind %d", kind)
	}
	response := postEvent(t, c.Gateway(0), "localhost", user(t, "alice"), reaction)
	require.Equal(t, http.StatusBadRequest, response.Status)
	require.Empty(t, eve.Query(byAuthor(user(t, "alice"))))
	marker := eve.MustPublish(nostrtest.Content("marker"))
	require.Equal(t, marker, outsideAll.Next())
	outside.RequireEmpty()
}
