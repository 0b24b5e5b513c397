package e2e_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// isolationFixture is two communities with the same keys, channel ID, d tags and, where possible,
// events. Any query that ignores the community returns a wrong result.
type isolationFixture struct {
	*communityPair
	h        string          // a private channel in both communities
	shared   *nostr.Event    // a message published to both
	distinct [2]*nostr.Event // one distinct message per community
	article  [2]*nostr.Event // one article per community with the same d tag; the first is newer
}

// isolationCases run in order on one fixture. Each also includes a request that must succeed, so
// that a feature that is simply broken does not pass.
var isolationCases = []struct {
	name string
	try  func(t *testing.T, x *isolationFixture)
}{
	{"AUTH", checkIsolatedAuth},
	{"REQ and COUNT", checkIsolatedStored},
	{"live", checkIsolatedLive},
	{"HTTP", checkIsolatedHTTP},
	{"presence", checkIsolatedPresence},
	{"search", checkIsolatedSearch},
	{"moderation", checkIsolatedModeration},
	{"bans", checkIsolatedBans},
	{"invites", checkIsolatedInvites},
	{"names", checkIsolatedNames},
	{"reactions", checkIsolatedReactions},
	{"threads", checkIsolatedThreads},
	{"deletes", checkIsolatedDeletes},
	{"requests to vanish", checkIsolatedVanishing},
	{"channels", checkIsolatedChannels},
	{"member lists", checkIsolatedMemberLists},
}

func testIsolation(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	x := &isolationFixture{communityPair: newCommunityPair(t, c, "isolation"), h: "f3b1c6de-3b6f-4c0f-8a51-5d8f0a0c7e11"}
	x.publishBoth(x.alice, nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(x.h), nostrtest.Tag("name", "Hall"),
		nostrtest.Tag("private"))
	x.publishBoth(x.alice, nostrtest.Kind(nostr.KindPutUser), nostrtest.Channel(x.h), pTag(x.name("bob")))
	x.shared = x.publishBoth(x.alice, x.chat("marmalade")...)
	now := time.Now().Unix()
	for i := range x.hosts {
		x.distinct[i] = x.alice[i].MustPublish(x.chat("only at " + x.hosts[i])...)
		x.article[i] = x.alice[i].MustPublish(nostrtest.Kind(nostr.KindArticle), nostrtest.Tag("d", "tale"),
			nostrtest.CreatedAt(now-int64(i)), nostrtest.Content(x.hosts[i]))
	}
	for _, tc := range isolationCases {
		t.Run(tc.name, func(t *testing.T) { tc.try(t, x) })
	}
}

// name returns a key name that is the same in all subtests.
func (x *isolationFixture) name(name string) string { return user(x.T, name) }

// chat returns the options for a channel message.
func (x *isolationFixture) chat(content string, more ...nostrtest.Option) []nostrtest.Option {
	return append(more, nostrtest.Kind(nostr.KindChat), nostrtest.Channel(x.h), nostrtest.Content(content))
}

// publishBoth publishes the same event to both communities.
func (x *isolationFixture) publishBoth(clients [2]*e2e.Client, opts ...nostrtest.Option) *nostr.Event {
	x.Helper()
	event := clients[0].Sign(opts...)
	for _, client := range clients {
		require.Equal(x.T, e2e.Verdict{OK: true}, client.Publish(event))
	}
	return event
}

// join adds a user to both communities and their channels, and connects to each.
func (x *isolationFixture) join(name string) (clients [2]*e2e.Client) {
	x.Helper()
	for i, host := range x.hosts {
		x.c.PutMember(x.T, host, x.name(name))
		x.alice[i].MustPublish(nostrtest.Kind(nostr.KindPutUser), nostrtest.Channel(x.h), pTag(x.name(name)))
		clients[i] = e2e.DialHost(x.T, x.c.Gateway(1), host, x.name(name))
	}
	return clients
}

// messages returns a filter for the channel's messages.
func (x *isolationFixture) messages() nostr.Filter {
	f := inChannel(x.h)
	f.Kinds = []nostr.Kind{nostr.KindChat}
	return f
}

