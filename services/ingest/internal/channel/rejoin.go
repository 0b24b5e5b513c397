package channel

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// Indexes: channel_members_pubkey, channels_pkey.
	sqlMemberships = `
SELECT c.id, CASE m.role WHEN 'owner' THEN 'admin' ELSE m.role END, c.visibility = 'private'
FROM ingest.channel_members m
JOIN ingest.channels c ON c.community_id = $1 AND c.id = m.channel_id AND c.type <> 'dm'
WHERE m.community_id = $1 AND m.pubkey = $2 AND NOT m.from_group`

	// Adds user $2 to channels $3. For each, it bumps the ACL version and schedules a new member list.
	// Indexes: channels_pkey, channel_members_pkey.
	sqlRejoin = `
WITH added AS (
    INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
    SELECT $1, c.id, $2, q.role
    FROM jsonb_to_recordset($3::jsonb) AS q (id bigint, role text, private boolean)
    CROSS JOIN LATERAL (SELECT id, visibility FROM ingest.channels WHERE community_id = $1 AND id = q.id OFFSET 0) AS c
    WHERE (q.private OR c.visibility = 'open')
        AND (SELECT count(*) FROM ingest.channel_members m WHERE m.community_id = $1 AND m.channel_id = c.id) < $4
    ON CONFLICT DO NOTHING RETURNING channel_id, role
)
UPDATE ingest.channels c SET acl_version = acl_version + 1,
    members_due_at = coalesce(members_due_at, now() + make_interval(secs => $5))
FROM added a WHERE c.community_id = $1 AND c.id = a.channel_id
RETURNING c.h, a.role`
)

// Former is a channel membership that Rejoin can restore.
type Former struct {
	// ID is the channel's database key.
	ID   int64 `json:"id"`
	Role Role  `json:"role"`
	// Private is the channel's visibility when the membership ended.
	Private bool `json:"private"`
}

// Memberships returns the memberships that RemoveFromAll would end. An owner is listed as an admin,
// because the channel passes to a successor. It omits those that a group gave, which return with it.
func Memberships(ctx context.Context, tx *txn.Tx, key nostr.PubKey) ([]Former, error) {
	rows, _ := tx.Conn.Query(ctx, sqlMemberships, tx.Community, key[:]) // rows reports the error
	list, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Former])
	if err != nil {
		return nil, fmt.Errorf("read channel memberships: %w", err)
	}
	return list, nil
}

// Rejoin restores a user's memberships. It skips the channels that are deleted or full, and those
// that have become private, whose owners made that choice without the user on the member list. It
// requires the community lock, and the caller must bump the community's ACL version.
// Store.SignMemberLists signs the new member lists.
func Rejoin(ctx context.Context, tx *txn.Tx, key nostr.PubKey, channels []Former) error {
	if len(channels) == 0 {
		return nil
	}
	rows, _ := tx.Conn.Query(ctx, sqlRejoin, // rows reports the error
		tx.Community, key[:], channels, MaxMembers, policy.MemberListDelay.Seconds())
	var h, role string
	if _, err := pgx.ForEachRow(rows, []any{&h, &role}, func() error {
		tx.Audit(audit.ChannelMemberSet, audit.User(key).In(h).With("role", role).With("cause", "unban"))
		return nil
	}); err != nil {
		return fmt.Errorf("restore channel memberships: %w", err)
	}
	return nil
}
