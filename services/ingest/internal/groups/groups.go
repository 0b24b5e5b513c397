// Package groups stores groups of users, and keeps the channels that they are linked to in step with
// them (ADR 90).
//
// A function that takes a txn.Tx requires the community lock and authorizes nobody. It only queues
// the affected channels, so call Store.Settle after the commit.
package groups

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// memberCount is the number of members of group g. Index: group_members_pkey.
const memberCount = `coalesce(g.member_count,
    (SELECT count(*) FROM ingest.group_members m WHERE m.community_id = $1 AND m.handle = g.handle))`

var (
	// Index: groups_pkey.
	sqlCountGroups = `SELECT count(*) FROM ingest.groups WHERE community_id = $1`

	// Index: groups_pkey.
	sqlInsertGroup = `
INSERT INTO ingest.groups (community_id, handle, name, source, claim) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT DO NOTHING`

	// Index: groups_pkey.
	sqlSource = `SELECT source FROM ingest.groups WHERE community_id = $1 AND handle = $2`

	// Index: groups_pkey.
	sqlRename = `UPDATE ingest.groups SET name = $3 WHERE community_id = $1 AND handle = $2 AND name <> $3`

	// Index: groups_pkey.
	sqlDeleteGroup = `DELETE FROM ingest.groups WHERE community_id = $1 AND handle = $2`

	// Adds those of users $3 who are members of the community, on behalf of user $4, who may be NULL.
	// It adds at most $5.
	// Indexes: community_members_pkey, agents_pkey, group_members_pkey.
	sqlAddMembers = `
INSERT INTO ingest.group_members (community_id, handle, pubkey, added_by)
SELECT $1, $2, q.pubkey, coalesce(` + access.OwnerOf("$1", "$4") + `, $4) FROM unnest($3::bytea[]) AS q (pubkey)
WHERE ` + access.RoleOf("$1", "q.pubkey") + ` <> ''
LIMIT $5
ON CONFLICT DO NOTHING
RETURNING pubkey`

	// Index: groups_pkey.
	sqlCountMembers = `SELECT ` + memberCount + ` FROM ingest.groups g WHERE g.community_id = $1 AND g.handle = $2`

	// Index: group_members_pkey.
	sqlRemoveMembers = `
DELETE FROM ingest.group_members WHERE community_id = $1 AND handle = $2 AND pubkey = ANY ($3::bytea[])
RETURNING pubkey`

	// Queues users $3, or everybody if that is NULL, in the channels that a group is linked to.
	// Indexes: group_channels_handle, group_syncs_pkey.
	sqlQueueLinked = `
INSERT INTO ingest.group_syncs AS s (community_id, channel_id, pubkeys)
SELECT community_id, channel_id, $3::bytea[] FROM ingest.group_channels WHERE handle = $2 AND community_id = $1
` + mergeQueued

	// Gives the rows of user $2 to user $3, except where that user already has one.
	// Indexes: group_members_pubkey, group_members_pkey, group_grants_pubkey, group_grants_pkey.
	sqlMoveKey = `
WITH members AS (
    INSERT INTO ingest.group_members (community_id, handle, pubkey, added_by, added_at)
    SELECT $1, handle, $3, CASE WHEN added_by = $2 THEN $3::bytea ELSE added_by END, added_at
    FROM ingest.group_members WHERE pubkey = $2 AND community_id = $1
    ON CONFLICT DO NOTHING
), queued AS (
    UPDATE ingest.group_syncs SET pubkeys = pubkeys || $3::bytea WHERE community_id = $1 AND $2 = ANY (pubkeys)
)
INSERT INTO ingest.group_grants (community_id, channel_id, pubkey)
SELECT $1, channel_id, $3 FROM ingest.group_grants WHERE pubkey = $2 AND community_id = $1
ON CONFLICT DO NOTHING`
)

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
	if err := tx.Conn.QueryRow(ctx, sqlCountGroups, tx.Community).Scan(&count); err != nil {
		return fmt.Errorf("count groups: %w", err)
	}
	if count >= api.MaxGroups {
		return errTooManyGroups
	}
	tag, err := tx.Conn.Exec(ctx, sqlInsertGroup, tx.Community, g.Handle, g.Name, g.Source, g.Claim)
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
	switch err := r.Conn.QueryRow(ctx, sqlSource, r.Community, handle).Scan(&source); {
	case errors.Is(err, pgx.ErrNoRows):
		return "", errNotFound
	case err != nil:
		return "", fmt.Errorf("read group: %w", err)
	}
	return source, nil
}

// Rename changes a group's name. Its handle remains.
func Rename(ctx context.Context, tx *txn.Tx, handle, name string) error {
	tag, err := tx.Conn.Exec(ctx, sqlRename, tx.Community, handle, name)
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
	if err := queueLinked(ctx, tx, handle, nil); err != nil {
		return err
	}
	tx.Audit(audit.GroupDeleted, object(handle))
	return tx.Exec(ctx, "delete group", sqlDeleteGroup, tx.Community, handle)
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
	if err := tx.Conn.QueryRow(ctx, sqlCountMembers, tx.Community, handle).Scan(&count); err != nil {
		return fmt.Errorf("count group members: %w", err)
	}
	room := max(api.MaxGroupMembers-count, 0)
	if moderator != nil && len(keys) > room {
		return errGroupFull
	}
	added, err := queryKeys(ctx, tx.Reader, sqlAddMembers, tx.Community, handle, keys, moderator, room)
	if err != nil {
		return fmt.Errorf("add group members: %w", err)
	}
	return recordChange(ctx, tx, audit.GroupMemberAdded, handle, added)
}

// Remove removes users from a group.
func Remove(ctx context.Context, tx *txn.Tx, handle string, keys [][]byte) error {
	if len(keys) == 0 {
		return nil
	}
	removed, err := queryKeys(ctx, tx.Reader, sqlRemoveMembers, tx.Community, handle, keys)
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
	default:
		for _, key := range keys {
			tx.Audit(action, audit.User(key).With("group", handle))
		}
	}
	return queueLinked(ctx, tx, handle, keyBytes(keys))
}

// queueLinked queues users, or everybody if keys is nil, in the channels that a group is linked to.
func queueLinked(ctx context.Context, tx *txn.Tx, handle string, keys [][]byte) error {
	if len(keys) > maxQueuedKeys {
		keys = nil
	}
	return tx.Exec(ctx, "queue linked channels", sqlQueueLinked, tx.Community, handle, keys, maxQueuedKeys)
}

// Register makes a replacement key inherit the old key's groups. The old key's rows go away with its
// membership of the community.
func Register(r *command.Registry) {
	r.OnReplace(func(ctx context.Context, tx *txn.Tx, k command.Replacement) error {
		return tx.Exec(ctx, "move group memberships", sqlMoveKey, tx.Community, k.Old[:], k.New[:])
	})
}

// queryKeys runs a statement that returns one column of public keys. The result is never nil.
func queryKeys(ctx context.Context, r txn.Reader, query string, args ...any) ([]nostr.PubKey, error) {
	rows, _ := r.Conn.Query(ctx, query, args...) // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (nostr.PubKey, error) {
		var key []byte
		if err := row.Scan(&key); err != nil {
			return nostr.PubKey{}, err
		}
		return nostr.PubKey(key), nil
	})
}

func keyBytes(keys []nostr.PubKey) [][]byte {
	list := make([][]byte, len(keys))
	for i, key := range keys {
		list[i] = key[:]
	}
	return list
}