func checkIsolatedAuth(t *testing.T, x *isolationFixture) {
	t.Helper()
	for i, host := range x.hosts {
		wrongHost := e2e.ConnectHost(t, x.c.Gateway(i), host, x.name("bob"))
		require.False(t, wrongHost.Authenticate("ws://"+x.hosts[1-i]).OK)
		require.True(t, e2e.ConnectHost(t, x.c.Gateway(i), host, x.name("bob")).Authenticate("ws://"+host).OK)
	}
}

func checkIsolatedStored(t *testing.T, x *isolationFixture) {
	t.Helper()
	article := nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindArticle}, Tags: []nostr.TagCondition{{Name: 'd', Values: []string{"tale"}}},
	}
	everything := byAuthor(x.name("alice"))
	everything.Kinds = []nostr.Kind{nostr.KindChat, nostr.KindArticle}
	for i, bob := range x.bob {
		own, other := x.distinct[i], x.distinct[1-i]
		for _, tt := range []struct {
			filter nostr.Filter
			want   []*nostr.Event
		}{
			{nostr.Filter{IDs: []nostr.ID{own.ID, other.ID, x.shared.ID}}, []*nostr.Event{own, x.shared}},
			{nostr.Filter{IDs: []nostr.ID{other.ID}}, nil},
			{nostr.Filter{IDs: []nostr.ID{x.article[1-i].ID}}, nil},
			{x.messages(), []*nostr.Event{own, x.shared}},
			{article, x.article[i : i+1]},
			{everything, []*nostr.Event{own, x.shared, x.article[i]}},
		} {
			require.ElementsMatch(t, tt.want, bob.Query(tt.filter))
			require.EqualValues(t, len(tt.want), bob.Count(tt.filter))
		}
	}
}

func checkIsolatedLive(t *testing.T, x *isolationFixture) {
	t.Helper()
	global := byAuthor(x.name("alice"))
	global.Kinds = []nostr.Kind{nostr.KindText, nostr.KindTyping}
	typing := inChannel(x.h)
	typing.Kinds = []nostr.Kind{nostr.KindTyping, nostr.KindChat}
	var channels, globals [2]*e2e.Sub
	for i, bob := range x.bob {
		for _, f := range []*nostr.Filter{&global, &typing} {
			f.Limit = new(int)
		}
		channels[i], globals[i] = bob.Subscribe(typing), bob.Subscribe(global)
	}
	// Each round publishes to one community and then to both. A leak would arrive in between.
	for round := range 4 {
		side, text := round%2, "round "+strconv.Itoa(round)
		typed := x.alice[side].MustPublish(nostrtest.Kind(nostr.KindTyping), nostrtest.Channel(x.h), nostrtest.Content(text))
		noted := x.alice[side].MustPublish(nostrtest.Content(text))
		require.Equal(t, typed, channels[side].Next())
		require.Equal(t, noted, globals[side].Next())
		message, note := x.publishBoth(x.alice, x.chat(text)...), x.publishBoth(x.alice, nostrtest.Content("both "+text))
		for i := range x.hosts {
			require.Equal(t, message, channels[i].Next(), "an event leaked across communities")
			require.Equal(t, note, globals[i].Next(), "an event leaked across communities")
		}
		x.alice[0].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(message))
		x.alice[1].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(message))
	}
}

