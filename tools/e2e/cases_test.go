package e2e_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// testCase is a test that runs against every topology.
type testCase struct {
	name string
	run  func(t *testing.T, c *e2e.Cluster)
}

// cases share one cluster per topology, so each must use its own keys, channels and hosts. Names
// may contain only letters, digits, spaces, hyphens and underscores, because channelID derives from
// them.
var cases = []testCase{
	{"publish and duplicate", testPublish},
	{"audit log", testAuditLog},
	{"invalid events are rejected", testInvalidEvents},
	{"history and live events have no gap or overlap", testHistoryMeetsLive},
	{"query order and filters", testQueryFilters},
	{"filters of newer Buzz clients", testBuzzFilters},
	{"requests of later Buzz clients", testLaterBuzzRequests},
	{"direct messages of Buzz", testBuzzDirectMessages},
	{"new chat of Buzz", testBuzzNewChat},
	{"system channels are read on request", testSystemChannelsAreReadOnRequest},
	{"system channels are delivered on request", testSystemChannelsAreDeliveredOnRequest},
	{"search finds canvases and diffs", testSearchFindsCanvasesAndDiffs},
	{"the newest version of a replaceable event wins", testReplaceable},
	{"the newest version of an addressable event wins", testAddressable},
	{"only the author can delete an event", testDeletion},
	{"a user is present until the last connection ends", testPresence},
	{"latest status wins across connections", testLatestStatus},
	{"an unchanged status is not delivered", testUnchangedStatus},
	{"bulk presence query", testBulkPresence},
	{"presence is isolated per community", testPresencePerCommunity},
	{"typing indicators respect channel access", testTyping},
	{"count", testCount},
	{"channel and global topics do not mix", testTopics},
	{"a private channel is invisible to others", testPrivateChannel},
	{"losing channel access closes subscriptions", testChannelAccessRevoked},
	{"an invite code opens a private channel", testInvitesOpenChannels},
	{"large member lists are batched", testLargeMemberLists},
	{"relay assigns missing channel IDs", testChannelsGetIDs},
	{"dm_discovery_events_emitted", testConversationDiscovery},
	{"nipdv_hide_then_reopen_updates_snapshot", testHideAndReopen},
	{"nipdv_snapshot_is_private_to_owner", testSnapshotIsPrivate},
	{"nipdv_two_viewers_independent_snapshots", testTwoSnapshots},
	{"nipdv_ws_req_rejects_third_party", testSnapshotRefusesOthers},
	{"nipdv_ids_query_rejects_third_party", testSnapshotByID},
	{"nipdv_explicit_kind_query_forbidden", testSnapshotByKindAndID},
	{"nipdv_search_rejects_third_party", testSnapshotBySearch},
	{"dm_does_not_cross_deliver", testConversationsStayInTheirCommunity},
	{"concurrent opens create one conversation", testConversationsAreOpenedOnce},
	{"huddle events stay in their conversation", testHuddles},
	{"huddle audio reaches only its participants", testHuddleAudio},
	{"events are isolated per community", testEventsPerCommunity},
	{"community isolation", testIsolation},
	{"operator API", testOperatorAPI},
	{"community archival", testArchiveCommunity},
	{"community deletion", testDeleteCommunity},
	{"removed member receives no events", testRevocation},
	{"restricted kinds", testRestrictedKinds},
	{"read access matrix", testAccessMatrix},
	{"due reminders are redelivered to their author", testReminders},
	{"invite lifecycle", testInvitation},
	{"a phone joins by invite", testPhoneJoinsByInvite},
	{"the Invite tab of Buzz", testBuzzInviteTab},
	{"pins of Buzz", testBuzzPins},
	{"invites over WebSocket", testInviteRequests},
	{"EOSE says whether more visible events match", testEOSEHints},
	{"only the author can publish a protected event", testProtectedEvents},
	{"ban disconnects on every gateway", testBans},
	{"member removal disconnects on every gateway", testRemovals},
	{"host removal disconnects on every gateway", testHostRemoval},
	{"agent access follows its owner", testAgentAccessFollowsOwner},
	{"attestation expiry", testAttestationExpiry},
	{"attestation over HTTP", testAgentsOverHTTP},
	{"observer frames", testObserverFrames},
	{"turn metrics", testTurnMetrics},
	{"owners manage their agents", testOwnerManagesAgent},
	{"agent quota", testAgentQuota},
	{"timeout blocks writes until it ends", testTimeouts},
	{"reports and the moderation log", testReports},
	{"NIP-86 management API", testManagement},
	{"proof of work", testProofOfWork},
	{"nip50_search_returns_results_and_eose", testTextSearch},
	{"nip50_search_mixed_filters_rejected", testMixedSearch},
	{"nip50_search_empty_results", testEmptySearch},
	{"count includes HyperLogLog registers", testCountHLL},
	{"NIP-98 tokens are single use", testSignedRequests},
	{"HTTP and WebSocket rejections match", testRejectionParity},
	{"publish over HTTP", testPublishOverHTTP},
	{"join over HTTP", testJoinOverHTTP},
	{"HTTP pagination", testPagination},
	{"feed_mentions_do_not_cross", testFeeds},
	{"NIP-05 names", testNIP05Names},
	{"channel_window_rows_overlays_and_exact_multiple_exhaustion", testWindows},
	{"channel_window_rejects_half_cursor_and_client_overlay_kinds", testBadWindows},
	{"thread windows", testThreadWindows},
	{"reactions and deletions inherit their channel", testChannelInheritedFromTarget},
	{"hidden targets look missing", testHiddenTargets},
	{"reply_ingest_pushes_live_thread_summary", testThreadSummaries},
	{"nip10_thread_reply_creates_metadata", testThreadReplies},
	{"nip10_unknown_parent_rejected", testUnknownParent},
	{"nip10_root_mismatch_rejected", testWrongRoot},
	{"nip10_thread_reply_not_in_top_level", testTopLevel},
	{"forum posts and votes", testForum},
	{"read state syncs between devices", testReadPositions},
	{"application data is private", testAppDataIsPrivate},
	{"guests", testGuests},
	{"foreign origins", testForeignOrigins},
}

