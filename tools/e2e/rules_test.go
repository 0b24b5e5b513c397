package e2e_test

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

var ruleCases = []testCase{
	{"unauthorized deletions are never delivered", testUnauthorizedDeletion},
	{"an owner deletes events of its agent", testOwnerDeletion},
	{"deletion removes edits and pins", testDeletionOfDependents},
	{"channel access flags", testAccessFlags},
	{"unenforced options are rejected", testUnenforcedOptions},
	{"maximum age depends on the kind", testMaxAge},
	{"public community", testPublicCommunity},
}

// channelEvent returns the options for an event of kind k in channel h.
func channelEvent(k nostr.Kind, h string, opts ...nostrtest.Option) []nostrtest.Option {
	return append(opts, nostrtest.Kind(k), nostrtest.Channel(h))
}

func aged(d time.Duration) nostrtest.Option { return nostrtest.CreatedAt(time.Now().Add(-d).Unix()) }

func targeting(ev *nostr.Event) nostrtest.Option { return nostrtest.Tag("e", ev.ID.String()) }

func withIDs(events ...*nostr.Event) (f nostr.Filter) {
	for _, ev := range events {
		f.IDs = append(f.IDs, ev.ID)
	}
	return f
}

// requireRejection publishes an event and requires OK false with a message that contains want.
func requireRejection(t *testing.T, c *e2e.Client, want string, opts ...nostrtest.Option) {
	t.Helper()
	v := c.Publish(c.Sign(opts...))
	require.False(t, v.OK, want)
	require.Contains(t, v.Message, want)
}

func testUnauthorizedDeletion(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, mallory := e2e.Dial(t, c.Gateway(0), "forged alice"), e2e.Dial(t, c.Gateway(1), "forged mallory")
	const open, private = "forged-open", "forged-private"
	alice.MustPublish(channelEvent(9007, open)...)
	alice.MustPublish(channelEvent(9007, private, nostrtest.Tag("private"))...)
	visible, hidden := alice.MustPublish(channelEvent(9, open)...), alice.MustPublish(channelEvent(9, private)...)
	missing := alice.Sign(channelEvent(9, open, nostrtest.Content("sent later"))...)
	own := func(text string) *nostr.Event {
		return mallory.MustPublish(channelEvent(9, open, nostrtest.Content(text))...)
	}
	first, second := own("first"), own("second")
	live := alice.Subscribe(inChannel(open))

	requireRejection(t, mallory, "invalid: must be event author",
		channelEvent(5, open, targeting(first), targeting(visible))...)
	requireRejection(t, mallory, "invalid: must be event author",
		channelEvent(5, open, nostrtest.Tag("a", "30023:"+visible.PubKey.String()+":x"))...)
	requireRejection(t, mallory, "only one e tag", channelEvent(40003, open, targeting(first), targeting(visible))...)
	requireRejection(t, mallory, "malformed",
		channelEvent(5, open, targeting(second), nostrtest.Tag("e", strings.ToUpper(visible.ID.String())))...)
	require.Len(t, alice.Query(withIDs(first, second)), 2, "a rejected request deletes nothing")

	for _, opts := range [][]nostrtest.Option{
		{nostrtest.Kind(5), targeting(hidden)},
		{nostrtest.Kind(5), targeting(missing)},
		channelEvent(5, open, targeting(first), targeting(hidden)),
		channelEvent(5, open, targeting(second), targeting(missing)),
	} {
		request := mallory.Sign(opts...)
		for range 2 {
			require.Equal(t, e2e.Verdict{OK: true}, mallory.Publish(request))
		}
		require.Empty(t, alice.Query(withIDs(request)))
	}
	require.True(t, alice.Publish(missing).OK)
	for _, deleted := range []*nostr.Event{first, second} {
		notice := live.Next()
		require.NotEqual(t, deleted.PubKey, notice.PubKey, "the relay signs for what it has deleted")
		require.Equal(t, nostr.Tags{{"e", deleted.ID.String()}, {"k", "9"}, {"h", open}}, notice.Tags)
	}
	require.Equal(t, missing.ID, live.Next().ID, "no request was delivered")
	require.Len(t, alice.Query(withIDs(visible, hidden, missing)), 3)
	require.Empty(t, alice.Query(withIDs(first, second)))
}

