package chat_test

import (
	"crypto/sha256"
	"encoding/json"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// staffSize takes three pages.
const staffSize = 1200

func staffKey(n int) nostr.PubKey { return sha256.Sum256([]byte(strconv.Itoa(n))) }

// newStaffFixture fills the group with the given number of members, whose keys are those of staffKey from 1 on.
func newStaffFixture(t *testing.T, size int) groupFixture {
	t.Helper()
	f := newGroupFixture(t)
	f.Exec(`
WITH members AS (
    INSERT INTO ingest.community_members (community_id, pubkey, role)
    SELECT $1, sha256(n::text::bytea), 'member' FROM generate_series(1, $2) AS n RETURNING community_id, pubkey)
INSERT INTO ingest.group_members (community_id, handle, pubkey) SELECT community_id, $3, pubkey FROM members`,
		size, design)
	return f
}

// beginLink links the group and applies only the first page.
func (f groupFixture) beginLink() {
	f.T.Helper()
	f.Exec(`
WITH linked AS (
    INSERT INTO ingest.group_channels (community_id, channel_id, handle, created_by)
    SELECT community_id, id, $2, created_by FROM ingest.channels WHERE community_id = $1)
INSERT INTO ingest.group_syncs SELECT community_id, id FROM ingest.channels WHERE community_id = $1`, design)
	f.applyPage()
}

func (f groupFixture) applyPage() {
	f.T.Helper()
	n, err := f.Groups.Sweep(f.T.Context(), 1)
	require.NoError(f.T, err)
	require.Equal(f.T, 1, n)
}

// queue changes the group without updating its channels.
func (f groupFixture) queue(change func(*txn.Tx) error) {
	f.T.Helper()
	_, err := f.Events.Modify(f.T.Context(), f.Community, nostr.PubKey{}, change)
	require.NoError(f.T, err)
}

func (f groupFixture) fromGroup() int {
	return f.Count(`SELECT count(*) FROM ingest.channel_members WHERE from_group`)
}

// notified returns the number of stored notifications of a kind, and that of their distinct recipients.
func (f groupFixture) notified(kind nostr.Kind) [2]int {
	const from = ` FROM ingest.events WHERE kind = $1 AND audience IS NOT NULL`
	return [2]int{f.Count(`SELECT count(*)`+from, kind), f.Count(`SELECT count(DISTINCT audience)`+from, kind)}
}

// memberNotices returns the contents of the channel's system messages about members.
func (f groupFixture) memberNotices() (list []map[string]any) {
	for _, ev := range f.ChannelEvents(studio, nostr.KindSystemMessage) {
		var content map[string]any
		require.NoError(f.T, json.Unmarshal([]byte(ev.Content), &content))
		if content["type"] != "channel_created" {
			list = append(list, content)
		}
	}
	return list
}

func (f groupFixture) audited(action audit.Action) int {
	keys := map[string]bool{}
	for _, r := range f.AuditRecords() {
		if r.GetAction() == string(action) && r.GetDetails()["cause"] == "group" {
			keys[r.GetObjectId()] = true
		}
	}
	return len(keys)
}

func TestGroups_ApplyALargeGroupAsOneChange(t *testing.T) {
	t.Parallel()
	prereq.Slow(t)
	f := newStaffFixture(t, staffSize)
	count := f.CountStatements()
	require.Less(t, count(func() { f.link(design) }), staffSize/10)
	require.Equal(t, staffSize, f.fromGroup())
	require.Equal(t, staffSize, f.audited(audit.ChannelMemberSet))
	messages := f.ChannelEvents(studio, nostr.KindChat)
	require.Len(t, messages, 1)
	require.Regexp(t, `^1200 people joined through the group @design, added by nostr:npub1\w+\.$`, messages[0].Content)
	joined := map[string]any{
		"type": "members_changed", "added": float64(staffSize), "group": design, "actor": nostrtest.PubKey("lead").String(),
	}
	require.Equal(t, []map[string]any{joined}, f.memberNotices())
	require.Less(t, count(f.SendNotifications), staffSize/4)
	require.Equal(t, [2]int{staffSize + 1, staffSize + 1}, f.notified(nostr.KindMemberAdded), "with the channel's owner")

	require.Less(t, count(func() { f.unlink(design) }), staffSize/10)
	require.Zero(t, f.fromGroup())
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.group_grants`))
	require.Equal(t, staffSize, f.audited(audit.ChannelMemberRemoved))
	left := map[string]any{"type": "members_changed", "removed": float64(staffSize)}
	require.ElementsMatch(t, []map[string]any{joined, left}, f.memberNotices())
	f.requireMembers("lead")
	f.SendNotifications()
	require.Equal(t, [2]int{staffSize, staffSize}, f.notified(nostr.KindMemberRemoved))
}

func TestGroups_ServeOtherChangesBetweenPages(t *testing.T) {
	t.Parallel()
	f := newStaffFixture(t, staffSize)
	f.beginLink()
	require.Equal(t, 500, f.fromGroup())
	f.MustAccept(f.Chat("lead", studio, "welcome"))

	var leaver []byte
	require.NoError(t, f.Admin.QueryRow(t.Context(),
		`SELECT pubkey FROM ingest.channel_members WHERE from_group LIMIT 1`).Scan(&leaver))
	f.queue(func(tx *txn.Tx) error { return groups.Remove(t.Context(), tx, design, [][]byte{leaver}) })
	f.applyPage()
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channel_members WHERE pubkey = $1`, leaver))
	require.Equal(t, 999, f.fromGroup(), "the removal does not wait for the pass, nor restart it")

	// A large change does not hide an admin's accomplice.
	f.add(design, "ann")
	require.Equal(t, staffSize, f.fromGroup())
	messages := f.ChannelEvents(studio, nostr.KindChat)
	require.Len(t, messages, 2)
	require.Regexp(t, `(?m)^nostr:npub1\w+ joined through the group @design, added by `,
		messages[0].Content+"\n"+messages[1].Content)
}