func checkIsolatedHTTP(t *testing.T, x *isolationFixture) {
	t.Helper()
	body := `[{"kinds":[9],"#h":["` + x.h + `"]}]`
	for i, host := range x.hosts {
		want := []*nostr.Event{x.distinct[i], x.shared}
		require.ElementsMatch(t, want, queryHTTP(t, x.c.Gateway(0), host, x.name("bob"), body))
		window := queryHTTP(t, x.c.Gateway(1), host, x.name("bob"), `[{"kinds":[9],"#h":["`+x.h+`"],"top_level":true}]`)
		require.Len(t, window, 3, "want two messages and the window bounds")
		require.ElementsMatch(t, want, window[:2])
		post := func(path, token string) (int, string) {
			return e2e.HTTP(t, http.MethodPost, x.c.Gateway(0), host, path, http.Header{"Authorization": {token}}, body)
		}
		status, response := post("/count", e2e.Token(t, host, x.name("bob"), "/count", body))
		require.Equal(t, http.StatusOK, status, response)
		require.Contains(t, response, `"count":2,`)
		for _, path := range []string{"/query", "/count"} { // with a token for the other host
			status, response = post(path, e2e.Token(t, x.hosts[1-i], x.name("bob"), path, body))
			require.Equal(t, http.StatusUnauthorized, status, response)
		}
		note := x.bob[i].Sign(nostrtest.Content("by HTTP at " + host))
		require.True(t, postTo(t, x, i, note).Accepted)
		byID := nostr.Filter{IDs: []nostr.ID{note.ID}}
		require.Equal(t, []*nostr.Event{note}, x.alice[i].Query(byID))
		require.Empty(t, x.alice[1-i].Query(byID))
	}
	// Duplicate detection is per community.
	both := x.bob[0].Sign(nostrtest.Content("at both hosts"))
	for i := range x.hosts {
		require.Equal(t, postResult{Status: http.StatusOK, EventID: both.ID.String(), Accepted: true}, postTo(t, x, i, both))
	}
}

func postTo(t *testing.T, x *isolationFixture, side int, event *nostr.Event) postResult {
	t.Helper()
	return postEvent(t, x.c.Gateway(side), x.hosts[side], x.name("bob"), event)
}

func checkIsolatedPresence(t *testing.T, x *isolationFixture) {
	t.Helper()
	alice := x.name("alice")
	filter := presenceFilter(alice)
	require.Empty(t, x.bob[1].Query(filter))
	sub := x.bob[1].Subscribe(filter)
	announce(x.alice[0], "away")
	require.Equal(t, map[nostr.PubKey]string{nostrtest.PubKey(alice): "away"}, statuses(t, x.bob[0].Query(filter)))
	require.Empty(t, x.bob[1].Query(filter))
	require.Zero(t, x.bob[1].Count(filter))
	require.JSONEq(t, `[]`, presenceOverHTTP(t, x, 1))
	require.Contains(t, presenceOverHTTP(t, x, 0), `"away"`)
	online := announce(x.alice[1], "online")
	require.Equal(t, online, sub.Next(), "an event leaked across communities")
	require.Equal(t, map[nostr.PubKey]string{nostrtest.PubKey(alice): "online"}, statuses(t, x.bob[1].Query(filter)))
	require.Equal(t, map[nostr.PubKey]string{nostrtest.PubKey(alice): "away"}, statuses(t, x.bob[0].Query(filter)))
}

// presenceOverHTTP queries Alice's presence in one community.
func presenceOverHTTP(t *testing.T, x *isolationFixture, side int) string {
	t.Helper()
	body := `[{"kinds":[40902],"authors":["` + nostrtest.PubKey(x.name("alice")).String() + `"]}]`
	status, response := e2e.Post(t, x.c.Gateway(0), x.hosts[side], x.name("bob"), "/query", body)
	require.Equal(t, http.StatusOK, status, response)
	return response
}