func testOwnerDeletion(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const name, h = "deleting owner", "agent-deletion"
	host := c.CreateCommunity(t, "agent-deletion.example", name)
	owner, agent := e2e.DialHost(t, c.Gateway(0), host, name), e2e.DialAgent(t, c.Gateway(1), host, "deleted agent", name)
	owner.MustPublish(channelEvent(9007, h)...)
	message := agent.MustPublish(channelEvent(9, h)...)
	article := agent.MustPublish(nostrtest.Kind(30023), nostrtest.Tag("d", "x"))
	requireRejection(t, agent, "must be event author", nostrtest.Kind(5), targeting(owner.MustPublish()))

	live := agent.Subscribe(inChannel(h))
	request := owner.MustPublish(nostrtest.Kind(5), targeting(message))
	require.Equal(t, request.ID, live.Next().ID)
	owner.MustPublish(nostrtest.Kind(5), nostrtest.Tag("a", "30023:"+article.PubKey.String()+":x"))
	for _, ev := range []*nostr.Event{message, article} {
		require.Empty(t, owner.Query(withIDs(ev)))
		require.Contains(t, agent.Publish(ev).Message, "blocked:")
	}
}

func testDeletionOfDependents(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const name, h = "dependents owner", "dependents"
	host := c.CreateCommunity(t, "dependents.example", name)
	c.AllowVanishing(t, host)
	c.PutMember(t, host, "dependents alice")
	owner, alice := e2e.DialHost(t, c.Gateway(0), host, name), e2e.DialHost(t, c.Gateway(1), host, "dependents alice")
	owner.MustPublish(channelEvent(9007, h)...)
	unrelated := owner.MustPublish(channelEvent(40003, h, targeting(owner.MustPublish(channelEvent(9, h)...)))...)
	for _, path := range []string{"author", "manager", "ban", "vanish"} {
		message := alice.MustPublish(channelEvent(9, h, nostrtest.Content(path))...)
		edit := alice.MustPublish(channelEvent(40003, h, targeting(message), nostrtest.Content(path+" edited"))...)
		pin := owner.MustPublish(channelEvent(40004, h, targeting(message))...)
		search := nostr.Filter{Search: path}
		owner.QueryUntil(func(found []*nostr.Event) bool { return len(found) > 0 }, search)
		switch path {
		case "author":
			alice.MustPublish(nostrtest.Kind(5), targeting(message))
		case "manager":
			owner.MustPublish(channelEvent(9005, h, targeting(message))...)
		case "ban":
			status, body := e2e.Manage(t, c.Gateway(0), host, name, "banevent", fmt.Sprintf("[%q]", message.ID))
			require.Equal(t, http.StatusOK, status, body)
		case "vanish":
			alice.MustPublish(nostrtest.Kind(62), nostrtest.Tag("relay", "ALL_RELAYS"))
		}
		alice.Publish(edit)
		require.Empty(t, owner.Query(withIDs(message, edit, pin)), path)
		require.Empty(t, owner.Query(search), path)
	}
	require.Len(t, owner.Query(withIDs(unrelated)), 1)
}

func testAccessFlags(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const h = "access-flags"
	owner, bob := e2e.Dial(t, c.Gateway(0), "flags owner"), e2e.Dial(t, c.Gateway(1), "flags bob")
	carol := e2e.Dial(t, c.Gateway(1), "flags carol")
	owner.MustPublish(channelEvent(9007, h, nostrtest.Tag("restricted"))...)
	owner.MustPublish(channelEvent(9002, h, nostrtest.Tag("closed"))...)
	message := owner.MustPublish(channelEvent(9, h)...)
	metadata := bob.SubscribeRaw(`{"kinds":[39000],"#d":["` + h + `"]}`).Stored[0]
	require.Subset(t, metadata.Tags, nostr.Tags{{"public"}, {"restricted"}, {"closed"}})

	require.Len(t, bob.Query(withIDs(message)), 1)
	for _, opts := range [][]nostrtest.Option{
		channelEvent(9, h),
		channelEvent(20002, h),
		{nostrtest.Kind(7), targeting(message), nostrtest.Content("+")},
		channelEvent(9021, h),
		channelEvent(9000, h, pTag("flags bob")),
	} {
		requireRejection(t, bob, "restricted:", opts...)
	}
	spam := bob.MustPublish(channelEvent(5, h, targeting(bob.MustPublish()), nostrtest.Content("spam"))...)
	require.Empty(t, owner.Query(withIDs(spam)), "a deletion must not let a non-member post")
	code := nostrtest.Tag("code", "let-me-in")
	owner.MustPublish(channelEvent(9009, h, code)...)
	bob.MustPublish(channelEvent(9021, h, code)...)
	post := bob.MustPublish(channelEvent(9, h)...)
	bob.MustPublish(nostrtest.Kind(7), targeting(message), nostrtest.Content("+"))

	reopen := channelEvent(9002, h, nostrtest.Tag("unrestricted"), nostrtest.Tag("open"))
	requireRejection(t, bob, "not authorized", reopen...)
	bob.MustPublish(channelEvent(9022, h)...)
	deletion := bob.MustPublish(channelEvent(5, h, targeting(post))...)
	require.Len(t, owner.Query(withIDs(deletion)), 1, "a former member's deletion is published")
	owner.MustPublish(reopen...)
	carol.MustPublish(channelEvent(9, h)...)
	carol.MustPublish(channelEvent(9021, h)...)
}