func TestGroups_AnnounceAnInterruptedLink(t *testing.T) {
	t.Parallel()
	f := newStaffFixture(t, staffSize)
	f.beginLink()
	f.unlink(design)
	require.Zero(t, f.fromGroup())
	messages := f.ChannelEvents(studio, nostr.KindChat)
	require.Len(t, messages, 1)
	require.Contains(t, messages[0].Content, "500 people joined")
}

func TestGroups_AddAKeyThatIsReplacedBetweenPages(t *testing.T) {
	t.Parallel()
	f := newStaffFixture(t, staffSize)
	f.add(design, "ann", "ben")
	f.beginLink()
	// The pass must have gone beyond the new key, and not reached the old one.
	isAhead := func(name string) bool {
		return f.Count(`SELECT count(*) FROM ingest.group_syncs WHERE last_key < $1`, storetest.Key(name)) == 1
	}
	old := "ann"
	if !isAhead(old) {
		old = "ben"
	}
	require.True(t, isAhead(old))
	next := "new"
	for isAhead(next) {
		next += "er"
	}
	f.PutMember(f.Community, "second owner", access.RoleOwner)
	f.Set(`{"allow_lone_transfer":true}`)
	f.MustSend("second owner", nostr.KindIdentityArchiveRequest, "", nostrtest.Recovery(t, old, next, groupHost)...)
	f.SettleGroups()
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.channel_members WHERE pubkey = $1`, storetest.Key(next)))
}

func TestNotifications_NeverContradictALaterChange(t *testing.T) {
	t.Parallel()
	const size = 160
	f := newStaffFixture(t, size)
	f.link(design)
	f.MustSend("lead", nostr.KindRemoveUser, studio, nostrtest.Tag("p", staffKey(1).String()))
	f.SendNotifications()
	require.Equal(t, [2]int{size, size}, f.notified(nostr.KindMemberAdded), "the owner, and all but the removed member")

	f.unlink(design)
	f.MustSend("lead", nostr.KindPutUser, studio, nostrtest.Tag("p", staffKey(2).String()))
	f.SendNotifications()
	require.Equal(t, [2]int{size - 1, size - 1}, f.notified(nostr.KindMemberRemoved), "all but the one who is back")
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.member_notifications`))
}