func checkIsolatedSearch(t *testing.T, x *isolationFixture) {
	t.Helper()
	words := [2]string{"bergamot", "clementine"}
	var messages [2]*nostr.Event
	for i, word := range words {
		messages[i] = x.alice[i].MustPublish(x.chat(word + " marmalade")...)
	}
	for i, bob := range x.bob {
		found := func(word string) nostr.Filter { return nostr.Filter{Search: word} }
		// Wait for asynchronous indexing.
		got := bob.QueryUntil(func(events []*nostr.Event) bool { return len(events) > 0 }, found(words[i]))
		require.Equal(t, []*nostr.Event{messages[i]}, got)
		require.Empty(t, bob.Query(found(words[1-i])))
		require.ElementsMatch(t, []*nostr.Event{messages[i], x.shared}, bob.Query(found("marmalade")))
	}
	// Deleting an event in one community leaves it searchable in the other.
	shared := x.publishBoth(x.alice, x.chat("kumquat")...)
	kumquat := nostr.Filter{Search: "kumquat"}
	for _, bob := range x.bob {
		bob.QueryUntil(func(events []*nostr.Event) bool { return len(events) == 1 }, kumquat)
	}
	x.alice[0].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(shared))
	x.bob[0].QueryUntil(func(events []*nostr.Event) bool { return len(events) == 0 }, kumquat)
	require.Equal(t, []*nostr.Event{shared}, x.bob[1].Query(kumquat))
	x.alice[1].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(shared))
	for i := range x.hosts {
		x.alice[i].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(messages[i]))
	}
}

func checkIsolatedReactions(t *testing.T, x *isolationFixture) {
	t.Helper()
	like := func(target nostr.ID, more ...nostrtest.Option) *nostr.Event {
		return x.bob[0].Sign(append(more, nostrtest.Kind(nostr.KindReaction), nostrtest.Channel(x.h),
			nostrtest.Tag("e", target.String()), nostrtest.Content("+"))...)
	}
	missing := x.bob[1].Publish(like(nostr.ID{1}))
	require.False(t, missing.OK)
	require.Equal(t, missing, x.bob[1].Publish(like(x.distinct[0].ID)), "another community's event must look missing")
	require.True(t, x.bob[0].Publish(like(x.distinct[0].ID)).OK)

	liked := inChannel(x.h)
	liked.Kinds = []nostr.Kind{nostr.KindReaction}
	liked.Tags = append(liked.Tags, nostr.TagCondition{Name: 'e', Values: []string{x.shared.ID.String()}})
	sub := x.alice[1].Subscribe(liked)
	require.True(t, x.bob[0].Publish(like(x.shared.ID)).OK)
	require.Zero(t, x.alice[1].Count(liked))
	own := like(x.shared.ID, nostrtest.Tag("k", "9"))
	require.Equal(t, e2e.Verdict{Message: "duplicate: reaction already exists"}, x.bob[0].Publish(own))
	require.Equal(t, e2e.Verdict{OK: true}, x.bob[1].Publish(own), "reactions are deduplicated per community")
	require.Equal(t, own, sub.Next())
	for _, alice := range x.alice {
		require.EqualValues(t, 1, alice.Count(liked))
	}
	// Deleting a shared reaction in one community leaves it in the other.
	loved := func(serial string) []nostrtest.Option {
		return []nostrtest.Option{
			nostrtest.Kind(nostr.KindReaction), nostrtest.Channel(x.h), eTag(x.shared), nostrtest.Content("love"),
			nostrtest.Tag("request", serial),
		}
	}
	shared := x.publishBoth(x.bob, loved("1")...)
	x.bob[0].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(shared))
	again := x.bob[0].Sign(loved("2")...)
	require.Equal(t, e2e.Verdict{OK: true}, x.bob[0].Publish(again))
	require.Equal(t, e2e.Verdict{Message: "duplicate: reaction already exists"}, x.bob[1].Publish(again))
}

