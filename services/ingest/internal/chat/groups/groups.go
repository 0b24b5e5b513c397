// Package groups stores groups of users, and copies each group's members to its linked channels
// (ADR 109).
//
// A function that takes a txn.Tx requires the community lock and authorizes nobody. It queues
// the affected channels, so call Store.Settle after the commit.
package groups

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// memberCount is the number of members of group g.
const memberCount = `coalesce(g.member_count,
    (SELECT count(*) FROM ingest.group_members m WHERE m.community_id = @community AND m.handle = g.handle))`

var sqlCountGroups = stmt.Query1[tenant.ID, int](`SELECT count(*) FROM ingest.groups WHERE community_id = $1`,
	stmt.ScansCommunity("groups"))

type insertGroupArgs struct {
	Community tenant.ID
	Handle    string
	Name      string
	Source    api.GroupSource
	Claim     string
}

var sqlInsertGroup = stmt.Exec[insertGroupArgs](`
INSERT INTO ingest.groups (community_id, handle, name, source, claim) VALUES (@community, @handle, @name, @source,
    @claim)
ON CONFLICT DO NOTHING`)

var sqlSource = stmt.Query2[tenant.ID, string, api.GroupSource](`
SELECT source FROM ingest.groups WHERE community_id = $1 AND handle = $2`)

var sqlRename = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.groups SET name = $3 WHERE community_id = $1 AND handle = $2 AND name <> $3`)

var sqlDeleteGroup = stmt.Exec2[tenant.ID, string](`
DELETE FROM ingest.groups WHERE community_id = $1 AND handle = $2`)

type addMembersArgs struct {
	Community tenant.ID
	Handle    string
	Keys      [][]byte
	Moderator []byte
	Limit     int
}

// sqlAddMembers adds those of users @keys who are members of the community, on behalf of user @moderator, who may
// be NULL. It adds at most @limit.
var sqlAddMembers = stmt.Query[addMembersArgs, nostr.PubKey](`
INSERT INTO ingest.group_members (community_id, handle, pubkey, added_by)
SELECT @community, @handle, q.pubkey, coalesce(` + access.OwnerOf("@community", "@moderator") + `, @moderator)
FROM unnest(@keys::bytea[]) AS q (pubkey)
WHERE ` + access.StoredRole("@community", "q.pubkey") + ` <> ''
LIMIT @limit
ON CONFLICT DO NOTHING
RETURNING pubkey`)

type countMembersArgs struct {
	Community tenant.ID
	Handle    string
}

var sqlCountMembers = stmt.Query[countMembersArgs, int](`
SELECT `+memberCount+` FROM ingest.groups g WHERE g.community_id = @community AND g.handle = @handle`,
	stmt.Uses("group_members_pkey"))

var sqlRemoveMembers = stmt.Query3[tenant.ID, string, [][]byte, nostr.PubKey](`
DELETE FROM ingest.group_members WHERE ctid = ANY (ARRAY(
    SELECT unnest(ARRAY(SELECT ctid FROM ingest.group_members WHERE community_id = $1 AND handle = $2
        AND pubkey = q.key))
    FROM unnest($3::bytea[]) AS q (key)))
RETURNING pubkey`)

type queueLinkedArgs struct {
	Community     tenant.ID
	Handle        string
	Keys          [][]byte
	MaxQueuedKeys int
	Removing      bool
}

// sqlQueueLinked queues users @keys, or everybody if that is NULL, in the channels that a group is
// linked to.
var sqlQueueLinked = stmt.Exec[queueLinkedArgs](`
INSERT INTO ingest.group_syncs AS s (community_id, channel_id, pubkeys, removing)
SELECT community_id, channel_id, @keys::bytea[], @removing FROM ingest.group_channels WHERE handle = @handle
    AND community_id = @community
