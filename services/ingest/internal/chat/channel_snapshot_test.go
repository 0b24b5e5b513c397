package chat_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestSignSnapshots_CatchesUpAfterKeyIsConfigured(t *testing.T) {
	h := &channelFixture{Fixture: storetest.New(t)}
	h.mustSend("alice", nostr.KindCreateChannel)
	h.mustSend("bob", nostr.KindJoinRequest)
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.events WHERE kind NOT IN (9007, 9021)`))
	n, err := h.Channels.SignSnapshots(t.Context(), 10)
	require.NoError(t, err)
	require.Zero(t, n)
	h.WithKey()
	for want := range 2 {
		n, err = h.Channels.SignSnapshots(t.Context(), 10)
		require.NoError(t, err)
		require.Equal(t, 1-want, n)
	}
	requireSnapshots(h.Fixture, "hall")
}

func TestSnapshot_TruncatesLongLists(t *testing.T) {
	h := newChannelFixture(t)
	_, err := h.Admin.Exec(t.Context(), `INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT c.community_id, c.id, sha256(n::text::bytea), CASE WHEN n <= 300 THEN 'admin' ELSE 'member' END
FROM ingest.channels c, generate_series(1, $1) AS n`, 10_000)
	require.NoError(t, err)
	h.mustSend("bob", nostr.KindJoinRequest)
	h.MakeListsDue()
	_, err = h.Channels.SignMemberLists(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, channel.MaxMembersListed, stateEvent(h.Fixture, "hall", nostr.KindChannelMembers).Tags.Count("p"))
	require.Equal(t, channel.MaxAdminsListed, stateEvent(h.Fixture, "hall", nostr.KindChannelAdmins).Tags.Count("p"))
	require.Equal(t, channel.MaxAdminsListed+1, h.ownList("hall", "bob").Count("p"), "the listed admins and Bob")
	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("archived", "true"),
		nostrtest.Tag("about", strings.Repeat("x", 4096)))
	row := h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("archived", "false"))
	require.Len(t, emitted(t, row, nostr.KindMemberAdded), channel.MaxNotified)

	escaped := func(n int) string { return strings.Repeat("\x01", n) }
	_, err = h.Admin.Exec(t.Context(), `UPDATE ingest.channels SET snapshot_due = true,
name = $1, about = $2, topic = $2, purpose = $2, picture = $3, banner = $3`, escaped(256), escaped(4096), escaped(2048))
	require.NoError(t, err)
	n, err := h.Channels.SignSnapshots(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.Equal(t, channel.MaxMembersListed, stateEvent(h.Fixture, "hall", nostr.KindChannelMembers).Tags.Count("p"))
}

func TestSignMemberLists_CoalescesChanges(t *testing.T) {
	h := newChannelFixture(t)
	h.AddMembers(policy.MaxInlineMembers, "member")
	first := stateEvent(h.Fixture, "hall", nostr.KindChannelMembers)

	var due int64
	for _, name := range []string{"bob", "carol", "dave"} {
		c := h.Command(h.Community, name, nostr.KindJoinRequest, nostrtest.Channel("hall"))
		require.LessOrEqual(t, c.Size(), len(c.Raw)+policy.EnvelopeOverhead+policy.MemberEmitBytes)
		v, row := h.Execute(c)
		require.Equal(t, policy.Verdict{}, v)
		require.Zero(t, h.CountPublished(row, nostr.KindChannelMembers, nostr.KindChannelAdmins))
		require.Equal(t, 3, h.CountPublished(row, nostr.KindSystemMessage, nostr.KindMemberAdded, nostr.KindPutUser))
		var at int64
		require.NoError(t, h.Admin.QueryRow(t.Context(), `
SELECT (extract(epoch FROM members_due_at) * 1000000)::bigint FROM ingest.channels
WHERE members_due_at <= now() + interval '3 s'`).Scan(&at))
		require.True(t, due == 0 || due == at, "later changes must not move the due time")
		due = at
	}
	h.mustSend("carol", nostr.KindLeaveRequest)
	require.Equal(t, first.ID, stateEvent(h.Fixture, "hall", nostr.KindChannelMembers).ID)
	h.DelayLists(3600)
	require.Zero(t, h.SignLists(), "not due yet")

	h.MakeListsDue()
	require.Equal(t, 1, h.SignLists())
	requireSnapshots(h.Fixture, "hall")
	second := stateEvent(h.Fixture, "hall", nostr.KindChannelMembers)
	require.Greater(t, second.CreatedAt, first.CreatedAt)
	require.Zero(t, h.SignLists(), "already signed")

	h.mustSend("erin", nostr.KindJoinRequest)
	h.MakeListsDue()
	require.Equal(t, 1, h.SignLists())
	requireSnapshots(h.Fixture, "hall")
	require.Greater(t, stateEvent(h.Fixture, "hall", nostr.KindChannelMembers).CreatedAt, second.CreatedAt)
}

func TestSnapshot_SignsShortenedListInline(t *testing.T) {
	h := newChannelFixture(t)
	h.AddMembers(policy.MaxInlineMembers, "member")
	h.mustSend("bob", nostr.KindJoinRequest)
	require.Equal(t, 1, pendingLists(h.Fixture))
	_, err := h.Admin.Exec(t.Context(), `DELETE FROM ingest.channel_members WHERE role = 'member' AND pubkey <> $1`,
		storetest.Key("bob"))
	require.NoError(t, err)
	h.mustSend("carol", nostr.KindJoinRequest)
	require.Zero(t, pendingLists(h.Fixture))
	requireSnapshots(h.Fixture, "hall")
}

func TestSignMemberLists_StaysDueAfterFailure(t *testing.T) {
	h := newChannelFixture(t)
	h.AddMembers(policy.MaxInlineMembers, "member")
	h.mustSend("bob", nostr.KindJoinRequest)
	h.PutMember(h.Community, "bob", policy.RoleMember)
	h.MakeListsDue()
	_, err := h.Admin.Exec(t.Context(), `ALTER TABLE ingest.events ADD CONSTRAINT failing CHECK (false) NOT VALID`)
	require.NoError(t, err)
	_, err = h.Channels.SignMemberLists(t.Context(), 10)
	require.Error(t, err)
	_, err = h.Members.SignMemberLists(t.Context(), 10)
	require.Error(t, err)
	_, err = h.Admin.Exec(t.Context(), `ALTER TABLE ingest.events DROP CONSTRAINT failing`)
	require.NoError(t, err)
	require.Equal(t, 2, h.SignLists())
	requireSnapshots(h.Fixture, "hall")
	require.Len(t, h.MemberList(h.Community), policy.MaxInlineMembers+2)
}

func TestSignMemberLists_SkipsDeletedCommunities(t *testing.T) {
	h := newChannelFixture(t)
	h.AddMembers(policy.MaxInlineMembers, "member")
	h.mustSend("bob", nostr.KindJoinRequest)
	h.MakeListsDue()
	_, err := h.Admin.Exec(t.Context(), `UPDATE ingest.communities SET archived_at = now(), deleting_at = now()`)
	require.NoError(t, err)
	n, err := h.Channels.SignMemberLists(t.Context(), 10)
	require.NoError(t, err)
	require.Zero(t, n)
}

func TestSnapshot_StaysDueAfterPartialUpdate(t *testing.T) {
	h := &channelFixture{Fixture: storetest.New(t)}
	h.mustSend("alice", nostr.KindCreateChannel)
	h.WithKey()
	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("name", "Hall"))
	n, err := h.Channels.SignSnapshots(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	requireSnapshots(h.Fixture, "hall")
}

func TestEmitBudget_FitsLargestMemberChange(t *testing.T) {
	f := storetest.New(t).WithKey()
	long := strings.Repeat("x", nostr.MaxChannelID)
	v := f.Submit(f.Command(f.Community, "alice", nostr.KindCreateChannel, nostrtest.Channel(long)))
	require.Equal(t, policy.Verdict{}, v)
	f.AddMembers(policy.MaxInlineMembers-2, "owner")
	// Force the role descriptions to be signed again.
	for _, table := range []string{"events", "addresses"} {
		_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.`+table+` WHERE kind IN (33534, 39003)`)
		require.NoError(t, err)
	}
	for _, c := range []*policy.ValidatedEvent{
		f.Command(f.Community, "bob", nostr.KindJoinRequest, nostrtest.Channel(long)),
		f.Command(f.Community, "owner", nostr.KindRelayAddMember, storetest.P("bob")),
		f.Command(f.Community, "bob", nostr.KindLeaveRequest, nostrtest.Channel(long)),
		f.Command(f.Community, "alice", nostr.KindPutUser, nostrtest.Channel(long), storetest.P("bob")),
		f.Command(f.Community, "alice", nostr.KindRemoveUser, nostrtest.Channel(long), storetest.P("bob")),
	} {
		want := policy.MemberEmitBytes
		if c.Event.Kind == nostr.KindLeaveRequest || c.Event.Kind == nostr.KindRemoveUser {
			want = policy.MaxEmitBytes // the member's agents may leave too
		}
		require.Equal(t, want, c.Command.EmitBytes)
		v, row := f.Execute(c)
		require.Equal(t, policy.Verdict{}, v)
		require.NotZero(t, f.CountPublished(row, nostr.KindChannelMembers, nostr.KindRelayMembers),
			"must take effect immediately")
		require.LessOrEqual(t, proto.Size(row[c.Community]), c.Size())
	}
	_, err := f.Admin.Exec(t.Context(), `INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT community_id, id, $1, 'owner' FROM ingest.channels`, storetest.Key("carol"))
	require.NoError(t, err)
	c := f.Command(f.Community, "dave", nostr.KindJoinRequest, nostrtest.Channel(long))
	_, row := f.Execute(c)
	require.Equal(t, policy.MaxInlineMembers+1, stateEvent(f, long, nostr.KindChannelMembers).Tags.Count("p"),
		"the longest list that is signed inline")
	require.LessOrEqual(t, proto.Size(row[c.Community]), c.Size())
}

