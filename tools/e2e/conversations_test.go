package e2e_test

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// conversation is the response to a command that opens a conversation.
type conversation struct {
	Channel string `json:"channel_id"`
	Created bool   `json:"created"`
}

// conversationCommand sends a command that names the given users and returns the resulting
// conversation.
func conversationCommand(
	t *testing.T, client *e2e.Client, kind nostr.Kind, with []string, opts ...nostrtest.Option,
) conversation {
	t.Helper()
	for _, name := range with {
		opts = append(opts, pTag(user(t, name)))
	}
	return readConversation(t, client.Publish(client.Sign(append(opts, nostrtest.Kind(kind), unique())...)))
}

func readConversation(t *testing.T, verdict e2e.Verdict) (conv conversation) {
	t.Helper()
	require.True(t, verdict.OK, verdict.Message)
	require.NoError(t, json.Unmarshal([]byte(strings.TrimPrefix(verdict.Message, "response:")), &conv), verdict.Message)
	return conv
}

// unique adds a random tag, so that otherwise identical events get different IDs.
func unique() nostrtest.Option { return nostrtest.Tag("request", rand.Text()) }

func openConversation(t *testing.T, client *e2e.Client, with ...string) conversation {
	t.Helper()
	return conversationCommand(t, client, nostr.KindOpenConversation, with)
}

func hideConversation(t *testing.T, client *e2e.Client, h string) {
	t.Helper()
	verdict := client.Publish(client.Sign(nostrtest.Kind(nostr.KindHideConversation), nostrtest.Channel(h), unique()))
	require.Equal(t, e2e.Verdict{OK: true, Message: "response:{}"}, verdict)
}

// hiddenListFilter returns a filter for a user's list of hidden conversations.
func hiddenListFilter(t *testing.T, name string) nostr.Filter {
	t.Helper()
	return nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindHiddenConversations},
		Tags:  []nostr.TagCondition{{Name: 'p', Values: []string{nostrtest.PubKey(user(t, name)).String()}}},
	}
}

// requireHidden requires ev to be the user's relay-signed list of exactly the given conversations.
func requireHidden(t *testing.T, ev *nostr.Event, name string, hidden ...string) {
	t.Helper()
	key := nostrtest.PubKey(user(t, name)).String()
	want := nostr.Tags{{"d", key}, {"p", key}}
	for _, h := range hidden {
		want = append(want, nostr.Tag{"h", h})
	}
	require.Equal(t, nostrtest.PubKey(e2e.RelayKey), ev.PubKey)
	require.Equal(t, want, ev.Tags)
}

