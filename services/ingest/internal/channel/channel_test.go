package channel_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestEdit_UpdatesSettingsAndPostsNotices(t *testing.T) {
	h := newHall(t)
	h.must("alice", nostr.KindPutUser, storetest.P("bob"))
	tag, alice := nostrtest.Tag, nostrtest.PubKey("alice").String()
	h.refuse("not a member", "eve", nostr.KindEditMetadata, tag("topic", "x"))
	h.refuse("actor not authorized", "bob", nostr.KindEditMetadata, tag("topic", "x"), tag("name", "x"))
	row := h.must("bob", nostr.KindEditMetadata, tag("topic", "bees"), tag("purpose", "honey"))
	bob := nostrtest.PubKey("bob").String()
	require.ElementsMatch(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "topic_changed", "actor": bob, "topic": "bees"}, ""},
		{nostr.KindSystemMessage, map[string]any{"type": "purpose_changed", "actor": bob, "purpose": "honey"}, ""},
	}, emitted(t, row, nostr.KindSystemMessage))
	before := h.channelVersion()
	row = h.must("alice", nostr.KindEditMetadata, tag("visibility", "private"), tag("ttl", "60"),
		tag("about", "all of it"))
	require.ElementsMatch(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "visibility_changed", "actor": alice, "visibility": "private"}, ""},
		{nostr.KindSystemMessage, map[string]any{"type": "ttl_changed", "actor": alice, "ttl_seconds": 60.0}, ""},
	}, emitted(t, row, nostr.KindSystemMessage))
	require.Equal(t, before+1, h.channelVersion())
	meta := stateEvent(h.Fixture, "hall", nostr.KindGroupMetadata).Tags
	for name, want := range map[string]string{
		"name": "Hall", "about": "all of it", "topic": "bees", "purpose": "honey", "ttl": "60",
	} {
		got, _ := meta.First(name)
		require.Equal(t, want, got)
	}
	requireSnapshots(h.Fixture, "hall")

	row = h.must("alice", nostr.KindEditMetadata, tag("archived", "true"), tag("ttl", ""))
	require.Len(t, emitted(t, row, nostr.KindSystemMessage), 2)
	requireSnapshots(h.Fixture, "hall")
	h.refuse("channel is archived", "alice", nostr.KindEditMetadata, tag("name", "x"))
	h.refuse("channel is archived", "bob", nostr.KindLeaveRequest)
	h.refuse("channel is archived", "alice", nostr.KindDeleteGroup)
	require.Equal(t, "channel is archived",
		h.Submit(h.Candidate("bob", nostrtest.Kind(9), nostrtest.Channel("hall"))).Message)
	row = h.must("alice", nostr.KindEditMetadata, tag("archived", "false"))
	require.Equal(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "channel_unarchived", "actor": alice}, ""},
	}, emitted(t, row, nostr.KindSystemMessage))
	added := emitted(t, row, nostr.KindMemberAdded)
	require.Len(t, added, 2, "everybody subscribes again")
	h.MustAccept(h.Candidate("bob", nostrtest.Kind(9), nostrtest.Channel("hall")))
}

