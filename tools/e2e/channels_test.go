package e2e_test

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// pTag adds a p tag for the named key.
func pTag(name string) nostrtest.Option { return nostrtest.Tag("p", nostrtest.PubKey(name).String()) }

// channelFixture is a new channel and its owner's connection.
type channelFixture struct {
	*testing.T
	c     *e2e.Cluster
	id    string
	owner *e2e.Client
}

func newChannel(t *testing.T, c *e2e.Cluster, opts ...nostrtest.Option) *channelFixture {
	t.Helper()
	h := &channelFixture{T: t, c: c, id: channelID(t), owner: e2e.Dial(t, c.Gateway(0), user(t, "owner"))}
	h.mustPublish(h.owner, nostr.KindCreateChannel, append(opts, nostrtest.Tag("name", "Hall"))...)
	return h
}

// chat returns a filter for the channel's messages.
func (h *channelFixture) chat() nostr.Filter {
	f := inChannel(h.id)
	f.Kinds = []nostr.Kind{nostr.KindChat}
	return f
}

func (h *channelFixture) mustPublish(client *e2e.Client, kind nostr.Kind, opts ...nostrtest.Option) *nostr.Event {
	h.Helper()
	return client.MustPublish(append(opts, nostrtest.Kind(kind), nostrtest.Channel(h.id))...)
}

func (h *channelFixture) requireRejected(
	message string, client *e2e.Client, kind nostr.Kind, opts ...nostrtest.Option,
) {
	h.Helper()
	verdict := client.Publish(client.Sign(append(opts, nostrtest.Kind(kind), nostrtest.Channel(h.id))...))
	require.False(h, verdict.OK)
	require.Contains(h, verdict.Message, message)
}

// dial connects a user through a different gateway than the owner's.
func (h *channelFixture) dial(name string) *e2e.Client {
	h.Helper()
	return e2e.Dial(h.T, h.c.Gateway(1), user(h.T, name))
}

// agent connects a user whose profile sets the given channel_add_policy.
func (h *channelFixture) agent(name, policy string) *e2e.Client {
	h.Helper()
	agent := h.dial(name)
	agent.MustPublish(nostrtest.Kind(nostr.KindAgentProfile), nostrtest.Content(`{"channel_add_policy":"`+policy+`"}`))
	return agent
}

// state queries the channel's relay-signed state by d tag. It returns nil if none is visible.
func (h *channelFixture) state(client *e2e.Client, kind nostr.Kind) *nostr.Event {
	h.Helper()
	found := client.Query(nostr.Filter{
		Kinds: []nostr.Kind{kind}, Tags: []nostr.TagCondition{{Name: 'd', Values: []string{h.id}}},
	})
	if len(found) == 0 {
		return nil
	}
	require.Len(h, found, 1)
	require.Equal(h, nostrtest.PubKey(e2e.RelayKey), found[0].PubKey)
	return found[0]
}

// subscribeNotifications subscribes to a user's membership notifications.
func subscribeNotifications(client *e2e.Client, name string) *e2e.Sub {
	return client.Subscribe(nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindMemberAdded, nostr.KindMemberRemoved},
		Tags:  []nostr.TagCondition{{Name: 'p', Values: []string{nostrtest.PubKey(name).String()}}},
	})
}

func (h *channelFixture) requireNotification(ev *nostr.Event, kind nostr.Kind, name, typ string) {
	h.Helper()
	require.Equal(h, kind, ev.Kind)
	p, _ := ev.Tags.First("p")
	channel, _ := ev.Tags.First("h")
	require.Equal(h, []string{nostrtest.PubKey(name).String(), h.id}, []string{p, channel})
	var content map[string]string
	require.NoError(h, json.Unmarshal([]byte(ev.Content), &content))
	require.Equal(h, map[string]string{
		"type": typ, "channel_id": h.id, "actor": nostrtest.PubKey(user(h.T, "owner")).String(),
	}, content)
}

func testPutUserDefaultPolicy(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	h.dial("agent")
	h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "agent")), nostrtest.Tag("role", "bot"))
}

