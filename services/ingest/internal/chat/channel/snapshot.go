package channel

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type listMembersArgs struct {
	Community tenant.ID
	ChannelID int64
	Limit     int
	Direct    bool
}

type listMembersRow struct {
	PubKey nostr.PubKey
	Role   Role
	At     []byte
}

// sqlListMembers lists owners, then admins, then other members, each in order of joining. It includes
// imported authors and banned keys only if @direct is true. A community that has neither skips the lookups for
// each member.
var sqlListMembers = stmt.Query[listMembersArgs, listMembersRow](`
SELECT m.pubkey, m.role, `+position+` AS at `+membersOf("@channel_id")+`
    AND (@direct
        OR NOT EXISTS (SELECT FROM ingest.archived_identities i
            WHERE i.community_id = @community AND public.whole_community(i.community_id))
            AND NOT EXISTS (SELECT FROM ingest.banned_pubkeys b WHERE b.community_id = @community)
        OR `+access.Listed("@community", "m.pubkey")+`)
ORDER BY `+position+` LIMIT @limit`, stmt.Uses("channel_members_order"),
	stmt.ScansCommunity("archived_identities", "banned_pubkeys"))

type recordListArgs struct {
	Community tenant.ID
	ChannelID int64
	Last      []byte
	Length    int
}

// listState is the last_listed and the unlisted_count of a channel whose member list has just been signed.
const listState = `(@last::bytea, CASE WHEN @last::bytea IS NULL THEN coalesce(member_count - @length, 0) ELSE 0 END)`

var sqlRecordList = stmt.Exec[recordListArgs](`
UPDATE ingest.channels SET (last_listed, unlisted_count) = ` + listState + `
WHERE community_id = @community AND id = @channel_id AND (last_listed, unlisted_count) IS DISTINCT FROM ` + listState)

var sqlMarkSnapshotDue = stmt.Exec2[tenant.ID, int64](`
UPDATE ingest.channels SET snapshot_due = true WHERE community_id = $1 AND id = $2 AND NOT snapshot_due`)

type clearDueArgs struct {
	Community tenant.ID
	ChannelID int64
	AllParts  bool
	Members   bool
}

// sqlClearDue clears the pending full snapshot if @all_parts is true, and the pending member list if
// @members is true. The list stays pending while key notices wait to be posted with it.
var sqlClearDue = stmt.Exec[clearDueArgs](`
UPDATE ingest.channels
SET snapshot_due = snapshot_due AND NOT @all_parts, members_due_at = CASE
    WHEN NOT @members OR EXISTS (SELECT FROM ingest.key_notices n WHERE n.community_id = @community
        AND n.channel_id = @channel_id)
    THEN members_due_at END
WHERE community_id = @community AND id = @channel_id AND (snapshot_due AND @all_parts OR members_due_at IS NOT NULL
    AND @members)`, stmt.Uses("key_notices_pkey"))

var sqlDeferMembers = stmt.Exec3[tenant.ID, int64, float64](`
UPDATE ingest.channels SET members_due_at = now() + make_interval(secs => $3) WHERE community_id = $1 AND id = $2`)

// These limits keep one change within policy.MaxEmitBytes, even if every byte of the metadata needs
// escaping. A list entry takes at most 88 bytes and a notification at most 512. NIP-29 allows
// incomplete lists.
const (
	MaxMembersListed = kind.MaxChannelMembers
	MaxAdminsListed  = 200
	MaxNotified      = 128
)

// snapshotParts selects which of a channel's state events to emit.
type snapshotParts uint8

const (
	metadataPart snapshotParts = 1 << iota // kind 39000
	membersPart                            // kinds 39001 to 39003
	allParts     = metadataPart | membersPart
)

// roleDescriptions is published as kind 39003.
var roleDescriptions = []struct {
	role        Role
	description string
}{
	{RoleOwner, "Runs the channel, appoints its owners and may delete it."},
	{RoleAdmin, "Changes the channel, its members and their roles, and removes messages."},
	{RoleMember, "Reads and writes."},
	{RoleGuest, "Only reads. Also reacts in an announcement channel."},
	{RoleBot, "Reads and writes, and is marked as a bot."},
}

// emitSnapshot emits the channel's state events. It leaves a long member list to Store.SignMemberLists,
// which signs it if recordChanges has made it due. Without a relay key, it defers everything to
// Store.SignSnapshots.
func emitSnapshot(ctx context.Context, tx *txn.Tx, ch *Channel, parts snapshotParts) error {
	if tx.Key == nil {
		return tx.Run(ctx, "defer channel snapshot", sqlMarkSnapshotDue(tx.Community, ch.ID))
	}
	if ch.Members <= policy.MaxInlineMembers {
		return emitSnapshotNow(ctx, tx, ch, parts)
	}
	if parts == allParts { // no change of members has made the list due
		err := tx.Run(ctx, "defer channel member list",
			sqlDeferMembers(tx.Community, ch.ID, policy.MemberListDelay.Seconds()))
		if err != nil {
			return err
		}
	}
	return emitSnapshotNow(ctx, tx, ch, parts&^membersPart)
}

