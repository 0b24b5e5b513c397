package e2e_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// Huddle events are visible only within their conversation. Reactions are delivered live but not
// stored.
func testHuddles(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	eve := e2e.Dial(t, c.Gateway(1), user(t, "eve"))
	h := openConversation(t, alice, "bob").Channel
	huddleEvents := inChannel(h)
	huddleEvents.Kinds = []nostr.Kind{
		nostr.KindHuddleStarted, nostr.KindHuddleJoined, nostr.KindHuddleLeft, nostr.KindHuddleEnded,
		nostr.KindHuddleGuidelines, nostr.KindHuddleReaction,
	}
	own, outside := bob.Subscribe(huddleEvents), eve.Subscribe(huddleEvents)
	outsideAll := eve.Subscribe(byAuthor(user(t, "alice"), user(t, "eve")))
	send := func(client *e2e.Client, kind nostr.Kind) *nostr.Event {
		t.Helper()
		ev := client.MustPublish(nostrtest.Kind(kind), nostrtest.Channel(h), unique())
		require.Equal(t, ev, own.Next())
		return ev
	}
	want := []*nostr.Event{
		send(alice, nostr.KindHuddleGuidelines), send(alice, nostr.KindHuddleStarted), send(bob, nostr.KindHuddleJoined),
		send(bob, nostr.KindHuddleLeft), send(alice, nostr.KindHuddleEnded),
	}
	reaction := send(alice, nostr.KindHuddleReaction)
	require.ElementsMatch(t, want, alice.Query(huddleEvents))

	for _, kind := range huddleEvents.Kinds {
		verdict := alice.Publish(alice.Sign(nostrtest.Kind(kind)))
		require.Equal(t, e2e.Verdict{Message: "invalid: channel-scoped events must include an h tag"}, verdict,
			"kind %d", kind)
		hidden := eve.Publish(eve.Sign(nostrtest.Kind(kind), nostrtest.Channel(h)))
		require.Equal(t, eve.Publish(eve.Sign(nostrtest.Kind(kind), nostrtest.Channel("no-such-channel"))), hidden,
			"kind %d", kind)
		require.False(t, hidden.OK, "kind %d", kind)
	}
	response := postEvent(t, c.Gateway(0), "localhost", user(t, "alice"), reaction)
	require.Equal(t, http.StatusBadRequest, response.Status)
	require.Empty(t, eve.Query(byAuthor(user(t, "alice"))))
	marker := eve.MustPublish(nostrtest.Content("marker"))
	require.Equal(t, marker, outsideAll.Next())
	outside.RequireEmpty()
}