func checkIsolatedThreads(t *testing.T, x *isolationFixture) {
	t.Helper()
	reply := func(parent *nostr.Event, text string) []nostrtest.Option {
		return x.chat(text, nostrtest.Tag("e", parent.ID.String(), "", "reply"))
	}
	require.Equal(t, e2e.Verdict{Message: "invalid: reply parent not found"},
		x.bob[1].Publish(x.bob[1].Sign(reply(x.distinct[0], "wrong community")...)))
	summaries := inChannel(x.h)
	summaries.Kinds = []nostr.Kind{nostr.KindThreadSummary}
	subs := [2]*e2e.Sub{x.alice[0].Subscribe(summaries), x.alice[1].Subscribe(summaries)}
	// summary checks the next thread summary in one community.
	summary := func(side, replies int, names ...string) {
		event := subs[side].Next()
		require.Contains(t, event.Tags, nostr.Tag{"e", x.shared.ID.String()}, "an event leaked across communities")
		var content struct {
			Replies int      `json:"reply_count"`
			People  []string `json:"participants"`
		}
		require.NoError(t, json.Unmarshal([]byte(event.Content), &content))
		require.Equal(t, replies, content.Replies)
		var people []string
		for _, name := range names {
			people = append(people, nostrtest.PubKey(x.name(name)).String())
		}
		require.ElementsMatch(t, people, content.People)
	}
	x.bob[0].MustPublish(reply(x.distinct[0], "another thread")...)
	require.Contains(t, subs[0].Next().Tags, nostr.Tag{"e", x.distinct[0].ID.String()})
	own := [2]*nostr.Event{
		x.alice[0].MustPublish(reply(x.shared, "left")...), x.bob[1].MustPublish(reply(x.shared, "right")...),
	}
	summary(0, 1, "alice")
	summary(1, 1, "bob")
	shared := x.publishBoth(x.bob, reply(x.shared, "both")...)
	summary(0, 2, "alice", "bob")
	summary(1, 2, "bob")
	x.bob[0].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(shared))
	summary(0, 1, "alice")
	last := x.alice[1].MustPublish(reply(x.shared, "one more")...)
	summary(1, 3, "alice", "bob")
	thread := func(side int, root *nostr.Event) []*nostr.Event {
		return queryHTTP(t, x.c.Gateway(1), x.hosts[side], x.name("alice"),
			`[{"#e":["`+root.ID.String()+`"],"#h":["`+x.h+`"],"depth_limit":3}]`)
	}
	require.Equal(t, own[:1], thread(0, x.shared))
	require.ElementsMatch(t, []*nostr.Event{own[1], shared, last}, thread(1, x.shared))
	require.Len(t, thread(0, x.distinct[0]), 1)
	require.Empty(t, thread(1, x.distinct[0]))
}

func checkIsolatedDeletes(t *testing.T, x *isolationFixture) {
	t.Helper()
	own, moderated := x.publishBoth(x.bob, x.chat("bob's own")...), x.publishBoth(x.bob, x.chat("bob's, too")...)
	article := x.publishBoth(x.bob, nostrtest.Kind(nostr.KindArticle), nostrtest.Tag("d", "gone"))
	banned := x.publishBoth(x.bob, nostrtest.Content("off topic"))
	all := nostr.Filter{IDs: []nostr.ID{own.ID, moderated.ID, article.ID, banned.ID}}
	require.Len(t, x.alice[0].Query(all), 4)
	bob := nostrtest.PubKey(x.name("bob")).String()
	x.bob[0].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(own))
	x.bob[0].MustPublish(nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("a", "30023:"+bob+":gone"))
	x.alice[0].MustPublish(nostrtest.Kind(nostr.KindDeleteEvent), nostrtest.Channel(x.h), eTag(moderated))
	status, response := e2e.Manage(t, x.c.Gateway(0), x.hosts[0], x.name("alice"), "banevent",
		`["`+banned.ID.String()+`"]`)
	require.Equal(t, http.StatusOK, status, response)
	require.Empty(t, x.alice[0].Query(all))
	require.Len(t, x.alice[1].Query(all), 4)
	for _, event := range []*nostr.Event{own, moderated, article, banned} {
		require.False(t, x.bob[0].Publish(event).OK, "a deleted event must stay deleted")
		verdict := x.bob[1].Publish(event)
		require.True(t, verdict.OK)
		require.Regexp(t, "^duplicate: ", verdict.Message)
	}
	// Neither the author nor an admin can delete an event through the other community.
	lone := x.bob[1].MustPublish(x.chat("alone")...)
	x.bob[0].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(lone))
	missing := x.alice[0].Publish(x.alice[0].Sign(nostrtest.Kind(nostr.KindDeleteEvent), nostrtest.Channel(x.h),
		nostrtest.Tag("e", nostr.ID{1}.String())))
	require.False(t, missing.OK)
	require.Equal(t, missing, x.alice[0].Publish(x.alice[0].Sign(nostrtest.Kind(nostr.KindDeleteEvent),
		nostrtest.Channel(x.h), eTag(lone))))
	require.Len(t, x.alice[1].Query(nostr.Filter{IDs: []nostr.ID{lone.ID}}), 1)
}