// emitSnapshotNow emits the channel's state events regardless of the member count.
func emitSnapshotNow(ctx context.Context, tx *txn.Tx, ch *Channel, parts snapshotParts) error {
	if parts == 0 {
		return nil
	}
	args := clearDueArgs{
		Community: tx.Community, ChannelID: ch.ID, AllParts: parts == allParts,
		Members: parts&membersPart != 0,
	}
	if err := tx.Run(ctx, "clear pending snapshot", sqlClearDue(args)); err != nil {
		return err
	}
	if parts&membersPart == 0 && ch.Type != Direct {
		tx.Emit(ch.metadata(nil))
		return nil
	}
	list, err := listMembers(ctx, tx.Reader, ch, MaxMembersListed)
	if err != nil {
		return err
	}
	if parts&metadataPart != 0 {
		tx.Emit(ch.metadata(list))
	}
	if parts&membersPart == 0 {
		return nil
	}
	emitMembers(tx, ch, list, parts)
	state := recordListArgs{Community: tx.Community, ChannelID: ch.ID, Length: len(list)}
	if len(list) == MaxMembersListed {
		state.Last = list[len(list)-1].position
	}
	return tx.Run(ctx, "record end of member list", sqlRecordList(state))
}

type member struct {
	key      nostr.PubKey
	role     Role
	position []byte
}

// tag returns the member's entry in kind 39002.
func (m member) tag() nostr.Tag { return nostr.Tag{"p", m.key.String(), "", string(m.role)} }

func listMembers(ctx context.Context, r txn.Reader, ch *Channel, limit int) ([]member, error) {
	args := listMembersArgs{Community: r.Community, ChannelID: ch.ID, Limit: limit, Direct: ch.Type == Direct}
	var list []member
	if err := sqlListMembers(args).Each(ctx, r.Conn, func(row listMembersRow) error {
		list = append(list, member{row.PubKey, row.Role, row.At})
		return nil
	}); err != nil {
		return nil, fmt.Errorf("read channel members: %w", err)
	}
	return list, nil
}

// MetadataTags returns the tags of kind 39000, without a conversation's participants.
func (ch *Channel) MetadataTags() nostr.Tags { return ch.metadata(nil).Tags }

// metadata returns kind 39000. participants is used only for conversations, which have no name.
func (ch *Channel) metadata(participants []member) txn.Draft {
	d := txn.Draft{Kind: nostr.KindChannelMetadata, Channel: ch.H, Tags: nostr.Tags{{"d", ch.H}, {"name", ch.Name}}}
	optional := func(name, value string) {
		if value != "" {
			d.Tags = append(d.Tags, nostr.Tag{name, value})
		}
	}
	optional("about", ch.About)
	optional("picture", ch.Picture)
	optional("banner", ch.Banner)
	if ch.Private {
		d.Tags = append(d.Tags, nostr.Tag{"private"})
	} else {
		d.Tags = append(d.Tags, nostr.Tag{"public"})
	}
	if ch.Private || ch.Restricted || ch.Announcement {
		d.Tags = append(d.Tags, nostr.Tag{"restricted"})
	}
	if ch.Private || ch.Closed {
		d.Tags = append(d.Tags, nostr.Tag{"closed"})
	}
	if ch.Type == Direct || ch.Type == System && ch.Private {
		d.Tags = append(d.Tags, nostr.Tag{"hidden"})
	}
	if ch.Type == Direct {
		for _, m := range participants {
			d.Tags = append(d.Tags, nostr.Tag{"p", m.key.String()})
		}
	}
	d.Tags = append(d.Tags, ch.identityTags()...)
	d.Tags = append(d.Tags, nostr.Tag{"created_at", strconv.FormatInt(ch.CreatedAt.Unix(), 10)})
	if ch.Type != Direct {
		d.Tags = append(d.Tags, nostr.Tag{"join_role", string(ch.JoinRole())})
	}
	if ch.Default && ch.canBeDefault() {
		d.Tags = append(d.Tags, nostr.Tag{"auto_join"})
	}
	optional("topic", ch.Topic)
	optional("purpose", ch.Purpose)
	if ch.Archived {
		d.Tags = append(d.Tags, nostr.Tag{"archived", "true"})
	}
	if ch.TTL > 0 {
		d.Tags = append(d.Tags, nostr.Tag{"ttl", strconv.Itoa(int(ch.TTL))})
	}
	if ch.deadline != nil && !ch.Archived {
		d.Tags = append(d.Tags, nostr.Tag{"ttl_deadline", ch.deadline.UTC().Format(time.RFC3339)})
	}
	if ch.PreviousRequired {
		d.Tags = append(d.Tags, nostr.Tag{"previous_required"})
	}
	return d
}

// emitMembers emits the admin list, the member list and the role descriptions. Only a whole snapshot replaces those.
func emitMembers(tx *txn.Tx, ch *Channel, list []member, parts snapshotParts) {
	admins := txn.Draft{Kind: nostr.KindChannelAdmins, Channel: ch.H, Tags: ch.listTags()}
	all := txn.Draft{Kind: nostr.KindChannelMembers, Channel: ch.H, Tags: ch.listTags()}
	for i, m := range list {
		if m.role.Manages() && i < MaxAdminsListed {
			admins.Tags = append(admins.Tags, nostr.Tag{"p", m.key.String(), string(m.role)})
		}
		all.Tags = append(all.Tags, m.tag())
	}
	tx.Emit(admins)
	tx.Emit(all)
	roles := txn.Draft{Kind: nostr.KindChannelRoles, Channel: ch.H, Tags: nostr.Tags{{"d", ch.H}}}
	roles.Once = parts != allParts
	for _, r := range roleDescriptions {
		roles.Tags = append(roles.Tags, nostr.Tag{"role", string(r.role), r.description})
	}
	tx.Emit(roles)
}