func TestDelete_RemovesChannelAndSweepsEvents(t *testing.T) {
	h := newHall(t)
	h.must("alice", nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "admin"))
	chat := h.Candidate("bob", nostrtest.Kind(9), nostrtest.Channel("hall"))
	h.MustAccept(chat)
	h.refuse("only owner can delete group", "bob", nostr.KindDeleteGroup)
	row := h.must("alice", nostr.KindDeleteGroup)
	require.Len(t, emitted(t, row, nostr.KindMemberRemoved), 2)
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.channels`))
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.events e WHERE e.channel_id IS NULL AND kind NOT IN (44100, 44101)`), "nothing became global")
	h.refuse("not a channel member", "alice", nostr.KindEditMetadata, nostrtest.Tag("name", "x"))

	// Another channel of the same id has nothing of the first one.
	h.must("bob", nostr.KindCreateGroup, nostrtest.Tag("name", "Second"))
	require.Equal(t, rolesByKey("bob", "owner"), h.members())
	requireSnapshots(h.Fixture, "hall")

	sweep := func(before time.Time) int {
		n, err := h.Channels.SweepDeleted(t.Context(), before, 3)
		require.NoError(t, err)
		return n
	}
	require.Zero(t, sweep(time.Now().Add(-time.Hour)), "what was sent once is still known")
	for sweep(time.Now().Add(time.Minute)) > 0 {
	}
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.deleted_channels`))
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.events WHERE id = $1`, chat.Event.ID[:]))
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.events e WHERE channel_id IS NOT NULL AND NOT EXISTS (SELECT FROM ingest.channels c WHERE c.id = e.channel_id)`))
	requireSnapshots(h.Fixture, "hall")
}

// What was written for another place is kept out of a channel that asks for it (NIP-29).
func TestPreviousRequired_RejectsUnknownReferences(t *testing.T) {
	h := newHall(t)
	message := func(who string, refs ...string) policy.Verdict {
		h.serial++
		opts := []nostrtest.Option{
			nostrtest.Kind(9), nostrtest.Channel("hall"), nostrtest.Tag("serial", strconv.Itoa(h.serial)),
		}
		if refs != nil {
			opts = append(opts, nostrtest.Tag(append([]string{"previous"}, refs...)...))
		}
		return h.Submit(h.Candidate(who, opts...))
	}
	require.True(t, message("bob").Accepted())
	require.True(t, message("bob", "00000000").Accepted(), "nobody asks for references yet")
	h.must("alice", nostr.KindEditMetadata, nostrtest.Tag("previous_required", "true"))
	meta := stateEvent(h.Fixture, "hall", nostr.KindGroupMetadata)
	require.Equal(t, 1, meta.Tags.Count("previous_required"))
	outside := h.Candidate("bob", nostrtest.Content("outside"))
	h.MustAccept(outside)
	const want = "messages here must refer to earlier events of the channel, and to no others (previous tag)"
	first, members := meta.ID.String()[:8], stateEvent(h.Fixture, "hall", nostr.KindGroupMembers).ID.String()[:8]
	require.True(t, message("bob", first).Accepted())
	require.True(t, message("bob", first, members).Accepted())
	for _, refs := range [][]string{
		nil, {}, {"00000000"}, {first, "00000000"}, {first[:7]}, {"xxxxxxxx"}, {outside.Event.ID.String()[:8]},
	} {
		require.Equal(t, want, message("bob", refs...).Message, refs)
	}
	h.must("bob", nostr.KindJoinRequest) // no message
}

func TestArchiveIdle_ArchivesAfterTTL(t *testing.T) {
	h := newHall(t, nostrtest.Tag("ttl", "600"))
	sweep := func(after time.Duration) {
		_, err := h.Channels.ArchiveIdle(t.Context(), time.Now().Add(after), 10)
		require.NoError(t, err)
	}
	archived := func() int { return h.Count(`SELECT count(*) FROM ingest.channels WHERE archived_at IS NOT NULL`) }
	sweep(5 * time.Minute)
	require.Zero(t, archived())
	h.MustAccept(h.Candidate("bob", nostrtest.Kind(9), nostrtest.Channel("hall"),
		nostrtest.CreatedAt(time.Now().Add(8*time.Minute).Unix())))
	sweep(11 * time.Minute)
	require.Zero(t, archived(), "somebody wrote meanwhile")
	before := h.channelVersion()
	sweep(19 * time.Minute)
	sweep(19 * time.Minute)
	require.Equal(t, 1, archived())
	require.Equal(t, before+1, h.channelVersion())
	require.Equal(t, 1, h.Count(`SELECT count(*) FROM ingest.events WHERE kind = 40099 AND raw LIKE '%channel_auto_archived%'::bytea`))
	requireSnapshots(h.Fixture, "hall")
	h.must("alice", nostr.KindEditMetadata, nostrtest.Tag("archived", "false"))
	sweep(9 * time.Minute)
	require.Zero(t, archived(), "it lives as long as at first")
}

// To who may not see a channel, it does not exist, whatever is asked of it.
func TestAuthorize_HiddenLooksLikeMissing(t *testing.T) {
	missing, hidden := &channel.Channel{}, &channel.Channel{
		Exists: true, Spec: channel.Spec{Private: true, Type: channel.Stream}, Archived: true,
		Owners: 1, Members: 1, TargetRole: channel.RoleOwner,
	}
	alice := nostrtest.PubKey("alice")
	name := "name"
	for what, judge := range map[string]func(*channel.Channel) policy.Verdict{
		"edit":       (&channel.Edit{Name: &name}).Authorize,
		"delete":     (&channel.Delete{}).Authorize,
		"put":        func(g *channel.Channel) policy.Verdict { return (&channel.PutUser{}).Authorize(g, false) },
		"add itself": func(g *channel.Channel) policy.Verdict { return (&channel.PutUser{}).Authorize(g, true) },
		"remove":     func(g *channel.Channel) policy.Verdict { return (&channel.RemoveUser{}).Authorize(g, false) },
		"leave":      (&channel.Leave{}).Authorize,
		"join":       func(g *channel.Channel) policy.Verdict { return (&channel.Join{Code: "x"}).Authorize(g, false) },
		"delete an event": func(g *channel.Channel) policy.Verdict {
			return (&channel.DeleteEvent{}).Authorize(g, alice, &channel.TargetEvent{Author: alice, Kind: 9})
		},
	} {
		v := judge(hidden)
		require.False(t, v.Accepted(), what)
		require.Equal(t, judge(missing), v, what)
	}
}
