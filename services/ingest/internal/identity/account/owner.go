package account

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlExemptOwner deletes the lease of a key without an account.
var sqlExemptOwner = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.leases WHERE community_id = $1 AND pubkey = $2
    AND NOT EXISTS (SELECT FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2)`)

// sqlRequireLease gives a key an ended lease if sign-in is required, unless it has a lease or is an
// agent.
var sqlRequireLease = stmt.Exec2[tenant.ID, nostr.PubKey](`
INSERT INTO ingest.leases (community_id, pubkey)
SELECT $1, $2 FROM ingest.identity_providers p
WHERE p.community_id = $1 AND p.required AND ` + access.OwnerOf("$1", "$2") + ` IS NULL
ON CONFLICT DO NOTHING`)

// FollowOwnership must be called when an operator changes a key's role, where "" means no member. A new
// owner without an account has access until the settings are next saved. A former owner has to sign
// in like any member, even if theirs was the emergency key.
func FollowOwnership(ctx context.Context, tx *txn.Tx, key nostr.PubKey, before, after access.Role) error {
	statement := sqlRequireLease
	switch {
	case (before == access.RoleOwner) == (after == access.RoleOwner):
		return nil
	case after == access.RoleOwner:
		statement = sqlExemptOwner
	}
	tag, err := statement(tx.Community, key).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("update owner's lease: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return nil
	}
	return revoke(ctx, tx, key)
}