func testUnarchiveNotifies(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	s := subscribeNotifications(h.owner, user(t, "owner"))
	h.mustPublish(h.owner, nostr.KindEditMetadata, nostrtest.Tag("archived", "true"))
	h.requireRejected("archived", h.owner, nostr.KindChat)
	h.mustPublish(h.owner, nostr.KindEditMetadata, nostrtest.Tag("archived", "false"))
	h.requireNotification(s.Next(), nostr.KindMemberAdded, user(t, "owner"), "member_added")
	h.mustPublish(h.owner, nostr.KindChat)
}

func testPutUserNobody(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	h.agent("agent", "nobody")
	h.requireRejected("policy:nobody", h.owner, nostr.KindPutUser, pTag(user(t, "agent")))
}

func testPutUserSelf(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	agent := h.agent("agent", "nobody")
	h.mustPublish(agent, nostr.KindPutUser, pTag(user(t, "agent")))
}

func testPutUserOwnerOnly(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	h.agent("agent", "owner_only")
	h.requireRejected("policy:owner_only — this agent has no owner", h.owner, nostr.KindPutUser, pTag(user(t, "agent")))
}

func testStandardClient(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	bob := h.dial("bob")
	meta := h.state(bob, nostr.KindChannelMetadata)
	name, _ := meta.Tags.First("name")
	require.Equal(t, "Hall", name)
	require.NotNil(t, h.state(bob, nostr.KindChannelAdmins))
	require.NotNil(t, h.state(bob, nostr.KindChannelMembers))
	require.NotNil(t, h.state(bob, nostr.KindChannelRoles))

	// Channel state is delivered to filters with and without #h.
	everywhere := bob.Subscribe(nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindChannelMetadata}, Tags: []nostr.TagCondition{{Name: 'd', Values: []string{h.id}}},
	})
	inside := inChannel(h.id)
	inside.Kinds = []nostr.Kind{nostr.KindChannelMetadata, nostr.KindChat}
	require.Equal(t, []*nostr.Event{meta}, bob.Query(inside))
	here := bob.Subscribe(inside)
	h.mustPublish(h.owner, nostr.KindEditMetadata, nostrtest.Tag("topic", "bees"))
	topic, _ := everywhere.Next().Tags.First("topic")
	require.Equal(t, "bees", topic)
	require.Equal(t, nostr.KindChannelMetadata, here.Next().Kind)
	message := h.mustPublish(bob, nostr.KindChat, nostrtest.Content("hello"))
	require.Equal(t, message, here.Next())
	like := bob.MustPublish(nostrtest.Kind(nostr.KindReaction), eTag(message), nostrtest.Content("+"))
	bob.MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(like))
	require.False(t, bob.Publish(bob.Sign(nostrtest.Kind(nostr.KindChat))).OK, "a message without a channel")
	h.mustPublish(bob, nostr.KindJoinRequest)
	rejoin := bob.Sign(nostrtest.Kind(nostr.KindJoinRequest), nostrtest.Channel(h.id), nostrtest.Content("again"))
	require.Regexp(t, "^duplicate: ", bob.Publish(rejoin).Message)
	require.Equal(t, 2, h.state(bob, nostr.KindChannelMembers).Tags.Count("p"))
	own := bob.Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindPutUser, nostr.KindRemoveUser}, Tags: []nostr.TagCondition{
		{Name: 'h', Values: []string{h.id}}, {Name: 'p', Values: []string{nostrtest.PubKey(user(t, "bob")).String()}},
	}})
	require.Len(t, own, 1, "clients use this query to check their membership")
	h.mustPublish(bob, nostr.KindLeaveRequest)
	require.Equal(t, 1, h.state(bob, nostr.KindChannelMembers).Tags.Count("p"))
}

func testNotificationsAreRelayOnly(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	h.requireRejected("relay-signed", h.owner, nostr.KindMemberAdded, pTag(user(t, "owner")))
}

func testNotifiedOnAdd(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	agent := h.dial("agent")
	s := subscribeNotifications(agent, user(t, "agent"))
	h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "agent")))
	h.requireNotification(s.Next(), nostr.KindMemberAdded, user(t, "agent"), "member_added")
}