func checkIsolatedVanishing(t *testing.T, x *isolationFixture) {
	t.Helper()
	carol := x.join("carol")
	note := x.publishBoth(carol, nostrtest.Content("carol was here"))
	byID := nostr.Filter{IDs: []nostr.ID{note.ID}}
	for _, host := range x.hosts {
		x.c.AllowVanishing(t, host)
	}
	// ALL_RELAYS applies only to the community that receives the request.
	carol[0].MustPublish(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS"))
	// A request that names a different community has no effect.
	carol[1].Publish(carol[1].Sign(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ws://"+x.hosts[0])))
	require.Empty(t, x.alice[0].Query(byID))
	require.Equal(t, []*nostr.Event{note}, x.alice[1].Query(byID))
	require.False(t, carol[0].Publish(note).OK)
	require.Regexp(t, "^duplicate: ", carol[1].Publish(note).Message)
}

func checkIsolatedChannels(t *testing.T, x *isolationFixture) {
	t.Helper()
	dave := x.join("dave")
	subs := [2]*e2e.Sub{dave[0].Subscribe(x.messages()), dave[1].Subscribe(x.messages())}
	command := func(kind nostr.Kind, more ...nostrtest.Option) {
		x.alice[0].MustPublish(append(more, nostrtest.Kind(kind), nostrtest.Channel(x.h))...)
	}
	command(nostr.KindPutUser, pTag(x.name("bob")), nostrtest.Tag("role", "owner"))
	command(nostr.KindEditMetadata, nostrtest.Tag("topic", "oranges"))
	command(nostr.KindRemoveUser, pTag(x.name("dave")))
	require.Equal(t, wire.LabelClosed, subs[0].NextFrame().Label)
	require.Empty(t, dave[0].Query(x.messages()))
	require.NotEmpty(t, dave[1].Query(x.messages()))
	message := x.alice[1].MustPublish(x.chat("to dave")...)
	require.Equal(t, message, subs[1].Next())
	state := func(clients *e2e.Client, kind nostr.Kind) nostr.Tags {
		found := clients.Query(nostr.Filter{
			Kinds: []nostr.Kind{kind}, Tags: []nostr.TagCondition{{Name: 'd', Values: []string{x.h}}},
		})
		require.Len(t, found, 1)
		return found[0].Tags
	}
	bob := nostrtest.PubKey(x.name("bob")).String()
	for i, alice := range x.alice {
		role, topic := "owner", 1
		if i == 1 {
			role, topic = "member", 0
		}
		require.Contains(t, state(alice, nostr.KindChannelMembers), nostr.Tag{"p", bob, "", role})
		require.Equal(t, topic, state(alice, nostr.KindChannelMetadata).Count("topic"))
	}
	// Bob owns the channel in the first community only.
	edit := []nostrtest.Option{
		nostrtest.Kind(nostr.KindEditMetadata), nostrtest.Channel(x.h), nostrtest.Tag("about", "bob's"),
	}
	require.True(t, x.bob[0].Publish(x.bob[0].Sign(edit...)).OK)
	require.False(t, x.bob[1].Publish(x.bob[1].Sign(edit...)).OK)
	x.alice[1].MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(message))
	// Deleting one channel leaves the other intact.
	ends, stays := x.alice[0].Subscribe(x.messages()), x.alice[1].Subscribe(x.messages())
	command(nostr.KindDeleteChannel)
	require.Equal(t, wire.LabelClosed, ends.NextFrame().Label)
	require.Empty(t, x.alice[0].Query(x.messages()))
	require.NotEmpty(t, x.alice[1].Query(x.messages()))
	require.Equal(t, x.alice[1].MustPublish(x.chat("still here")...), stays.Next())
}
