package chat_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestEdit_UpdatesSettingsAndPostsNotices(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	tag, alice := nostrtest.Tag, nostrtest.PubKey("alice").String()
	h.mustReject("not a member", "eve", nostr.KindEditMetadata, tag("topic", "x"))
	h.mustReject("actor not authorized", "bob", nostr.KindEditMetadata, tag("topic", "x"), tag("name", "x"))
	row := h.mustSend("bob", nostr.KindEditMetadata, tag("topic", "bees"), tag("purpose", "honey"))
	bob := nostrtest.PubKey("bob").String()
	require.ElementsMatch(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "topic_changed", "actor": bob, "topic": "bees"}, ""},
		{nostr.KindSystemMessage, map[string]any{"type": "purpose_changed", "actor": bob, "purpose": "honey"}, ""},
	}, emitted(t, row, nostr.KindSystemMessage))
	before := h.channelVersion()
	row = h.mustSend("alice", nostr.KindEditMetadata, tag("visibility", "private"), tag("ttl", "60"),
		tag("about", "new description"))
	require.ElementsMatch(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "visibility_changed", "actor": alice, "visibility": "private"}, ""},
		{nostr.KindSystemMessage, map[string]any{"type": "ttl_changed", "actor": alice, "ttl_seconds": 60.0}, ""},
	}, emitted(t, row, nostr.KindSystemMessage))
	require.Equal(t, before+1, h.channelVersion())
	meta := stateEvent(h.Fixture, "hall", nostr.KindChannelMetadata).Tags
	for name, want := range map[string]string{
		"name": "Hall", "about": "new description", "topic": "bees", "purpose": "honey", "ttl": "60",
	} {
		got, _ := meta.First(name)
		require.Equal(t, want, got)
	}
	requireSnapshots(h.Fixture, "hall")

	row = h.mustSend("alice", nostr.KindEditMetadata, tag("archived", "true"), tag("ttl", ""))
	require.Len(t, emitted(t, row, nostr.KindSystemMessage), 2)
	requireSnapshots(h.Fixture, "hall")
	h.mustReject("channel is archived", "alice", nostr.KindEditMetadata, tag("name", "x"))
	require.Equal(t, "channel is archived",
		h.Submit(h.ValidatedEvent("bob", nostrtest.Kind(9), nostrtest.Channel("hall"))).Message)
	row = h.mustSend("alice", nostr.KindEditMetadata, tag("archived", "false"))
	require.Equal(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "channel_unarchived", "actor": alice}, ""},
	}, emitted(t, row, nostr.KindSystemMessage))
	added := emitted(t, row, nostr.KindMemberAdded)
	require.Len(t, added, 2, "every member must be notified")
	h.MustAccept(h.ValidatedEvent("bob", nostrtest.Kind(9), nostrtest.Channel("hall")))
}

func TestDelete_RemovesChannelAndSweepsEvents(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "admin"))
	chat := h.ValidatedEvent("bob", nostrtest.Kind(9), nostrtest.Channel("hall"))
	h.MustAccept(chat)
	_, err := h.Admin.Exec(t.Context(), `
INSERT INTO ingest.read_positions (community_id, channel_id, pubkey, root_id, arrived_at, seq)
SELECT community_id, id + other, sha256(int4send(reader)), '', 0, 0
FROM ingest.channels, generate_series(0, 1) AS other, generate_series(1, 4) AS reader`)
	require.NoError(t, err)
	h.mustReject("only owner can delete group", "bob", nostr.KindDeleteChannel)
	row := h.mustSend("alice", nostr.KindDeleteChannel)
	h.EmptyTrash()
	require.Len(t, emitted(t, row, nostr.KindMemberRemoved), 2)
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.channels`))
	require.Zero(t, h.Count(`
SELECT count(*) FROM ingest.events e
WHERE e.channel_id IS NULL AND kind NOT IN (44100, 44101)`), "channel events must not become global")
	h.mustReject("not a channel member", "alice", nostr.KindEditMetadata, nostrtest.Tag("name", "x"))

	// A new channel with the same ID inherits nothing.
	h.mustSend("bob", nostr.KindCreateChannel, nostrtest.Tag("name", "Second"))
	require.Equal(t, rolesByKey("bob", "owner"), h.members())
	requireSnapshots(h.Fixture, "hall")

	sweep := func(before time.Time) int {
		n, err := h.Channels.SweepDeleted(t.Context(), clock.Assume(before), 3)
		require.NoError(t, err)
		return n
	}
	for sweep(time.Now().Add(time.Minute)) > 0 {
	}
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.deleted_channels`))
	require.Equal(t, 4, h.Count(`SELECT count(*) FROM ingest.read_positions`), "another channel keeps its positions")
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.events WHERE id = $1`, chat.Event.ID[:]))
	require.Zero(t, h.Count(`
