package e2e_test

import (
	"net/http"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// guestFixture is a closed community with two open channels. The guest shares "project" with the
// peer. Only the member is in "lobby". testGuestFiles covers files.
type guestFixture struct {
	*testing.T
	cluster                    *e2e.Cluster
	host                       string
	owner, peer, member, guest *e2e.Client
}

var guestCases = map[string]func(*guestFixture){
	"history has only their channels":          testGuestHistory,
	"live delivery has only their channels":    testGuestLive,
	"search has only their channels":           testGuestSearch,
	"stored profiles are those of peers":       testGuestProfiles,
	"live profiles follow channel membership":  testGuestLiveProfiles,
	"presence shows only peers":                testGuestPresence,
	"member lists are those of their channels": testGuestMemberLists,
	"they take part in their channels":         testGuestWrites,
	"other channels look missing":              testGuestHiddenChannels,
	"they cannot reach the whole community":    testGuestRejections,
	"they cannot invite":                       testGuestCannotInvite,
	"they join channels with a code":           testGuestJoinsWithCode,
	"members start their conversations":        testGuestConversations,
	"they receive encrypted messages":          testGuestGiftWraps,
	"they cannot own agents":                   testGuestAgents,
	"an invite grants the role":                testGuestInvite,
	"a change of role applies at once":         testGuestRoleChange,
}

func testGuests(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	n := 0
	for name, test := range guestCases {
		n++
		t.Run(name, func(t *testing.T) {
			f := &guestFixture{T: t, cluster: c}
			f.host = c.CreateCommunity(t, "guests"+strconv.Itoa(n)+".example", user(t, "owner"))
			c.PutMember(t, f.host, user(t, "peer"))
			c.PutMember(t, f.host, user(t, "member"))
			f.assignRole("guest", "guest")
			f.owner = f.dial(0, "owner")
			f.peer = f.dial(0, "peer")
			f.member = f.dial(0, "member")
			f.guest = f.dial(1, "guest")
			f.peer.MustPublish(channelEvent(nostr.KindCreateChannel, "project")...)
			f.peer.MustPublish(channelEvent(nostr.KindPutUser, "project", f.p("guest"))...)
			f.member.MustPublish(channelEvent(nostr.KindCreateChannel, "lobby")...)
			test(f)
		})
	}
}

func (f *guestFixture) dial(gateway int, name string) *e2e.Client {
	return e2e.DialHost(f.T, f.cluster.Gateway(gateway), f.host, user(f.T, name))
}

func (f *guestFixture) key(name string) nostr.PubKey { return nostrtest.PubKey(user(f.T, name)) }

func (f *guestFixture) p(name string) nostrtest.Option { return pTag(user(f.T, name)) }

// assignRole sets a community role through NIP-86.
func (f *guestFixture) assignRole(name, role string) {
	f.Helper()
	status, response := e2e.Manage(f.T, f.cluster.Gateway(0), f.host, user(f.T, "owner"), "assignrole",
		`["`+f.key(name).String()+`","`+role+`"]`)
	require.Equal(f, http.StatusOK, status, response)
}

func (f *guestFixture) chat(c *e2e.Client, h string) *nostr.Event {
	return c.MustPublish(channelEvent(nostr.KindChat, h, nostrtest.Content("honey"), unique())...)
}

func (f *guestFixture) profile(c *e2e.Client) *nostr.Event {
	return c.MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"honey"}`))
}

// status publishes a profile event that never replaces an earlier one.
func (f *guestFixture) status(c *e2e.Client, d string) *nostr.Event {
	return c.MustPublish(nostrtest.Kind(nostr.KindUserStatus), nostrtest.Tag("d", d))
}

func testGuestHistory(f *guestFixture) {
	visible := f.chat(f.peer, "project")
	hidden := []*nostr.Event{
		f.chat(f.peer, "lobby"), f.peer.MustPublish(nostrtest.Content("note")),
		f.peer.MustPublish(nostrtest.Kind(nostr.KindGitIssue), f.p("guest")),
	}
	content := ofKinds(nostr.KindChat, nostr.KindText, nostr.KindGitIssue)
	require.Len(f, f.member.Query(content), 4)
	require.Equal(f, []*nostr.Event{visible}, f.guest.Query(content))
	require.EqualValues(f, 1, f.guest.Count(content))
	require.Empty(f, f.guest.Query(withIDs(hidden...)))
	require.Empty(f, f.guest.Query(inChannel("lobby")))
	require.Empty(f, queryHTTP(f.T, f.cluster.Gateway(0), f.host, user(f.T, "guest"), `[{"kinds":[1,1621]}]`))
}

func testGuestLive(f *guestFixture) {
	chats := inChannel("project")
	chats.Kinds = []nostr.Kind{nostr.KindChat}
	project := f.guest.Subscribe(chats)
	lobby := f.guest.Subscribe(inChannel("lobby"))
	global := f.guest.Subscribe(ofKinds(nostr.KindText, nostr.KindUserStatus))
	witness := f.member.Subscribe(nostr.Filter{Kinds: chats.Kinds, Tags: inChannel("lobby").Tags})

	require.Equal(f, f.chat(f.peer, "lobby"), witness.Next())
	f.peer.MustPublish(nostrtest.Content("note"))
	require.Equal(f, f.status(f.peer, "marker"), global.Next())
	require.Equal(f, f.chat(f.peer, "project"), project.Next())
	lobby.RequireEmpty()
}

func testGuestSearch(f *guestFixture) {
	visible := []*nostr.Event{f.chat(f.peer, "project"), f.profile(f.peer)}
	f.chat(f.peer, "lobby")
	f.profile(f.member)
	f.peer.MustPublish(nostrtest.Content("honey"))
	search := ofKinds(nostr.KindChat, nostr.KindText, nostr.KindMetadata)
	search.Search = "honey"
	f.member.QueryUntil(func(found []*nostr.Event) bool { return len(found) == 5 }, search)
	require.ElementsMatch(f, visible, f.guest.Query(search))
}

func testGuestProfiles(f *guestFixture) {
	own := f.profile(f.guest)
	peers := f.profile(f.peer)
	f.profile(f.member)
	require.ElementsMatch(f, []*nostr.Event{own, peers}, f.guest.Query(ofKinds(nostr.KindMetadata)))

	f.peer.MustPublish(channelEvent(nostr.KindRemoveUser, "project", f.p("guest"))...)
	require.Equal(f, []*nostr.Event{own}, f.guest.Query(ofKinds(nostr.KindMetadata)))
}

// Joining or leaving a channel does not change the community's ACL version, so a cached verdict
// would be wrong here. A leaked status would arrive before the one that each step expects.
func testGuestLiveProfiles(f *guestFixture) {
	live := f.guest.Subscribe(ofKinds(nostr.KindUserStatus))
	f.status(f.member, "before")
	require.Equal(f, f.status(f.peer, "first"), live.Next())

	mustCommand(f.T, f.member, nostr.KindJoinRequest, nostrtest.Channel("project"))
	require.Equal(f, f.status(f.member, "during"), live.Next())

	mustCommand(f.T, f.member, nostr.KindLeaveRequest, nostrtest.Channel("project"))
	f.status(f.member, "after")
	require.Equal(f, f.status(f.guest, "own"), live.Next())
}

func testGuestPresence(f *guestFixture) {
	presence := presenceFilter(user(f.T, "peer"), user(f.T, "member"))
	live := f.guest.Subscribe(presence)
	witness := f.owner.Subscribe(presence)
	require.Equal(f, announce(f.member, "online"), witness.Next())
	require.Equal(f, announce(f.peer, "online"), live.Next())
	require.Equal(f, map[nostr.PubKey]string{f.key("peer"): "online"}, statuses(f.T, f.guest.Query(presence)))

	f.member.Close()
	requireOffline(f.T, witness, user(f.T, "member"))
	f.peer.Close()
	require.Equal(f, map[nostr.PubKey]string{f.key("peer"): "offline"}, statuses(f.T, []*nostr.Event{live.Next()}))
}

func testGuestMemberLists(f *guestFixture) {
	community := ofKinds(nostr.KindRelayMembers, nostr.KindRelayMemberAdded)
	require.NotEmpty(f, f.member.Query(community))
	require.Empty(f, f.guest.Query(community))

	lists := f.guest.Subscribe(ofKinds(nostr.KindChannelMembers, nostr.KindRelayMembers, nostr.KindRelayMemberAdded))
	require.Len(f, lists.Stored, 1)
	require.Equal(f, "project", lists.Stored[0].DTag())

	f.assignRole("newcomer", "member")
	f.member.MustPublish(channelEvent(nostr.KindPutUser, "lobby", f.p("newcomer"))...)
	f.peer.MustPublish(channelEvent(nostr.KindPutUser, "project", f.p("newcomer"))...)
	require.Equal(f, "project", lists.Next().DTag())
	lists.RequireEmpty()
}

func testGuestWrites(f *guestFixture) {
	own := f.chat(f.guest, "project")
	// Neither of these has an h tag.
	reaction := f.guest.MustPublish(nostrtest.Kind(nostr.KindReaction), eTag(f.chat(f.peer, "project")))
	f.guest.MustPublish(nostrtest.Kind(nostr.KindDeletion), eTag(own))
	require.Equal(f, []*nostr.Event{reaction}, f.peer.Query(withIDs(own, reaction)))
}

func testGuestHiddenChannels(f *guestFixture) {
	for _, k := range []nostr.Kind{nostr.KindChat, nostr.KindJoinRequest, nostr.KindLeaveRequest} {
		hidden := f.guest.Publish(f.guest.Sign(channelEvent(k, "lobby")...))
		require.False(f, hidden.OK)
		require.Equal(f, f.guest.Publish(f.guest.Sign(channelEvent(k, "nowhere")...)), hidden, "kind %d", k)
	}
	for _, target := range []*nostr.Event{f.chat(f.member, "lobby"), f.member.MustPublish(nostrtest.Content("note"))} {
		for _, k := range []nostr.Kind{nostr.KindReaction, nostr.KindDeletion} {
			missing := f.guest.Publish(f.guest.Sign(nostrtest.Kind(k), eTag(f.guest.Sign(unique()))))
			require.Equal(f, missing, f.guest.Publish(f.guest.Sign(nostrtest.Kind(k), eTag(target))), "kind %d", k)
		}
	}
}

const notForGuests = "restricted: guests cannot do this"

func testGuestRejections(f *guestFixture) {
	requireRejection(f.T, f.guest, notForGuests, nostrtest.Content("note"))
	requireRejection(f.T, f.guest, notForGuests, nostrtest.Kind(nostr.KindGitIssue))
	requireRejection(f.T, f.guest, notForGuests, channelEvent(nostr.KindCreateChannel, "mine")...)
}

func testGuestCannotInvite(f *guestFixture) {
	requireRejection(f.T, f.guest, notForGuests, channelEvent(nostr.KindPutUser, "project", f.p("member"))...)
	status, _ := postJSON(f.T, f.cluster.Gateway(0), f.host, user(f.T, "guest"), "/api/invites", `{"role":"guest"}`)
	require.Equal(f, http.StatusForbidden, status)
}

func testGuestJoinsWithCode(f *guestFixture) {
	message := f.chat(f.member, "lobby")
	code := nostrtest.Tag("code", "a-long-enough-code")
	mustCommand(f.T, f.member, nostr.KindCreateInvite, nostrtest.Channel("lobby"), code)
	mustCommand(f.T, f.guest, nostr.KindJoinRequest, nostrtest.Channel("lobby"), code)
	require.Equal(f, []*nostr.Event{message}, f.guest.Query(withIDs(message)))
}

func testGuestConversations(f *guestFixture) {
	requireRejection(f.T, f.guest, notForGuests, nostrtest.Kind(nostr.KindOpenConversation), f.p("member"))

	h := openConversation(f.T, f.member, "guest").Channel
	require.Equal(f, h, openConversation(f.T, f.guest, "member").Channel)
	reply := f.chat(f.guest, h)
	require.Equal(f, []*nostr.Event{reply}, f.member.Query(withIDs(reply)))
	requireRejection(f.T, f.guest, notForGuests, channelEvent(nostr.KindAddToConversation, h, f.p("peer"))...)
}

func testGuestGiftWraps(f *guestFixture) {
	inbox := kindAddressedTo(nostr.KindGiftWrap, user(f.T, "guest"))
	live := f.guest.Subscribe(inbox)
	wrap := nostrtest.Event(f.T, "one-time key", nostrtest.Kind(nostr.KindGiftWrap), f.p("guest"), aged(0))
	require.True(f, f.member.Publish(wrap).OK)
	require.Equal(f, wrap, live.Next())
	require.Equal(f, []*nostr.Event{wrap}, f.guest.Query(inbox))
}

func testGuestAgents(f *guestFixture) {
	agent := e2e.ConnectHost(f.T, f.cluster.Gateway(0), f.host, user(f.T, "agent"))
	verdict := agent.Authenticate("ws://"+f.host, attestedBy(f.T, user(f.T, "guest"), user(f.T, "agent"), ""))
	require.Equal(f, e2e.Verdict{Message: "restricted: a guest cannot own agents"}, verdict)
}

func testGuestInvite(f *guestFixture) {
	url := f.cluster.Gateway(0)
	code := createInvite(f.T, url, f.host, user(f.T, "owner"), `{"role":"guest"}`)
	status, response := claimInvite(f.T, url, f.host, user(f.T, "visitor"), code)
	require.Equal(f, http.StatusOK, status)
	require.Equal(f, "guest", response["role"])
	require.Empty(f, f.dial(1, "visitor").Query(ofKinds(nostr.KindChannelMetadata)))

	status, _ = postJSON(f.T, url, f.host, user(f.T, "owner"), "/api/invites", `{"role":"admin"}`)
	require.Equal(f, http.StatusBadRequest, status)
}

func testGuestRoleChange(f *guestFixture) {
	global := f.peer.Subscribe(ofKinds(nostr.KindText, nostr.KindUserStatus))
	lobby := f.peer.Subscribe(nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}, Tags: inChannel("lobby").Tags})
	require.Equal(f, f.chat(f.member, "lobby"), lobby.Next())

	f.assignRole("peer", "guest")
	f.chat(f.member, "lobby")
	require.Equal(f, "restricted: channel access revoked", lobby.NextFrame().Message)
	f.member.MustPublish(nostrtest.Content("hidden"))
	require.Equal(f, f.status(f.guest, "marker"), global.Next())

	f.assignRole("peer", "member")
	require.Equal(f, f.member.MustPublish(nostrtest.Content("visible")), global.Next())
}