func testNotifiedOnRemove(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c)
	agent := h.dial("agent")
	h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "agent")))
	s := subscribeNotifications(agent, user(t, "agent"))
	h.mustPublish(h.owner, nostr.KindRemoveUser, pTag(user(t, "agent")))
	h.requireNotification(s.Next(), nostr.KindMemberRemoved, user(t, "agent"), "member_removed")
}

// privateChannelWithMember creates a private channel with Bob as an ordinary member.
func privateChannelWithMember(t *testing.T, c *e2e.Cluster) (h *channelFixture, bob *e2e.Client) {
	t.Helper()
	h = newChannel(t, c, nostrtest.Tag("private"))
	bob = h.dial("bob")
	h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "bob")))
	return h, bob
}

func testPrivateMemberCanInvite(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h, bob := privateChannelWithMember(t, c)
	h.mustPublish(bob, nostr.KindPutUser, pTag(user(t, "carol")))
	h.mustPublish(bob, nostr.KindPutUser, pTag(user(t, "bob")))
	require.Equal(t, 3, h.state(bob, nostr.KindChannelMembers).Tags.Count("p"))
}

func testPrivateMemberCannotGrantAdmin(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h, bob := privateChannelWithMember(t, c)
	h.requireRejected("owners/admins", bob, nostr.KindPutUser, pTag(user(t, "carol")), nostrtest.Tag("role", "admin"))
	h.requireRejected("owners/admins", bob, nostr.KindPutUser, pTag(user(t, "bob")), nostrtest.Tag("role", "admin"))
	require.Equal(t, 1, h.state(bob, nostr.KindChannelAdmins).Tags.Count("p"))
}

func testPrivateAdminCanInvite(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c, nostrtest.Tag("private"))
	admin := h.dial("admin")
	h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "admin")), nostrtest.Tag("role", "admin"))
	h.mustPublish(admin, nostr.KindPutUser, pTag(user(t, "carol")))
}

func testPrivateOutsiderCannotInvite(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c, nostrtest.Tag("private"))
	eve := h.dial("eve")
	h.requireRejected("not a channel member", eve, nostr.KindPutUser, pTag(user(t, "carol")))
	// Every command must get the same response for a hidden channel as for a missing one.
	for _, kind := range []nostr.Kind{9000, 9001, 9002, 9005, 9008, 9009, 9021, 9022} {
		send := func(channel string) e2e.Verdict {
			return eve.Publish(eve.Sign(commandOptions(kind, channel, user(t, "eve"))...))
		}
		hidden, missing := send(h.id), send("no-such-channel")
		require.False(t, hidden.OK, "kind %d", kind)
		require.NotContains(t, hidden.Message, "does not support the tag")
		require.Equal(t, missing, hidden, "kind %d", kind)
	}
	for _, kind := range []nostr.Kind{
		nostr.KindChannelMetadata, nostr.KindChannelAdmins, nostr.KindChannelMembers, nostr.KindChannelRoles,
	} {
		require.Nil(t, h.state(eve, kind))
		require.NotNil(t, h.state(h.owner, kind))
	}
}

// commandOptions returns a valid command of the given kind, so that only the access check can refuse it.
func commandOptions(kind nostr.Kind, channel, target string) []nostrtest.Option {
	options := []nostrtest.Option{nostrtest.Kind(kind), nostrtest.Channel(channel)}
	code := nostrtest.Tag("code", "open sesame")
	own, ok := map[nostr.Kind]nostrtest.Option{
		nostr.KindPutUser: pTag(target), nostr.KindRemoveUser: pTag(target), nostr.KindAddToConversation: pTag(target),
		nostr.KindEditMetadata: nostrtest.Tag("name", "x"), nostr.KindDeleteEvent: nostrtest.Tag("e", unknownEventID),
		nostr.KindCreateInvite: code, nostr.KindJoinRequest: code,
	}[kind]
	if ok {
		options = append(options, own)
	}
	return options
}

const unknownEventID = "00000000000000000000000000000000000000000000000000000000000000ab"