SELECT count(*) FROM ingest.events e
WHERE channel_id IS NOT NULL AND NOT EXISTS (SELECT FROM ingest.channels c WHERE c.id = e.channel_id)`))
	requireSnapshots(h.Fixture, "hall")
}

func TestPreviousRequired_RejectsUnknownReferences(t *testing.T) {
	h := newChannelFixture(t)
	message := func(author string, refs ...string) policy.Verdict {
		h.serial++
		opts := []nostrtest.Option{
			nostrtest.Kind(9), nostrtest.Channel("hall"), nostrtest.Tag("request", strconv.Itoa(h.serial)),
		}
		if refs != nil {
			opts = append(opts, nostrtest.Tag(append([]string{"previous"}, refs...)...))
		}
		return h.Submit(h.ValidatedEvent(author, opts...))
	}
	require.True(t, message("bob").Accepted())
	require.True(t, message("bob", "00000000").Accepted(), "references are not checked yet")
	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("previous_required", "true"))
	meta := stateEvent(h.Fixture, "hall", nostr.KindChannelMetadata)
	require.Equal(t, 1, meta.Tags.Count("previous_required"))
	outside := h.ValidatedEvent("bob", nostrtest.Content("outside"))
	h.MustAccept(outside)
	const want = "previous tag is required and must reference only events in this channel"
	first, members := meta.ID.String()[:8], stateEvent(h.Fixture, "hall", nostr.KindChannelMembers).ID.String()[:8]
	require.True(t, message("bob", first).Accepted())
	require.True(t, message("bob", first, members).Accepted())
	for _, refs := range [][]string{
		nil, {}, {"00000000"}, {first, "00000000"}, {first[:7]}, {"xxxxxxxx"}, {outside.Event.ID.String()[:8]},
	} {
		require.Equal(t, want, message("bob", refs...).Message, refs)
	}
	h.Exec(`UPDATE ingest.events SET expires_at = 1000 WHERE community_id = $1 AND id = $2`, meta.ID[:])
	require.Equal(t, want, message("bob", first).Message, "the event has expired")
	h.mustSend("bob", nostr.KindJoinRequest) // commands need no previous tag
}

func TestArchiveIdle_ArchivesAfterTTL(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("ttl", "600"))
	sweep := func(after time.Duration) {
		_, err := h.Channels.ArchiveIdle(t.Context(), clock.Assume(time.Now().Add(after)), 10)
		require.NoError(t, err)
	}
	archived := func() int { return h.Count(`SELECT count(*) FROM ingest.channels WHERE archived_at IS NOT NULL`) }
	sweep(5 * time.Minute)
	require.Zero(t, archived())
	h.MustAccept(h.ValidatedEvent("bob", nostrtest.Kind(9), nostrtest.Channel("hall"),
		nostrtest.CreatedAt(time.Now().Add(8*time.Minute).Unix())))
	sweep(11 * time.Minute)
	require.Zero(t, archived(), "activity extends the deadline")
	before := h.channelVersion()
	sweep(19 * time.Minute)
	sweep(19 * time.Minute)
	require.Equal(t, 1, archived())
	require.Equal(t, before+1, h.channelVersion())
	require.Equal(t, 1, h.Count(`
SELECT count(*) FROM ingest.events WHERE kind = 40099 AND body LIKE '%channel_auto_archived%'::bytea`))
	requireSnapshots(h.Fixture, "hall")
	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("archived", "false"))
	sweep(9 * time.Minute)
	require.Zero(t, archived(), "unarchiving restarts the full TTL")
}

func TestAuthorize_HiddenLooksLikeMissing(t *testing.T) {
	missing, hidden := &channel.Channel{}, &channel.Channel{
		Exists: true, Spec: channel.Spec{Private: true, Type: channel.Stream}, Archived: true,
		Owners: 1, Members: 1, TargetRole: channel.RoleOwner,
	}
	alice := nostrtest.PubKey("alice")
	name := "name"
	for operation, authorize := range map[string]func(*channel.Channel) policy.Verdict{
		"edit":   (&channel.Edit{Name: &name}).Authorize,
		"delete": (&channel.Delete{}).Authorize,
		"put":    func(g *channel.Channel) policy.Verdict { return (&channel.PutUser{}).Authorize(g) },
		"remove": func(g *channel.Channel) policy.Verdict { return (&channel.RemoveUser{}).Authorize(g, false) },
		"leave":  (&channel.Leave{}).Authorize,
		"join":   func(g *channel.Channel) policy.Verdict { return (&channel.Join{Code: "x"}).Authorize(g, false) },
		"delete an event": func(g *channel.Channel) policy.Verdict {
			return (&channel.DeleteEvent{}).Authorize(g, alice, &channel.TargetEvent{Author: alice, Kind: 9})
		},
	} {
		v := authorize(hidden)
		require.False(t, v.Accepted(), operation)
		require.Equal(t, authorize(missing), v, operation)
	}
}

// No command gives a participant a role, so these checks are the second line of defense.
func TestAuthorize_NoRoleChangesWhoReadsADM(t *testing.T) {
	for operation, authorize := range map[string]func(*channel.Channel) policy.Verdict{
		"open":   (&channel.Edit{Private: new(false)}).Authorize,
		"invite": func(ch *channel.Channel) policy.Verdict { return (&channel.CreateInvite{}).Authorize(ch, 0) },
		"remove": func(ch *channel.Channel) policy.Verdict { return (&channel.RemoveUser{}).Authorize(ch, false) },
		"join": func(ch *channel.Channel) policy.Verdict {
			ch.ActorRole = ""
			return (&channel.Join{}).Authorize(ch, true)
		},
	} {
		ch := &channel.Channel{
			Exists: true, Spec: channel.Spec{Private: true, Type: channel.Stream},
			ActorRole: channel.RoleOwner, TargetRole: channel.RoleMember,
		}
		require.Zero(t, authorize(ch), operation)
		ch.Type = channel.Direct
		require.Contains(t, authorize(ch).Message, "DM", operation)
	}
}