func TestEmitBudget_FitsLargestEdit(t *testing.T) {
	h := newChannelFixture(t)
	_, err := h.Admin.Exec(t.Context(), `INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT c.community_id, c.id, sha256(n::text::bytea), 'member' FROM ingest.channels c, generate_series(1, 2000) AS n`)
	require.NoError(t, err)
	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("archived", "true"))

	escaped := func(n int) string { return strings.Repeat("\x01", n) }
	c := h.Command(h.Community, "alice", nostr.KindEditMetadata, nostrtest.Channel("hall"),
		nostrtest.Tag("archived", "false"), nostrtest.Tag("name", escaped(256)), nostrtest.Tag("about", escaped(4096)),
		nostrtest.Tag("topic", escaped(4096)), nostrtest.Tag("purpose", escaped(4096)),
		nostrtest.Tag("picture", escaped(2048)), nostrtest.Tag("banner", escaped(2048)))
	verdict, row := h.Execute(c)
	require.Equal(t, policy.Verdict{}, verdict)
	require.Len(t, emitted(t, row, nostr.KindMemberAdded), channel.MaxNotified)
	require.LessOrEqual(t, proto.Size(row[c.Community]), c.Size())
}

func (h *channelFixture) ownList(id, user string) (tags nostr.Tags) {
	h.T.Helper()
	ctx := h.T.Context()
	require.NoError(h.T, h.Events.Precheck(ctx, h.Community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		tags, err = channel.OwnList(ctx, r, id, pubKeys(user), true)
		return err
	}))
	return tags
}

func TestOwnList_IsOnlyForMembers(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	require.Equal(t, stateEvent(h.Fixture, "hall", nostr.KindChannelMembers).Tags, h.ownList("hall", "alice"))
	require.Nil(t, h.ownList("hall", "mallory"))
	require.Nil(t, h.ownList("missing", "alice"))
}