`+mergeQueued, stmt.Uses("group_channels_handle"))

var sqlGroupsOf = stmt.Query2[tenant.ID, nostr.PubKey, string](`
SELECT handle FROM ingest.group_members WHERE pubkey = $2 AND community_id = $1`, stmt.Uses("group_members_pubkey"))

// sqlMoveKey gives the rows of user $2 to user $3, except where that user already has one. It queues
// the new key wherever the old one was still to come.
var sqlMoveKey = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
WITH members AS (
    INSERT INTO ingest.group_members (community_id, handle, pubkey, added_by, added_at)
    SELECT $1, handle, $3, CASE WHEN added_by = $2 THEN $3::bytea ELSE added_by END, added_at
    FROM ingest.group_members WHERE pubkey = $2 AND community_id = $1
    ON CONFLICT DO NOTHING
), queued AS (
    UPDATE ingest.group_syncs SET pubkeys = pubkeys || $3::bytea
    WHERE community_id = $1 AND pubkeys IS NOT NULL AND ($2 = ANY (pubkeys) OR last_key IS NOT NULL)
)
INSERT INTO ingest.group_grants (community_id, channel_id, pubkey)
SELECT $1, channel_id, $3 FROM ingest.group_grants WHERE pubkey = $2 AND community_id = $1
ON CONFLICT DO NOTHING`, stmt.Uses("group_grants_pubkey", "group_members_pubkey"),
	stmt.ScansCommunity("group_syncs"))

var (
	// ErrExists means that a handle is taken.
	ErrExists = fault.New(fault.Exists, "a group with this handle already exists")

	errNotFound      = fault.New(fault.NotFound, "group not found")
	errTooManyGroups = fault.New(fault.Restricted, fmt.Sprintf("too many groups (maximum %d)", api.MaxGroups)).
				WithCode(errcode.LimitReached)
	errGroupFull = fault.New(fault.Restricted,
		fmt.Sprintf("too many members in one group (maximum %d)", api.MaxGroupMembers)).WithCode(errcode.LimitReached)
)

func object(handle string) audit.Object { return audit.Object{Type: "group", ID: handle} }

// Insert creates an empty group. It returns ErrExists, and changes nothing, if the handle is taken.
func Insert(ctx context.Context, tx *txn.Tx, g api.Group) error {
	var count int
	if err := sqlCountGroups(tx.Community).Scan(ctx, tx.Conn, &count); err != nil {
		return fmt.Errorf("count groups: %w", err)
	}
	if count >= api.MaxGroups {
		return errTooManyGroups
	}
	args := insertGroupArgs{
		Community: tx.Community, Handle: g.Handle, Name: g.Name, Source: g.Source, Claim: g.Claim,
	}
	tag, err := sqlInsertGroup(args).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("create group: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return ErrExists
	}
	tx.Audit(audit.GroupCreated, object(g.Handle).With("source", string(g.Source)))
	return nil
}

// sourceOf returns a group's source, or errNotFound.
func sourceOf(ctx context.Context, r txn.Reader, handle string) (source api.GroupSource, err error) {
	switch err := sqlSource(r.Community, handle).Scan(ctx, r.Conn, &source); {
	case errors.Is(err, pgx.ErrNoRows):
		return "", errNotFound
	case err != nil:
		return "", fmt.Errorf("read group: %w", err)
	}
	return source, nil
}

// Rename changes a group's name. Its handle remains.
func Rename(ctx context.Context, tx *txn.Tx, handle, name string) error {
	tag, err := sqlRename(tx.Community, handle, name).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("rename group: %w", err)
	}
	if tag.RowsAffected() > 0 {
		tx.Audit(audit.GroupRenamed, object(handle))
	}
	return nil
}

// Drop deletes a group and its links.
func Drop(ctx context.Context, tx *txn.Tx, handle string) error {
	if err := queueLinked(ctx, tx, handle, nil, true); err != nil {
		return err
	}
	tx.Audit(audit.GroupDeleted, object(handle))
	return tx.Run(ctx, "delete group", sqlDeleteGroup(tx.Community, handle))
}

// Add adds users to a group for the identity provider. It skips keys that are not members of the
// community, and those for which the group has no room, so that a full group blocks no sign-in.
func Add(ctx context.Context, tx *txn.Tx, handle string, keys [][]byte) error {
	return addBy(ctx, tx, handle, keys, nil)
}

