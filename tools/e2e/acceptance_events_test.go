package e2e_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func testConnectAndAuthenticate(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	url := c.Gateway(0)
	wrongRelay := e2e.Connect(t, url, user(t, "alice"))
	require.False(t, wrongRelay.Authenticate("wss://elsewhere.example").OK)

	alice := e2e.Connect(t, url, user(t, "alice"))
	require.Equal(t, e2e.Verdict{OK: true}, alice.Authenticate(url))
	require.Empty(t, alice.Query(byAuthor(user(t, "alice"))))
	alice.Shutdown()
}

func testUnauthenticated(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	anonymous := e2e.Connect(t, c.Gateway(0), user(t, "alice"))
	event := anonymous.Sign(nostrtest.Content("hello"))
	verdict := anonymous.Publish(event)
	require.False(t, verdict.OK)
	require.Regexp(t, "^auth-required: ", verdict.Message)
	require.Regexp(t, "^auth-required: ", anonymous.RequireRejected(byAuthor(user(t, "alice"))))

	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	require.Empty(t, alice.Query(nostr.Filter{IDs: []nostr.ID{event.ID}}), "the rejected event was stored")
	require.True(t, alice.Publish(event).OK, "the event must be valid once authenticated")
}

func testSendAndReceive(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	s := h.owner.Subscribe(h.chat())
	bob := h.dial("bob") // not a channel member
	message := h.mustPublish(bob, nostr.KindChat, nostrtest.Content("hello"))
	require.Equal(t, message, s.Next())
}

func testLargeEvent(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	s := h.dial("bob").Subscribe(h.chat())
	large := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content(strings.Repeat("large ", 70_000/6)))
	require.Equal(t, large, s.Next())
	after := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("small"))
	require.Equal(t, after, s.Next())
}

func testFiltersByKind(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	s := h.owner.Subscribe(h.chat())
	all := inChannel(h.id)
	all.Kinds = []nostr.Kind{nostr.KindChat, nostr.KindStreamMessageV2}
	both := h.owner.Subscribe(all)
	first := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("first"))
	other := h.mustPublish(h.owner, nostr.KindStreamMessageV2, nostrtest.Content("different kind"))
	second := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("second"))
	require.Equal(t, []*nostr.Event{first, other, second}, []*nostr.Event{both.Next(), both.Next(), both.Next()})
	require.Equal(t, []*nostr.Event{first, second}, []*nostr.Event{s.Next(), s.Next()})
}

func testCloseStopsDelivery(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	bob := h.dial("bob")
	closed, open := bob.Subscribe(h.chat()), bob.Subscribe(h.chat())
	first := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("first"))
	require.Equal(t, first, closed.Next())
	require.Equal(t, first, open.Next())
	closed.Close()
	// Frames are handled in order, so this round trip ensures that the CLOSE took effect.
	require.Empty(t, bob.Query(byAuthor(user(t, "bob"))))
	require.Equal(t, h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("second")), open.Next())
	require.Equal(t, h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("third")), open.Next())
	closed.RequireEmpty()
}

func testConcurrentClients(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	var subs []*e2e.Sub
	for i, name := range []string{"bob", "carol", "dave"} {
		subs = append(subs, e2e.Dial(t, c.Gateway(i), user(t, name)).Subscribe(byAuthor(user(t, "alice"))))
	}
	subs = append(subs, alice.Subscribe(byAuthor(user(t, "alice"))))
	first, second := alice.MustPublish(nostrtest.Content("first")), alice.MustPublish(nostrtest.Content("second"))
	for _, s := range subs {
		require.Empty(t, s.Stored)
		require.Equal(t, first, s.Next())
		require.Equal(t, second, s.Next())
	}
}

func testStoredBeforeEOSE(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	message := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("hello"))
	s := h.dial("bob").Subscribe(h.chat())
	require.Equal(t, []*nostr.Event{message}, s.Stored)
	again := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("live"))
	require.Equal(t, again, s.Next(), "the stored event was repeated")
}