func testConversationDiscovery(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	eve := e2e.Dial(t, c.Gateway(1), user(t, "eve"))
	participants := nostr.TagCondition{Name: 'p'}
	for _, name := range []string{"alice", "bob", "eve"} {
		participants.Values = append(participants.Values, nostrtest.PubKey(user(t, name)).String())
	}
	notified, outside := subscribeNotifications(bob, user(t, "bob")), eve.Subscribe(nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindChannelMetadata, nostr.KindChannelMembers, nostr.KindOpenConversation},
		Tags:  []nostr.TagCondition{participants},
	})
	dm := openConversation(t, alice, "bob")
	require.True(t, dm.Created)
	require.Equal(t, conversation{Channel: dm.Channel}, openConversation(t, bob, "alice"))
	byHTTP := postEvent(t, c.Gateway(1), "localhost", user(t, "alice"),
		alice.Sign(nostrtest.Kind(nostr.KindOpenConversation), pTag(user(t, "bob")), unique()))
	require.True(t, byHTTP.Accepted)
	require.Equal(t, `response:{"channel_id":"`+dm.Channel+`","created":false}`, byHTTP.Message)

	// Both participants are notified and can read the metadata.
	h, _ := notified.Next().Tags.First("h")
	require.Equal(t, dm.Channel, h)
	for name, client := range map[string]*e2e.Client{"alice": alice, "bob": bob} {
		s := subscribeNotifications(client, user(t, name))
		require.Len(t, s.Stored, 1)
		h, _ := s.Stored[0].Tags.First("h")
		require.Equal(t, dm.Channel, h)
		found := client.Query(nostr.Filter{
			Kinds: []nostr.Kind{nostr.KindChannelMetadata},
			Tags:  []nostr.TagCondition{{Name: 'd', Values: []string{dm.Channel}}},
		})
		require.Len(t, found, 1)
		for flag, n := range map[string]int{"hidden": 1, "private": 1, "closed": 1, "p": 2} {
			require.Equal(t, n, found[0].Tags.Count(flag), flag)
		}
	}
	messages := inChannel(dm.Channel)
	messages.Kinds = []nostr.Kind{nostr.KindSystemMessage, nostr.KindChat}
	s := bob.Subscribe(messages)
	require.Contains(t, s.Stored[0].Content, `"type":"dm_created"`)
	message := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(dm.Channel), nostrtest.Content("hello"))
	require.Equal(t, message, s.Next())

	// Adding a participant creates a separate conversation.
	more := conversationCommand(t, bob, nostr.KindAddToConversation, []string{"carol"}, nostrtest.Channel(dm.Channel))
	require.True(t, more.Created)
	require.NotEqual(t, dm.Channel, more.Channel)
	carol := e2e.Dial(t, c.Gateway(0), user(t, "carol"))
	carol.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(more.Channel))
	require.Empty(t, carol.Query(messages))

	// To outsiders, the conversation looks like a missing channel.
	for _, kind := range []nostr.Kind{9, 9000, 9001, 9002, 9008, 9009, 9021, 9022, 41011, 41012} {
		send := func(channel string) e2e.Verdict {
			return eve.Publish(eve.Sign(commandOptions(kind, channel, user(t, "carol"))...))
		}
		hidden, missing := send(dm.Channel), send("no-such-channel")
		require.False(t, hidden.OK, "kind %d", kind)
		require.NotContains(t, hidden.Message, "does not support the tag")
		require.Equal(t, missing, hidden, "kind %d", kind)
	}
	require.Empty(t, eve.Query(inChannel(dm.Channel)))
	require.Empty(t, eve.Query(byAuthor(user(t, "alice"), user(t, "bob"))), "conversation commands must be private")
	require.Empty(t, bob.Query(nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindOpenConversation}, Authors: byAuthor(user(t, "alice")).Authors,
	}))
	verdict := bob.Publish(bob.Sign(nostrtest.Kind(nostr.KindLeaveRequest), nostrtest.Channel(dm.Channel)))
	require.Equal(t, "invalid: DM participants cannot be changed", verdict.Message)
	// Any leaked event would arrive before Eve's own conversation.
	own := openConversation(t, eve, "mallory")
	d, _ := outside.Next().Tags.First("d")
	require.Equal(t, own.Channel, d)
}

func testHideAndReopen(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	s := alice.Subscribe(hiddenListFilter(t, "alice"))
	require.Empty(t, s.Stored)
	dm, other := openConversation(t, alice, "bob"), openConversation(t, alice, "carol")
	hideConversation(t, alice, dm.Channel)
	requireHidden(t, s.Next(), "alice", dm.Channel)
	hideConversation(t, alice, other.Channel)
	requireHidden(t, s.Next(), "alice", dm.Channel, other.Channel)

	// The conversation returns when the other participant posts to it, but not when they reopen it.
	bob.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(dm.Channel), nostrtest.Content("are you there?"))
	requireHidden(t, s.Next(), "alice", other.Channel)
	hideConversation(t, alice, dm.Channel)
	requireHidden(t, s.Next(), "alice", other.Channel, dm.Channel)
	require.Equal(t, conversation{Channel: dm.Channel}, openConversation(t, bob, "alice"))
	require.Equal(t, conversation{Channel: other.Channel}, openConversation(t, alice, "carol"))
	requireHidden(t, s.Next(), "alice", dm.Channel)
	require.Equal(t, conversation{Channel: dm.Channel}, openConversation(t, alice, "bob"))
	requireHidden(t, s.Next(), "alice")
	stored := alice.Query(hiddenListFilter(t, "alice"))
	require.Len(t, stored, 1)
	requireHidden(t, stored[0], "alice")
}