// user returns a nostrtest key name that is unique to the running test.
func user(t *testing.T, name string) string {
	t.Helper()
	return t.Name() + "/" + name
}

// byAuthor returns a filter for events from the named keys.
func byAuthor(names ...string) nostr.Filter {
	var f nostr.Filter
	for _, name := range names {
		f.Authors = append(f.Authors, nostrtest.PubKey(name))
	}
	return f
}

// inChannel returns a filter for a channel's events.
func inChannel(channel string) nostr.Filter {
	return nostr.Filter{Tags: []nostr.TagCondition{{Name: 'h', Values: []string{channel}}}}
}

// channelID returns a channel ID that is unique to the running test.
func channelID(t *testing.T) string {
	t.Helper()
	return strings.NewReplacer("/", "-", "_", "-").Replace(t.Name()[max(0, len(t.Name())-50):])
}

func ids(events []*nostr.Event) []string {
	list := make([]string, len(events))
	for i, event := range events {
		list[i] = event.ID.String()
	}
	return list
}

func testPublish(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	event := alice.MustPublish(nostrtest.Content("hello"))
	again := alice.Publish(event)
	require.True(t, again.OK)
	require.Regexp(t, "^duplicate: ", again.Message)

	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	got := bob.Query(byAuthor(user(t, "alice")))
	require.Equal(t, []*nostr.Event{event}, got)
}

func testInvalidEvents(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))

	forged := alice.Sign(nostrtest.Content("signed"))
	forged.Sig[0] ^= 1
	require.Regexp(t, "^invalid: ", alice.Publish(forged).Message)

	changed := alice.Sign(nostrtest.Content("signed"))
	changed.Content = "not signed"
	require.Regexp(t, "^invalid: ", alice.Publish(changed).Message)

	old := nostrtest.Event(t, user(t, "alice"), nostrtest.CreatedAt(time.Now().Add(-time.Hour).Unix()))
	require.Regexp(t, "^invalid: ", alice.Publish(old).Message)

	require.Regexp(t, "^restricted: ",
		alice.Publish(alice.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("no-such-channel"))).Message)
	require.Empty(t, alice.Query(byAuthor(user(t, "alice"), user(t, "bob"))))
}

func testHistoryMeetsLive(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const before, after = 20, 60
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	var want []string
	for i := range before {
		want = append(want, alice.MustPublish(nostrtest.Content(strconv.Itoa(i))).ID.String())
	}
	published := make(chan []string)
	go func() {
		var list []string
		for i := range after {
			event := alice.Sign(nostrtest.Content(strconv.Itoa(before + i)))
			if verdict, err := alice.TryPublish(event); err == nil && verdict.OK {
				list = append(list, event.ID.String())
			}
		}
		published <- list
	}()
	// Subscribe while events are being published, so that each subscription splits them between
	// history and live delivery.
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	var subs []*e2e.Sub
	for range 5 {
		subs = append(subs, bob.Subscribe(byAuthor(user(t, "alice"))))
	}
	want = append(want, <-published...)
	require.Len(t, want, before+after)
	for _, s := range subs {
		got := ids(s.Stored)
		for len(got) < len(want) {
			got = append(got, s.Next().ID.String())
		}
		require.ElementsMatch(t, want, got)
	}
	last := alice.MustPublish(nostrtest.Content("last"))
	for _, s := range subs {
		require.Equal(t, last.ID, s.Next().ID, "an event was repeated")
	}
}