func testEphemeral(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	bob := h.dial("bob")
	presence := inChannel(h.id)
	presence.Kinds = []nostr.Kind{nostr.KindPresence}
	channel, global := bob.Subscribe(presence), bob.Subscribe(byAuthor(user(t, "owner")))
	event := h.mustPublish(h.owner, nostr.KindPresence, nostrtest.Content("here"))
	require.Equal(t, event, channel.Next())
	require.Empty(t, bob.Query(presence))
	event = h.owner.MustPublish(nostrtest.Kind(20_100), nostrtest.Content("ephemeral"))
	require.Equal(t, event, global.Next())
	require.Empty(t, bob.Query(nostr.Filter{IDs: []nostr.ID{event.ID}}))
}

func testAuthEventRejected(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	s := e2e.Dial(t, c.Gateway(1), user(t, "bob")).Subscribe(byAuthor(user(t, "alice")))
	authEvent := nostrtest.Auth(t, user(t, "alice"), "challenge", c.Gateway(0), time.Now().Unix())
	require.Equal(t, e2e.Verdict{Message: "invalid: AUTH events cannot be submitted"}, alice.Publish(authEvent))
	require.Equal(t, alice.MustPublish(nostrtest.Content("marker")), s.Next())
}

func testSubscriptionLimit(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const limit = 1024 // as advertised in NIP-11
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	numbered := func(i int) nostr.Filter {
		f := byAuthor(user(t, "alice"))
		f.Tags, f.Limit = []nostr.TagCondition{{Name: 't', Values: []string{strconv.Itoa(i)}}}, new(int)
		return f
	}
	subs := make([]*e2e.Sub, limit)
	for i := range subs {
		subs[i] = alice.Subscribe(numbered(i))
	}
	require.Contains(t, alice.RequireRejected(numbered(limit)), "too many")
	subs[0].Close()
	subs[0] = alice.Subscribe(numbered(limit))
	for i, s := range []*e2e.Sub{subs[limit-1], subs[0]} {
		require.Equal(t, alice.MustPublish(nostrtest.Tag("t", strconv.Itoa(limit-1+i))), s.Next())
	}
}

func testPubkeyMismatch(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	foreign := bob.Sign(nostrtest.Content("mine"))
	require.Equal(t, e2e.Verdict{Message: "invalid: event pubkey does not match authenticated identity"},
		alice.Publish(foreign))
	require.Empty(t, bob.Query(byAuthor(user(t, "bob"))))
	require.True(t, bob.Publish(foreign).OK)
}

func testEmptySubscription(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	now := time.Now().Unix()
	fresh := h.chat()
	fresh.Since = &now
	s := h.owner.Subscribe(fresh)
	require.Empty(t, s.Stored)
	require.Equal(t, h.mustPublish(h.owner, nostr.KindChat), s.Next())
}

func testFiltersAreAlternatives(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	message := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("hello"))
	wrong := h.chat()
	wrong.Authors = byAuthor(user(t, "other")).Authors
	bob := h.dial("bob")
	require.Empty(t, bob.Query(wrong))
	for _, filters := range [][]nostr.Filter{{wrong, h.chat()}, {h.chat(), wrong}, {h.chat(), h.chat()}} {
		s := bob.Subscribe(filters...)
		require.Equal(t, []*nostr.Event{message}, s.Stored, "an event must be sent once, however many filters match")
		s.Close()
	}
}

func testEmptyKinds(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	alice.MustPublish(nostrtest.Content("hello"))
	nothing := alice.SubscribeRaw(`{"kinds":[],"authors":["` + nostrtest.PubKey(user(t, "alice")).String() + `"]}`)
	all := alice.SubscribeRaw(`{"authors":["` + nostrtest.PubKey(user(t, "alice")).String() + `"]}`)
	require.Empty(t, nothing.Stored)
	require.Len(t, all.Stored, 1)
	require.Equal(t, alice.MustPublish(nostrtest.Content("again")), all.Next())
	nothing.RequireEmpty()
}