func testUnenforcedOptions(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const name, h = "options owner", "options"
	host := c.CreateCommunity(t, "options.example", name)
	c.PutMember(t, host, "bob")
	owner := e2e.DialHost(t, c.Gateway(0), host, name)
	owner.MustPublish(channelEvent(9007, h)...)
	tag := nostrtest.Tag
	nextYear := strconv.FormatInt(time.Now().AddDate(1, 0, 0).Unix(), 10)
	for want, opts := range map[string][]nostrtest.Option{
		"can be hidden":        channelEvent(9002, h, tag("hidden")),
		"always restricted":    channelEvent(9007, "other", tag("private"), tag("open")),
		"both closed and open": channelEvent(9002, h, tag("closed"), tag("open")),
		"livekit":              channelEvent(9002, h, tag("name", "x"), tag("livekit")),
		"supported_kinds":      channelEvent(9002, h, tag("name", "x"), tag("supported_kinds", "9")),
		"cannot be changed":    channelEvent(9002, h, tag("name", "x"), tag("channel_type", "forum")),
		"one visibility tag":   channelEvent(9002, h, tag("visibility", "open"), tag("visibility", "private")),
		"cannot be archived":   channelEvent(9007, "other", tag("archived", "true")),
		"only one role":        channelEvent(9000, h, tag("p", nostrtest.PubKey("bob").String(), "bot", "admin")),
		"at most 30 days":      channelEvent(9009, h, tag("code", "let-me-in"), tag("expiration", nextYear)),
		"another role":         {nostrtest.Kind(9030), pTag("bob"), tag("role", "admin")},
		"one p tag":            {nostrtest.Kind(9040), pTag("bob"), pTag("carol")},
		"NIP-75":               {nostrtest.Kind(9041), pTag("bob"), tag("amount", "21000")},
	} {
		requireRejection(t, owner, want, opts...)
	}
	owner.MustPublish(channelEvent(9002, h, tag("private"), tag("hidden"))...)
}

func testMaxAge(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const name, day, slowClock = "aged alice", 24 * time.Hour, 9 * time.Minute
	host := c.CreateCommunity(t, "ages.example", name)
	alice := e2e.DialHost(t, c.Gateway(0), host, name, aged(slowClock))
	alice.MustPublish(nostrtest.Kind(9030), pTag("bob"), aged(slowClock))
	alice.MustPublish(nostrtest.Kind(1059), pTag("bob"), aged(2*day+slowClock))
	alice.MustPublish(nostrtest.Kind(5), targeting(alice.MustPublish()), aged(day))
	for _, k := range []nostr.Kind{0, 3, 10002, 10009, 10050, 30023} {
		ev := alice.MustPublish(nostrtest.Kind(k), nostrtest.Content("{}"), aged(400*day))
		require.Len(t, alice.Query(withIDs(ev)), 1)
	}
	for k, age := range map[nostr.Kind]time.Duration{
		1: time.Hour, 3: -time.Hour, 1059: 2*day + time.Hour, 9007: time.Hour, 9030: time.Hour, 20100: time.Hour,
	} {
		opts := []nostrtest.Option{nostrtest.Kind(k), aged(age)}
		if k != nostr.KindCreateChannel { // it refuses the tag
			opts = append(opts, pTag("bob"))
		}
		requireRejection(t, alice, "timestamp too far", opts...)
	}
}

func testPublicCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const name = "public owner"
	host := c.CreateCommunity(t, "public-relay.example", name)
	c.SetAccess(t, host, api.AccessPublic)
	_, info := e2e.HTTP(t, http.MethodGet, c.Gateway(0), host, "/info", nil, "")
	require.Contains(t, info, `"auth_required":false`)
	// The anonymous client signs with the owner's key, so only authentication differs.
	owner, anonymous := e2e.DialHost(t, c.Gateway(0), host, name), e2e.ConnectHost(t, c.Gateway(1), host, name)
	zeroKey := nostrtest.Tag("p", nostr.PubKey{}.String())
	owner.MustPublish(channelEvent(9007, "lobby")...)
	owner.MustPublish(channelEvent(9007, "staff", nostrtest.Tag("private"))...)
	owner.MustPublish(channelEvent(9007, "news", nostrtest.Tag("restricted"))...)
	owner.MustPublish(channelEvent(9000, "staff", zeroKey)...)

	global, staff := anonymous.Subscribe(byAuthor(name)), anonymous.Subscribe(inChannel("staff"))
	secret, dm := owner.MustPublish(channelEvent(9, "staff")...), owner.MustPublish(nostrtest.Kind(4), zeroKey)
	old := anonymous.MustPublish(aged(1000 * time.Hour))
	require.Equal(t, old.ID, global.Next().ID)
	lobby := anonymous.Subscribe(inChannel("lobby"))
	message := owner.MustPublish(channelEvent(9, "lobby")...)
	require.Equal(t, message.ID, lobby.Next().ID)
	require.EqualValues(t, 2, anonymous.Count(withIDs(old, message)))
	require.Empty(t, anonymous.Query(withIDs(secret, dm)))
	require.Contains(t, anonymous.RequireRejected(nostr.Filter{Kinds: []nostr.Kind{1059}}), "auth-required:")
	require.True(t, owner.Publish(nostrtest.Event(t, "another author")).OK)

	for _, opts := range [][]nostrtest.Option{
		channelEvent(9, "staff"), channelEvent(9, "missing"),
		channelEvent(9, "news"), channelEvent(9, "lobby"),
		{
			nostrtest.Kind(nostr.KindAgentFrame), pTag("bot"), nostrtest.Tag("agent", nostrtest.PubKey("bot").String()),
			nostrtest.Tag("frame", "control"), nostrtest.Content("Ag" + strings.Repeat("A", 130)),
		},
		channelEvent(9008, "lobby"),
		{nostrtest.Tag("-")},
		{nostrtest.Kind(20001)},
	} {
		requireRejection(t, anonymous, "auth-required:", opts...)
	}
	requireRejection(t, owner, "timestamp too far", channelEvent(9, "staff", aged(time.Hour))...)
	requireRejection(t, owner, "timestamp too far", channelEvent(9008, "lobby", aged(time.Hour))...)
	require.Empty(t, staff.Stored)
	staff.RequireEmpty()

	c.SetAccess(t, host, api.AccessOpen)
	_, reason := anonymous.WaitClosed()
	require.Contains(t, reason, "no longer public")
	retry := owner.Publish(old)
	require.True(t, retry.OK, "a stored event can be retried at any age")
	require.Contains(t, retry.Message, "duplicate:")
	requireRejection(t, owner, "timestamp too far", aged(time.Hour))
}

// Most of these connections close before the gateway's next presence report.
func TestPresence_BriefConnections(t *testing.T) {
	t.Parallel()
	// Expiry must not hide a missed disconnect.
	c := e2e.New(t, e2e.Gateways(2), e2e.Configure(func(cfg *apiary.Config) { cfg.Ingest.PresenceTTL = time.Hour }))
	watcher := e2e.Dial(t, c.Gateway(0), "brief watcher")
	var names []string
	for i := range 50 {
		names = append(names, fmt.Sprint("brief ", i))
		client := e2e.Dial(t, c.Gateway(i), names[i])
		announce(client, "online")
		client.Close()
	}
	watcher.QueryUntil(func(online []*nostr.Event) bool { return len(online) == 0 }, presenceFilter(names...))
}