func testQueryFilters(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	now := time.Now().Unix()
	var events []*nostr.Event
	for i := range 6 {
		events = append(events, alice.MustPublish(nostrtest.CreatedAt(now-10+int64(i)),
			nostrtest.Tag("t", fmt.Sprint("tag", i%2)),
			nostrtest.Tag("t", user(t, "both"))))
	}
	idsAt := func(indexes ...int) (list []string) {
		for _, i := range indexes {
			list = append(list, events[i].ID.String())
		}
		return list
	}
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	author := byAuthor(user(t, "alice"))
	require.Equal(t, idsAt(5, 4, 3, 2, 1, 0), ids(bob.Query(author)))

	limited := author
	limited.Limit = new(2)
	require.Equal(t, idsAt(5, 4), ids(bob.Query(limited)))

	since, until := now-8, now-6
	window := author
	window.Since, window.Until = &since, &until
	require.Equal(t, idsAt(4, 3, 2), ids(bob.Query(window)))

	tagged := author
	tagged.Tags = []nostr.TagCondition{{Name: 't', Values: []string{"tag1"}}}
	require.Equal(t, idsAt(5, 3, 1), ids(bob.Query(tagged)))

	byID := nostr.Filter{IDs: []nostr.ID{events[2].ID}}
	require.Equal(t, idsAt(5, 3, 2, 1), ids(bob.Query(byID, tagged)))

	none := author
	none.Limit = new(0)
	s := bob.Subscribe(none)
	require.Empty(t, s.Stored)
	require.Equal(t, alice.MustPublish(nostrtest.Content("live")).ID, s.Next().ID)
	require.Empty(t, bob.Query(nostr.Filter{MatchesNothing: true}))
}

func testReplaceable(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	now := time.Now().Unix()
	profile := func(name string, at int64) *nostr.Event {
		return alice.Sign(nostrtest.Kind(nostr.KindMetadata), nostrtest.CreatedAt(at),
			nostrtest.Content(`{"name":"`+name+`"}`))
	}
	first, second, stale := profile("first", now-5), profile("second", now-3), profile("stale", now-4)
	require.True(t, alice.Publish(first).OK)
	require.True(t, alice.Publish(second).OK)
	verdict := alice.Publish(stale)
	require.True(t, verdict.OK)
	require.Regexp(t, "^duplicate: ", verdict.Message)
	require.Equal(t, []*nostr.Event{second}, alice.Query(byAuthor(user(t, "alice"))))
}

func testAddressable(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	now := time.Now().Unix()
	article := func(d, content string, at int64) *nostr.Event {
		return alice.Sign(nostrtest.Kind(nostr.KindArticle), nostrtest.CreatedAt(at), nostrtest.Tag("d", d),
			nostrtest.Content(content))
	}
	one, two, newer := article("one", "a", now-5), article("two", "b", now-4), article("one", "c", now-3)
	for _, event := range []*nostr.Event{one, two, newer} {
		require.True(t, alice.Publish(event).OK)
	}
	require.Equal(t, []string{newer.ID.String(), two.ID.String()}, ids(alice.Query(byAuthor(user(t, "alice")))))
}

func testDeletion(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	mallory := e2e.Dial(t, c.Gateway(1), user(t, "mallory"))
	kept, deleted := alice.MustPublish(nostrtest.Content("kept")), alice.MustPublish(nostrtest.Content("gone"))
	mallory.Publish(mallory.Sign(nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("e", kept.ID.String())))
	alice.MustPublish(nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("e", deleted.ID.String()))

	texts := byAuthor(user(t, "alice"))
	texts.Kinds = []nostr.Kind{nostr.KindText}
	require.Equal(t, []string{kept.ID.String()}, ids(mallory.Query(texts)))
	alice.Publish(deleted)
	require.Equal(t, []string{kept.ID.String()}, ids(mallory.Query(texts)), "a deleted event was stored again")
}

func testCount(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	for i := range 3 {
		alice.MustPublish(nostrtest.Content(strconv.Itoa(i)))
	}
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	require.EqualValues(t, 3, bob.Count(byAuthor(user(t, "alice"))))
	require.Zero(t, bob.Count(byAuthor(user(t, "bob"))))
}