// hiddenSnapshot makes Alice hide her conversation with Bob and returns her relay-signed list.
func hiddenSnapshot(t *testing.T, c *e2e.Cluster) (ev *nostr.Event, bob *e2e.Client) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	hideConversation(t, alice, openConversation(t, alice, "bob").Channel)
	stored := alice.Query(hiddenListFilter(t, "alice"))
	require.Len(t, stored, 1)
	require.Equal(t, stored, alice.Query(nostr.Filter{IDs: []nostr.ID{stored[0].ID}}))
	return stored[0], e2e.Dial(t, c.Gateway(1), user(t, "bob"))
}

// postFilters sends filters to /query or /count in the default community.
func postFilters(t *testing.T, c *e2e.Cluster, path, name, filters string) (status int, response string) {
	t.Helper()
	return e2e.Post(t, c.Gateway(1), "localhost", user(t, name), path, filters)
}

func testSnapshotIsPrivate(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	_, bob := hiddenSnapshot(t, c)
	alices := `[{"kinds":[30622],"#p":["` + nostrtest.PubKey(user(t, "alice")).String() + `"]}]`
	for _, path := range []string{"/query", "/count"} {
		status, response := postFilters(t, c, path, "bob", alices)
		require.Equal(t, http.StatusForbidden, status, response)
		status, response = postFilters(t, c, path, "alice", alices)
		require.Equal(t, http.StatusOK, status, response)
	}
	// A filter without kinds must not count the snapshot for other users.
	fromRelay := byAuthor(e2e.RelayKey)
	fromRelay.Tags = []nostr.TagCondition{{Name: 'd', Values: []string{nostrtest.PubKey(user(t, "alice")).String()}}}
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	require.EqualValues(t, 1, alice.Count(fromRelay))
	require.Zero(t, bob.Count(fromRelay))
	require.Empty(t, bob.Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindHideConversation}}), "the command leaked")
}

func testTwoSnapshots(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	dm, other := openConversation(t, alice, "bob"), openConversation(t, bob, "carol")
	hideConversation(t, alice, dm.Channel)
	hideConversation(t, bob, dm.Channel)
	hideConversation(t, bob, other.Channel)
	alices, bobs := alice.Query(hiddenListFilter(t, "alice")), bob.Query(hiddenListFilter(t, "bob"))
	require.Len(t, alices, 1)
	require.Len(t, bobs, 1)
	requireHidden(t, alices[0], "alice", dm.Channel)
	requireHidden(t, bobs[0], "bob", dm.Channel, other.Channel)
}

func testSnapshotRefusesOthers(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	_, bob := hiddenSnapshot(t, c)
	require.Regexp(t, "^restricted: ", bob.RequireRejected(hiddenListFilter(t, "alice")))
	require.Regexp(t, "^restricted: ",
		bob.RequireRejected(nostr.Filter{Kinds: []nostr.Kind{nostr.KindHiddenConversations}}))
	// A filter without kinds must not deliver the snapshot live to other users.
	fromRelay := bob.Subscribe(nostr.Filter{Authors: byAuthor(e2e.RelayKey).Authors, Limit: new(0)})
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	openConversation(t, alice, "bob") // unhides it and updates the snapshot
	openConversation(t, alice, "bob", "carol")
	for { // a leak would arrive before Bob's notification
		ev := fromRelay.Next()
		require.NotEqual(t, nostr.KindHiddenConversations, ev.Kind)
		if p, _ := ev.Tags.First("p"); ev.Kind == nostr.KindMemberAdded && p == nostrtest.PubKey(user(t, "bob")).String() {
			return
		}
	}
}

func testSnapshotByID(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	ev, bob := hiddenSnapshot(t, c)
	status, response := postFilters(t, c, "/query", "bob", `[{"ids":["`+ev.ID.String()+`"]}]`)
	require.Equal(t, http.StatusOK, status)
	require.JSONEq(t, `[]`, response)
	require.Empty(t, bob.Query(nostr.Filter{IDs: []nostr.ID{ev.ID}}))
	require.Zero(t, bob.Count(nostr.Filter{IDs: []nostr.ID{ev.ID}}))
}

func testSnapshotByKindAndID(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	ev, bob := hiddenSnapshot(t, c)
	status, response := postFilters(t, c, "/query", "bob", `[{"kinds":[30622],"ids":["`+ev.ID.String()+`"]}]`)
	require.Equal(t, http.StatusForbidden, status, response)
	require.Regexp(t, "^restricted: ",
		bob.RequireRejected(nostr.Filter{Kinds: []nostr.Kind{nostr.KindHiddenConversations}, IDs: []nostr.ID{ev.ID}}))
}