// Subscriptions must be closed when a member is removed, the channel becomes private, or it is
// deleted.
func testChannelAccessRevoked(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c, nostrtest.Tag("private"))
	bob, eve := h.dial("bob"), h.dial("eve")
	h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "bob")))
	chat := h.chat()
	own, removed, outside := h.owner.Subscribe(chat), bob.Subscribe(chat), eve.Subscribe(chat)
	before := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("before"))
	require.Equal(t, before, removed.Next())
	require.Equal(t, before, own.Next())
	closed := func(s *e2e.Sub) {
		t.Helper()
		frame := s.NextFrame()
		require.Equal(t, wire.LabelClosed, frame.Label)
		require.Equal(t, "restricted: channel access revoked", frame.Message)
	}
	h.mustPublish(h.owner, nostr.KindRemoveUser, pTag(user(t, "bob")))
	closed(removed)
	after := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("after"))
	require.Equal(t, after, own.Next())
	require.Empty(t, bob.Query(chat))
	h.requireRejected("not a channel member", bob, nostr.KindChat)

	h.mustPublish(h.owner, nostr.KindEditMetadata, nostrtest.Tag("visibility", "open"))
	open := bob.Subscribe(chat)
	message := h.mustPublish(h.owner, nostr.KindChat, nostrtest.Content("open"))
	require.Equal(t, message, open.Next())
	require.Equal(t, message, own.Next())
	require.Equal(t, message, outside.Next(), "an existing subscription must start receiving once the channel is open")
	h.mustPublish(h.owner, nostr.KindEditMetadata, nostrtest.Tag("visibility", "private"))
	closed(open)
	closed(outside)
	h.mustPublish(h.owner, nostr.KindDeleteChannel)
	closed(own)
	require.Empty(t, h.owner.Query(chat))
}

func testInvitesOpenChannels(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c, nostrtest.Tag("private"))
	bob, carol := h.dial("bob"), h.dial("carol")
	h.mustPublish(h.owner, nostr.KindCreateInvite, nostrtest.Tag("code", "open sesame"))
	h.requireRejected("restricted: ", bob, nostr.KindJoinRequest, nostrtest.Tag("code", "open barley"))
	h.mustPublish(bob, nostr.KindJoinRequest, nostrtest.Tag("code", "open sesame"))
	h.mustPublish(bob, nostr.KindChat)
	h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, "carol")))
	codes := nostr.Filter{Kinds: []nostr.Kind{nostr.KindCreateInvite, nostr.KindJoinRequest}, Tags: inChannel(h.id).Tags}
	require.Empty(t, carol.Query(codes), "codes are not shown to members")
}

func testChannelsGetIDs(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	create := alice.Sign(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Tag("name", "Hall"))
	verdict := alice.Publish(create)
	require.True(t, verdict.OK)
	var response struct {
		Channel string `json:"channel_id"`
	}
	require.NoError(t, json.Unmarshal([]byte(strings.TrimPrefix(verdict.Message, "response:")), &response))
	alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(response.Channel))
	created := inChannel(response.Channel)
	created.Kinds = []nostr.Kind{nostr.KindCreateChannel}
	require.Equal(t, []*nostr.Event{create}, alice.Query(created),
		"the event must belong to the channel despite having no h tag")
}

// The relay signs a short member list after every change but batches updates to a long one. System
// messages are never batched.
func testLargeMemberLists(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const batchThreshold, members = 128, 150
	h := newChannel(t, c)
	lists := h.dial("watcher").Subscribe(nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindChannelMembers}, Tags: []nostr.TagCondition{{Name: 'd', Values: []string{h.id}}},
	})
	require.Len(t, lists.Stored, 1)
	for i := range members - 1 {
		h.mustPublish(h.owner, nostr.KindPutUser, pTag(user(t, strconv.Itoa(i))))
	}
	require.Len(t, h.owner.Query(nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindSystemMessage}, Tags: inChannel(h.id).Tags,
	}), members)
	var last int64
	long := 0
	for n := 0; n < members; {
		list := lists.Next()
		require.Greater(t, list.CreatedAt, last)
		last = list.CreatedAt
		require.Greater(t, list.Tags.Count("p"), n)
		if n = list.Tags.Count("p"); n > batchThreshold+1 {
			long++
		}
	}
	require.Less(t, long, (members-batchThreshold)/2)
}
