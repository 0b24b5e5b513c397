package groups

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

var (
	// Indexes: group_members_pubkey, groups_pkey.
	sqlManualMemberships = `
SELECT m.handle, g.created_at, m.added_by IS NOT DISTINCT FROM m.pubkey, m.added_by, m.added_at
FROM ingest.group_members m
JOIN ingest.groups g ON g.community_id = $1 AND g.handle = m.handle AND g.source = 'manual'
WHERE m.pubkey = $2 AND m.community_id = $1`

	// Adds user $2 to groups $3, unless they were deleted or have $4 members. Returns their handles.
	// Indexes: groups_pkey, group_members_pkey, community_members_pkey.
	sqlRejoin = `
INSERT INTO ingest.group_members (community_id, handle, pubkey, added_by, added_at)
SELECT $1, g.handle, $2, CASE WHEN q.self_added THEN $2::bytea ELSE decode(q.added_by, 'base64') END, q.added_at
FROM jsonb_to_recordset($3::jsonb)
    AS q (handle text, created_at timestamptz, self_added boolean, added_by text, added_at timestamptz)
JOIN ingest.groups g ON g.community_id = $1 AND g.handle = q.handle AND g.created_at = q.created_at
WHERE ` + access.RoleOf("$1", "$2") + ` <> ''
    AND ` + memberCount + ` < $4
ON CONFLICT DO NOTHING
RETURNING handle`

	// Returns the linked channels that user $2 has left or was removed from.
	// Indexes: group_grants_pubkey, channel_members_pkey.
	sqlLeftChannels = `
SELECT g.channel_id FROM ingest.group_grants g
WHERE g.pubkey = $2 AND g.community_id = $1 AND NOT ` + access.InChannel("$1", "g.channel_id", "$2")

	// Keeps links from adding user $2 to the channels in $3 again. The sync ends a grant that no link
	// calls for any more. Indexes: channels_pkey, community_members_pkey, group_grants_pkey, group_syncs_pkey.
	sqlKeepOut = `
WITH granted AS (
    INSERT INTO ingest.group_grants (community_id, channel_id, pubkey)
    SELECT $1, c.id, $2 FROM jsonb_to_recordset($3::jsonb) AS q (left_channel bigint)
    CROSS JOIN LATERAL (SELECT id FROM ingest.channels WHERE community_id = $1 AND id = q.left_channel OFFSET 0) AS c
    WHERE ` + access.RoleOf("$1", "$2") + ` <> ''
    ON CONFLICT DO NOTHING RETURNING channel_id
)
INSERT INTO ingest.group_syncs AS s (community_id, channel_id, pubkeys)
SELECT $1, channel_id, ARRAY[$2::bytea] FROM granted
` + mergeQueued
)

// Former is a membership of a manual group that Rejoin can restore.
type Former struct {
	Handle string `json:"handle"`
	// CreatedAt tells the group from a later one with the same handle.
	CreatedAt time.Time `json:"created_at"`
	// SelfAdded still holds if the key is replaced during the ban.
	SelfAdded bool      `json:"self_added"`
	AddedBy   []byte    `json:"added_by"`
	AddedAt   time.Time `json:"added_at"`
	// LeftChannel is set instead of the other fields for a linked channel that the user must not rejoin.
	LeftChannel int64 `json:"left_channel,omitzero" db:"-"`
}

// Memberships returns a user's manual groups, and the linked channels that the user has left. The
// result is never nil.
func Memberships(ctx context.Context, tx *txn.Tx, key nostr.PubKey) ([]Former, error) {
	rows, _ := tx.Conn.Query(ctx, sqlManualMemberships, tx.Community, key[:]) // CollectRows returns the error
	list, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Former])
	if err != nil {
		return nil, fmt.Errorf("read group memberships: %w", err)
	}
	var id int64
	rows, _ = tx.Conn.Query(ctx, sqlLeftChannels, tx.Community, key[:]) // ForEachRow returns the error
	if _, err := pgx.ForEachRow(rows, []any{&id}, func() error {
		list = append(list, Former{LeftChannel: id})
		return nil
	}); err != nil {
		return nil, fmt.Errorf("read left channels: %w", err)
	}
	return list, nil
}

// Rejoin restores the manual groups of a user whose ban has ended, and gives them the groups that the
// provider now names. The next run of Store.Sweep updates the channels.
func Rejoin(ctx context.Context, tx *txn.Tx, key nostr.PubKey, former []Former) error {
	former = append([]Former{}, former...) // nil would be NULL
	err := tx.Exec(ctx, "keep out of left channels", sqlKeepOut, tx.Community, key[:], former, maxQueuedKeys)
	if err != nil {
		return err
	}
	rows, _ := tx.Conn.Query(ctx, sqlRejoin, // CollectRows returns the error
		tx.Community, key[:], former, api.MaxGroupMembers)
	handles, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return fmt.Errorf("rejoin groups: %w", err)
	}
	for _, handle := range handles {
		if err := recordChange(ctx, tx, audit.GroupMemberAdded, handle, []nostr.PubKey{key}); err != nil {
			return err
		}
	}
	_, err = followProvider(ctx, tx, key)
	return err
}
