package txn

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Raising the version invalidates what every replica has cached about the community.
var sqlRaiseVersion = stmt.Exec1[tenant.ID](`
UPDATE commitlog.heads SET version = version + 1 WHERE community_id = $1`)

var sqlLockOwner = stmt.Exec1[string](`SELECT pg_advisory_xact_lock(hashtext('ingest.owner'), hashtext($1))`)

// QueueLock adds a statement to b that takes the community lock, and declares that the transaction
// may change who can write to the community.
func QueueLock(b *pgx.Batch, community tenant.ID) { sqlRaiseVersion(community).Queue(b) }

// LockOwner serializes the checks of how many communities a user owns, until the commit.
func (tx *Tx) LockOwner(ctx context.Context, owner nostr.PubKey) error {
	return tx.Run(ctx, "lock owner", sqlLockOwner(owner.String()))
}
