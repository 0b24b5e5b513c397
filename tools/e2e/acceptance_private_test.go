package e2e_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// needsOwnP is the rejection of a filter on a p-gated kind that is not limited to the reader's key.
const needsOwnP = "restricted: p-gated events require #p matching your pubkey"

// addressedTo returns a filter on kinds and, if names are given, on p tags.
func addressedTo(kinds []nostr.Kind, names ...string) nostr.Filter {
	f := nostr.Filter{Kinds: kinds}
	if len(names) > 0 {
		f.Tags = []nostr.TagCondition{{Name: 'p'}}
	}
	for _, name := range names {
		f.Tags[0].Values = append(f.Tags[0].Values, nostrtest.PubKey(name).String())
	}
	return f
}

var (
	notifications = []nostr.Kind{nostr.KindMemberAdded, nostr.KindMemberRemoved}
	giftWraps     = []nostr.Kind{nostr.KindGiftWrap}
)

func testNotificationsNeedP(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	require.Equal(t, needsOwnP, alice.RequireRejected(addressedTo(notifications)))
	alice.Subscribe(addressedTo(notifications, user(t, "alice")))
}

// A filter without kinds is accepted, but other users' notifications are omitted.
func testWildcardsShowNoNotifications(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	agent, eve := h.dial("agent"), h.dial("eve")
	everything := nostr.Filter{Limit: new(int)}
	own, others := agent.Subscribe(everything), eve.Subscribe(everything)
	stored := h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "agent")))
	notificationsUntil := func(s *e2e.Sub, marker *nostr.Event) (seen []*nostr.Event) {
		for {
			event := s.Next()
			if event.ID == marker.ID {
				return seen
			}
			if p, _ := event.Tags.First("p"); event.Kind == nostr.KindMemberAdded &&
				p == nostrtest.PubKey(user(t, "agent")).String() {
				seen = append(seen, event)
			}
		}
	}
	marker := h.owner.MustPublish(nostrtest.Content("marker"))
	seen := notificationsUntil(own, marker)
	require.Len(t, seen, 1)
	h.requireNotification(seen[0], nostr.KindMemberAdded, user(t, "agent"), "member_added")
	require.Empty(t, notificationsUntil(others, marker))

	byID := nostr.Filter{IDs: []nostr.ID{seen[0].ID, stored.ID}}
	require.Len(t, agent.Query(byID), 2)
	require.Equal(t, []*nostr.Event{stored}, eve.Query(byID))
	require.EqualValues(t, 1, eve.Count(byID))
	since := stored.CreatedAt
	for _, event := range eve.Query(nostr.Filter{Since: &since}) {
		require.NotEqual(t, seen[0].ID, event.ID)
	}
}

func testNotificationsNeedOwnP(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	eve := e2e.Dial(t, c.Gateway(0), user(t, "eve"))
	require.Equal(t, needsOwnP, eve.RequireRejected(addressedTo(notifications, user(t, "victim"))))
	eve.Subscribe(addressedTo(notifications, user(t, "eve")))
}

func testNotificationsNeedOnlyOwnP(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	eve := e2e.Dial(t, c.Gateway(0), user(t, "eve"))
	require.Equal(t, needsOwnP, eve.RequireRejected(addressedTo(notifications, user(t, "eve"), user(t, "victim"))))
	eve.Subscribe(addressedTo(notifications, user(t, "eve"), user(t, "eve")))
}

func testMixedFilters(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	gated := inChannel(h.id)
	gated.Kinds = []nostr.Kind{nostr.KindMemberAdded}
	global := byAuthor(user(t, "owner"))
	require.Equal(t, needsOwnP, h.owner.RequireRejected(gated, global))
	require.Equal(t, needsOwnP, h.owner.RequireRejected(global, gated))
	h.owner.Subscribe(global, h.chat())
}

// giftWrap returns a NIP-59 gift wrap signed with a throwaway key.
func giftWrap(t *testing.T, to string, opts ...nostrtest.Option) *nostr.Event {
	t.Helper()
	return nostrtest.Event(t, user(t, "throw-away"), append(opts,
		nostrtest.Kind(nostr.KindGiftWrap), nostrtest.CreatedAt(time.Now().Unix()), pTag(to))...)
}

func testGiftWrapAccepted(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	gift := giftWrap(t, user(t, "bob"))
	require.Equal(t, e2e.Verdict{OK: true}, alice.Publish(gift))
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	require.Equal(t, []*nostr.Event{gift}, bob.Query(addressedTo(giftWraps, user(t, "bob"))))
}

func testGiftWrapsNeedP(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	require.Equal(t, needsOwnP, alice.RequireRejected(addressedTo(giftWraps)))
	require.Equal(t, needsOwnP, alice.RequireRejected(addressedTo(giftWraps, user(t, "bob"))))
}

func testGiftWrapReceived(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, eve := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(0), user(t, "eve"))
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	s := bob.Subscribe(addressedTo(giftWraps, user(t, "bob")))
	wide := eve.Subscribe(byAuthor(user(t, "throw-away"), user(t, "alice")))
	gift := giftWrap(t, user(t, "bob"), nostrtest.Content("sealed"))
	require.True(t, alice.Publish(gift).OK)
	require.Equal(t, gift, s.Next())
	require.Equal(t, alice.MustPublish(nostrtest.Content("marker")), wide.Next(), "the gift wrap leaked")
}

func testGiftWrapsAreNotSearched(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	bob := h.dial("bob")
	require.True(t, h.owner.Publish(giftWrap(t, user(t, "bob"), nostrtest.Content("the zwieback is sealed"))).OK)
	found := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("the zwieback is open"))
	search := nostr.Filter{Search: "zwieback"}
	got := bob.QueryUntil(func(events []*nostr.Event) bool { return len(events) > 0 }, search)
	require.Equal(t, []*nostr.Event{found}, got, "the gift wrap must not be indexed")
	search.Kinds, search.Tags = giftWraps, addressedTo(giftWraps, user(t, "bob")).Tags
	require.Empty(t, bob.Query(search))
}