func testSnapshotBySearch(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	ev, bob := hiddenSnapshot(t, c)
	h, _ := ev.Tags.First("h")
	for _, words := range []string{h, "dm"} {
		status, response := postFilters(t, c, "/query", "bob", `[{"search":"`+words+`","ids":["`+ev.ID.String()+`"]}]`)
		require.Equal(t, http.StatusOK, status)
		require.JSONEq(t, `[]`, response)
		require.Empty(t, bob.Query(nostr.Filter{Search: words, IDs: []nostr.ID{ev.ID}}))
	}
}

// The same two users open a conversation in each of two communities.
func testConversationsStayInTheirCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "talk.example", user(t, "alice"))
	c.PutMember(t, host, user(t, "bob"))
	alice, bob := e2e.Dial(t, c.Gateway(0), user(t, "alice")), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	aliceThere := e2e.DialHost(t, c.Gateway(1), host, user(t, "alice"))
	bobThere := e2e.DialHost(t, c.Gateway(0), host, user(t, "bob"))
	here, there := openConversation(t, alice, "bob"), openConversation(t, aliceThere, "bob")
	require.True(t, there.Created)
	require.NotEqual(t, here.Channel, there.Channel)
	both := inChannel(here.Channel)
	both.Kinds = []nostr.Kind{nostr.KindChat}
	both.Tags[0].Values = append(both.Tags[0].Values, there.Channel)
	listen, listenThere := bob.Subscribe(both), bobThere.Subscribe(both)
	send := func(client *e2e.Client, h, content string) *nostr.Event {
		t.Helper()
		return client.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content(content))
	}
	for i := range 3 {
		require.Equal(t, send(alice, here.Channel, strconv.Itoa(i)), listen.Next())
		require.Equal(t, send(aliceThere, there.Channel, strconv.Itoa(i)), listenThere.Next())
	}
	require.Len(t, bob.Query(both), 3)
	require.Len(t, bobThere.Query(both), 3)
	require.False(t, alice.Publish(alice.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(there.Channel))).OK)
	hideConversation(t, alice, here.Channel)
	require.Len(t, alice.Query(hiddenListFilter(t, "alice")), 1)
	require.Empty(t, aliceThere.Query(hiddenListFilter(t, "alice")))

	// Removal from the community suspends access to the conversation, and rejoining restores it.
	c.RemoveMember(t, host, user(t, "bob"))
	missed := send(aliceThere, there.Channel, "after")
	if stored, err := bobThere.TryQuery(both); err == nil {
		require.Empty(t, stored)
	}
	for frame := range listenThere.Drain() {
		require.NotEqual(t, wire.LabelEvent, frame.Label, "received an event after removal")
	}
	require.Equal(t, send(alice, here.Channel, "on"), listen.Next())
	c.PutMember(t, host, user(t, "bob"))
	back := e2e.DialHost(t, c.Gateway(1), host, user(t, "bob"))
	stored := back.Query(both)
	require.Len(t, stored, 4)
	require.Contains(t, stored, missed)
}

// All participants open the same conversation concurrently through different gateways.
func testConversationsAreOpenedOnce(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	names := []string{"alice", "bob", "carol"}
	participants := []nostrtest.Option{nostrtest.Kind(nostr.KindOpenConversation)}
	for _, name := range names {
		participants = append(participants, pTag(user(t, name)))
	}
	verdicts := make([]e2e.Verdict, 2*len(names))
	var all errgroup.Group
	for i := range verdicts {
		client := e2e.Dial(t, c.Gateway(i), user(t, names[i%len(names)]))
		open := client.Sign(append(slices.Clip(participants), unique())...)
		all.Go(func() (err error) {
			verdicts[i], err = client.TryPublish(open)
			return err
		})
	}
	require.NoError(t, all.Wait())
	created, first := 0, readConversation(t, verdicts[0])
	for _, verdict := range verdicts {
		conv := readConversation(t, verdict)
		require.Equal(t, first.Channel, conv.Channel)
		if conv.Created {
			created++
		}
	}
	require.Equal(t, 1, created)
}