// addBy is like Add, but returns errGroupFull to a moderator.
func addBy(ctx context.Context, tx *txn.Tx, handle string, keys [][]byte, moderator []byte) error {
	if len(keys) == 0 {
		return nil
	}
	var count int
	args := countMembersArgs{Community: tx.Community, Handle: handle}
	if err := sqlCountMembers(args).Scan(ctx, tx.Conn, &count); err != nil {
		return fmt.Errorf("count group members: %w", err)
	}
	room := max(api.MaxGroupMembers-count, 0)
	if moderator != nil && len(keys) > room {
		return errGroupFull
	}
	add := addMembersArgs{Community: tx.Community, Handle: handle, Keys: keys, Moderator: moderator, Limit: room}
	added, err := sqlAddMembers(add).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("add group members: %w", err)
	}
	return recordChange(ctx, tx, audit.GroupMemberAdded, handle, added)
}

// Remove removes users from a group. Up to api.MaxGroupChanges of them also leave its channels in tx, so first make
// the additions that can keep them there.
func Remove(ctx context.Context, tx *txn.Tx, handle string, keys [][]byte) error {
	if len(keys) == 0 {
		return nil
	}
	removed, err := sqlRemoveMembers(tx.Community, handle, keys).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("remove group members: %w", err)
	}
	return recordChange(ctx, tx, audit.GroupMemberRemoved, handle, removed)
}

// recordChange audits a change of members and queues the group's channels. Only the provider can
// change more than api.MaxGroupChanges members at once, and such a change gets one record.
func recordChange(ctx context.Context, tx *txn.Tx, action audit.Action, handle string, keys []nostr.PubKey) error {
	switch {
	case len(keys) == 0:
		return nil
	case len(keys) > api.MaxGroupChanges:
		tx.Audit(action, object(handle).With("count", strconv.Itoa(len(keys))))
		if err := journalMembers(ctx, tx, handle, keys, action == audit.GroupMemberAdded); err != nil {
			return err
		}
	default:
		for _, key := range keys {
			tx.Audit(action, audit.User(key).With("group", handle))
		}
	}
	list := nostr.ByteSlices(keys)
	if action != audit.GroupMemberRemoved || len(keys) > api.MaxGroupChanges {
		return queueLinked(ctx, tx, handle, list, action == audit.GroupMemberRemoved)
	}
	if err := queueLinked(ctx, tx, handle, list, false); err != nil {
		return err
	}
	return removeNow(ctx, tx, sqlLinkedWork(tx.Community, handle), list)
}

// queueLinked queues users, or everybody if keys is nil, in the channels that a group is linked to. removing is
// as in work.
func queueLinked(ctx context.Context, tx *txn.Tx, handle string, keys [][]byte, removing bool) error {
	if len(keys) > maxQueuedKeys {
		keys = nil
	}
	return tx.Run(ctx, "queue linked channels", sqlQueueLinked(queueLinkedArgs{
		Community: tx.Community, Handle: handle, Keys: keys, MaxQueuedKeys: maxQueuedKeys, Removing: removing,
	}))
}

// Resume queues a user whose ban has ended in the channels of their groups. No link adds a banned user.
func Resume(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	handles, err := sqlGroupsOf(tx.Community, key).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read user's groups: %w", err)
	}
	for _, handle := range handles {
		if err := queueLinked(ctx, tx, handle, [][]byte{key[:]}, false); err != nil {
			return err
		}
	}
	return nil
}

// Register makes a replacement key inherit the old key's groups. The old key's rows go away with its
// membership of the community. It also applies the links of a channel that becomes private.
func Register(r *command.Registry) {
	r.OnAccessChange(removeSelfAdded)
	r.OnReplace(func(ctx context.Context, tx *txn.Tx, k command.Replacement) error {
		return tx.Run(ctx, "move group memberships", sqlMoveKey(tx.Community, k.Old, k.New))
	})
}