func testTopics(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	h := channelID(t)
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h))
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	chat := inChannel(h)
	chat.Kinds = []nostr.Kind{nostr.KindChat}
	texts := byAuthor(user(t, "alice"))
	texts.Kinds = []nostr.Kind{nostr.KindText, nostr.KindChat}
	channel, global := bob.Subscribe(chat), bob.Subscribe(texts)

	message := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content("in the channel"))
	note := alice.MustPublish(nostrtest.Content("global"))
	require.Equal(t, message, channel.Next())
	require.Equal(t, note, global.Next())
	// A second event on each topic proves that nothing crossed over.
	message = alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content("again"))
	note = alice.MustPublish(nostrtest.Content("again"))
	require.Equal(t, message, channel.Next())
	require.Equal(t, note, global.Next())
	require.Len(t, bob.Query(texts), 4, "a stored read without #h includes channel events")
	require.Regexp(t, "^invalid: ", bob.RequireRejected(inChannel("not a channel id")))
}

func testPrivateChannel(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	mallory := e2e.Dial(t, c.Gateway(1), user(t, "mallory"))
	h := channelID(t)
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h), nostrtest.Tag("private"))

	member, outsider := alice.Subscribe(inChannel(h)), mallory.Subscribe(inChannel(h))
	outsiderAll := mallory.Subscribe(byAuthor(user(t, "alice"), user(t, "mallory")))
	secret := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content("secret"))
	require.Equal(t, secret, member.Next())

	require.Empty(t, mallory.Query(inChannel(h)))
	require.Empty(t, mallory.Query(nostr.Filter{IDs: []nostr.ID{secret.ID}}))
	require.Empty(t, mallory.Query(byAuthor(user(t, "alice"))))
	require.Zero(t, mallory.Count(inChannel(h)))
	hidden := mallory.Publish(mallory.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h)))
	missing := mallory.Publish(mallory.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("no-such-channel")))
	require.Equal(t, missing, hidden, "a hidden channel must look like one that does not exist")
	require.False(t, hidden.OK)

	// Any leaked event would arrive before this marker.
	marker := mallory.MustPublish(nostrtest.Content("marker"))
	require.Equal(t, marker.ID, outsiderAll.Next().ID)
	require.Equal(t, alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h)).ID, member.Next().ID)
	outsider.RequireEmpty()
}

func testEventsPerCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	// The second community is closed; alice is its owner.
	other := c.CreateCommunity(t, "other.example", user(t, "alice"))
	alice := e2e.DialHost(t, c.Gateway(0), other, user(t, "alice"))
	event := alice.MustPublish(nostrtest.Content("in the other community"))
	require.Len(t, alice.Query(byAuthor(user(t, "alice"))), 1)

	here := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	s := here.Subscribe(byAuthor(user(t, "alice")))
	require.Empty(t, s.Stored)
	require.Empty(t, here.Query(nostr.Filter{IDs: []nostr.ID{event.ID}}))
	alice.MustPublish(nostrtest.Content("again"))
	require.Equal(t, here.MustPublish(nostrtest.Content("here")).ID, s.Next().ID)

	mallory := e2e.ConnectHost(t, c.Gateway(1), other, user(t, "mallory"))
	if mallory.Authenticate("ws://" + other).OK {
		require.Regexp(t, "^restricted: ", mallory.Publish(mallory.Sign()).Message)
		require.Regexp(t, "^restricted: ", mallory.RequireRejected(byAuthor(user(t, "alice"))))
	}
}

func testRevocation(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "revocation.example", user(t, "alice"))
	c.PutMember(t, host, user(t, "bob"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	own := alice.Subscribe(byAuthor(user(t, "alice")))
	bob := e2e.DialHost(t, c.Gateway(1), host, user(t, "bob"))
	s := bob.Subscribe(byAuthor(user(t, "alice")))
	before := alice.MustPublish(nostrtest.Content("before"))
	require.Equal(t, before, s.Next())
	require.Equal(t, before, own.Next())

	c.RemoveMember(t, host, user(t, "bob"))
	for i := range 5 {
		require.Equal(t, alice.MustPublish(nostrtest.Content(fmt.Sprint("after ", i))), own.Next())
	}
	// Bob may already be disconnected. If not, his writes must fail and his reads must be empty.
	if verdict, err := bob.TryPublish(bob.Sign()); err == nil {
		require.Regexp(t, "^restricted: ", verdict.Message)
	}
	if stored, err := bob.TryQuery(byAuthor(user(t, "alice"))); err == nil {
		require.Empty(t, stored)
	}
	for frame := range s.Drain() {
		require.NotEqual(t, wire.LabelEvent, frame.Label, "received an event after removal")
	}
}
