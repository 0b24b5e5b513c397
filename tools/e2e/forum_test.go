package e2e_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func testForum(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c, nostrtest.Tag("channel_type", "forum"), nostrtest.Tag("private"))
	bob, mallory := h.dial("bob"), h.dial("mallory")
	h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "bob")))
	live := bob.Subscribe(nostr.Filter{
		Kinds: []nostr.Kind{
			nostr.KindForumPost, nostr.KindForumVote, nostr.KindForumComment, nostr.KindMessagePin, nostr.KindMessageBookmark,
			nostr.KindMessageReminder,
		},
		Tags: inChannel(h.id).Tags,
	})
	summaries := bob.Subscribe(nostr.Filter{Kinds: []nostr.Kind{nostr.KindThreadSummary}, Tags: inChannel(h.id).Tags})
	pins := bob.Subscribe(ofKinds(nostr.KindChannelPins))

	post := h.mustPublish(h.owner, nostr.KindForumPost, nostrtest.Content("which honey is best?"))
	comment := h.mustPublish(bob, nostr.KindForumComment, nostrtest.Content("lime"), replyTo(post))
	vote := h.mustPublish(bob, nostr.KindForumVote, nostrtest.Content("+"), eTag(post))
	other := h.mustPublish(h.owner, nostr.KindForumVote, nostrtest.Content("+"), eTag(comment))
	pin := h.mustPublish(h.owner, nostr.KindMessagePin, eTag(post))
	bookmark := h.mustPublish(bob, nostr.KindMessageBookmark, eTag(comment))
	later := h.mustPublish(bob, nostr.KindMessageReminder, eTag(comment))
	all := []*nostr.Event{post, comment, vote, other, pin, bookmark, later}
	for _, want := range all {
		require.Equal(t, want, live.Next())
	}
	e, _ := summaries.Next().Tags.First("e")
	require.Equal(t, post.ID.String(), e, "a comment must count as a reply to its post")
	require.ElementsMatch(t, ids(all), ids(bob.Query(nostr.Filter{
		Kinds: []nostr.Kind{45001, 45002, 45003, 40004, 40005, 40007}, Tags: inChannel(h.id).Tags,
	})))
	h.mustPublish(h.owner, nostr.KindUpdatePinList, eTag(post))
	require.Equal(t, nostr.Tags{{"d", h.id}, {"e", post.ID.String()}}, nextReferringTo(pins, post).Tags,
		"a filter without #h must get the pin list but not the summary")

	chat := h.mustPublish(bob, nostr.KindChat, nostrtest.Content("no post"))
	h.requireRejected("invalid: vote target must be a forum post or comment", bob, nostr.KindForumVote, eTag(chat))
	h.requireRejected("invalid: vote target must be a forum post or comment", bob, nostr.KindForumVote, eTag(vote))
	h.requireRejected("invalid: vote must reference a target event via e tag", bob, nostr.KindForumVote)
	h.requireRejected("invalid: vote target event not found", bob, nostr.KindForumVote,
		nostrtest.Tag("e", strings.Repeat("ef", 32)))
	for _, kind := range []nostr.Kind{45001, 45002, 45003, 40004, 40005, 40006, 40007} {
		verdict := bob.Publish(bob.Sign(nostrtest.Kind(kind), eTag(post)))
		require.Equal(t, "invalid: channel-scoped events must include an h tag", verdict.Message)
		// To a non-member, the channel looks missing.
		hidden := mallory.Publish(mallory.Sign(nostrtest.Kind(kind), nostrtest.Channel(h.id), eTag(post)))
		missing := mallory.Publish(mallory.Sign(nostrtest.Kind(kind), nostrtest.Channel(h.id+"-none"), eTag(post)))
		require.Equal(t, e2e.Verdict{Message: "restricted: not a channel member"}, hidden)
		require.Equal(t, missing, hidden)
	}
	h.mustPublish(bob, nostr.KindDeletion, eTag(comment))
	h.requireRejected("invalid: vote target event not found", h.owner, nostr.KindForumVote, eTag(comment))
	require.Empty(t, mallory.Query(inChannel(h.id)))
	h.mustPublish(h.owner, nostr.KindEditMetadata, nostrtest.Tag("archived", "true"))
	h.requireRejected("invalid: channel is archived", bob, nostr.KindForumVote, eTag(post))
}

// Two devices share read positions (NIP-RS), each under its own d tag.
func testReadPositions(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	phone, desktop := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "alice"))
	f := byAuthor(user(t, "alice"))
	f.Kinds = []nostr.Kind{nostr.KindReadState}
	live := desktop.Subscribe(f)
	slot := func(x string) string { return "read-state:" + strings.Repeat(x, 32) }
	now := time.Now().Unix()
	position := func(client *e2e.Client, slot string, at int64) *nostr.Event {
		return client.Sign(nostrtest.Kind(nostr.KindReadState), nostrtest.Tag("d", slot), nostrtest.Tag("t", "read-state"),
			nostrtest.Content("encrypted"), nostrtest.CreatedAt(at))
	}
	first, second := position(phone, slot("a"), now), position(phone, slot("a"), now+1)
	mine := position(desktop, slot("b"), now)
	for _, event := range []*nostr.Event{first, mine, second} {
		require.Equal(t, e2e.Verdict{OK: true}, phone.Publish(event))
		require.Equal(t, event, live.Next())
	}
	require.True(t, phone.Publish(position(phone, slot("a"), now-1)).OK, "a stale position must not be rejected")
	f.Tags = []nostr.TagCondition{{Name: 't', Values: []string{"read-state"}}}
	require.Equal(t, []*nostr.Event{second, mine}, phone.Query(f), "want the newest position per device")
	live.RequireEmpty()
	verdict := phone.Publish(position(phone, "read-state:"+strings.Repeat("a", 1014), now))
	require.Equal(t, "invalid: d tag too long (1025 bytes, max 1024)", verdict.Message)
}

// The kind matrix checks every read path for the kinds that the registry restricts. This test pins
// the two kinds of NIP-78 to that list.
func testAppDataIsPrivate(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	for _, k := range []nostr.Kind{nostr.KindAppData, nostr.KindReadState} {
		alice.MustPublish(nostrtest.Kind(k), nostrtest.Tag("d", "settings"), pTag(user(t, "bob")))
	}
	require.Len(t, alice.Query(byAuthor(user(t, "alice"))), 2)
	require.Empty(t, e2e.Dial(t, c.Gateway(1), user(t, "bob")).Query(byAuthor(user(t, "alice"))))
}

// nextReferringTo returns the next event whose e tag is target, skipping those of parallel tests.
func nextReferringTo(sub *e2e.Sub, target *nostr.Event) *nostr.Event {
	for {
		ev := sub.Next()
		if e, _ := ev.Tags.First("e"); e == target.ID.String() {
			return ev
		}
	}
}
