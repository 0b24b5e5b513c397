package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlMemberships = stmt.Query2[tenant.ID, nostr.PubKey, Former](`
SELECT c.id, CASE m.role WHEN 'owner' THEN 'admin' ELSE m.role END AS role, c.visibility = 'private' AS private
FROM ingest.channel_members m
JOIN ingest.channels_by_id($1, m.channel_id) AS c ON c.type <> 'dm'
WHERE m.community_id = $1 AND m.pubkey = $2 AND NOT m.from_group`, stmt.Uses("channel_members_pubkey"))

// sqlRestorable returns those of memberships $2 that can be restored.
var sqlRestorable = stmt.Query2[tenant.ID, []Former, Former](`
SELECT q.id, q.role, q.private FROM jsonb_to_recordset($2::jsonb) AS q (id bigint, role text, private boolean)
CROSS JOIN ingest.channels_by_id($1, q.id) AS c
WHERE q.private OR c.visibility = 'open'`)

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
	list, err := sqlMemberships(tx.Community, key).All(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("read channel memberships: %w", err)
	}
	return list, nil
}

// Rejoin restores a user's memberships. It skips the channels that are deleted, and those
// that have become private, whose owners made that choice without the user on the member list. It
// requires the community lock, and the caller must bump the community's ACL version.
// Store.SignMemberLists signs the new member lists.
func Rejoin(ctx context.Context, tx *txn.Tx, key nostr.PubKey, channels []Former) error {
	if len(channels) == 0 {
		return nil
	}
	channels, err := sqlRestorable(tx.Community, channels).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read former channels: %w", err)
	}
	seats := make([]seat, len(channels))
	for i, c := range channels {
		seats[i] = seat{c.ID, Member{Key: key, Role: c.Role}}
	}
	changes, err := putMembers(ctx, tx, seats, false)
	if err != nil {
		return err
	}
	affected, err := recordChanges(ctx, tx, changes)
	for _, c := range changes {
		auditMember(tx, affected[c.channel], c.Member, "unban")
	}
	return err
}
