package membership

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// MaxRevokedAgents is the maximum number of keys that one user can revoke without owning them.
// Revoking an owned key always succeeds.
const MaxRevokedAgents = 1000

type revocationStateRow struct {
	Owned   bool
	Revoked int
}

var sqlRevocationState = stmt.Query3[tenant.ID, nostr.PubKey, nostr.PubKey, revocationStateRow](`
SELECT `+access.Owns("$1", "$2", "$3")+` AS owned,
    (SELECT count(*) FROM ingest.revoked_agents WHERE community_id = $1 AND owner = $2) AS revoked`,
	stmt.Uses("revoked_agents_pkey"))

// sqlRevokeAgent ends the attestation. The row of an owned key remains, so that the owner can still
// delete what was published with it. A hosted agent's key is destroyed. Returns whether a provisional
// attestation ended.
var sqlRevokeAgent = stmt.Query3[tenant.ID, nostr.PubKey, nostr.PubKey, bool](`
WITH revoked AS (
    INSERT INTO ingest.revoked_agents (community_id, owner, pubkey) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING
), expired AS (
    UPDATE ingest.agents SET until = '-infinity'
    WHERE community_id = $1 AND pubkey = $3 AND owner = $2 AND NOT provisional
), hosted AS (
    DELETE FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = $3 AND ` + access.Owns("$1", "$2", "$3") + `
), deleted AS (
    DELETE FROM ingest.agents WHERE community_id = $1 AND pubkey = $3 AND owner = $2 AND provisional RETURNING pubkey
)
SELECT EXISTS (SELECT FROM deleted) AS provisional`)

// AuthorizeRevocation checks that the actor may revoke key, and reports whether the actor owns it.
// Any other key can be revoked too, because an attestation can leak before its first use.
func AuthorizeRevocation(ctx context.Context, r txn.Reader, key nostr.PubKey) (owned bool, _ policy.Verdict, _ error) {
	row, err := sqlRevocationState(r.Community, r.Actor, key).One(ctx, r.Conn)
	owned = row.Owned
	if err != nil {
		return false, policy.Verdict{}, fmt.Errorf("read revoked agents: %w", err)
	}
	role, err := r.StoredRole(ctx, key)
	switch {
	case err != nil:
		return false, policy.Verdict{}, err
	case key == r.Actor:
		return false, policy.Invalid("you cannot revoke your own key"), nil
	case owned && role == policy.RoleOwner:
		return false, policy.Restricted("this agent owns the community; ask an operator to transfer it first"), nil
	case !owned && row.Revoked >= MaxRevokedAgents:
		return false, policy.Restricted(fmt.Sprintf("revoked agent limit reached (maximum %d)", MaxRevokedAgents)), nil
	}
	return owned, policy.Verdict{}, nil
}

// RevokeAgent voids every attestation of key by tx.Actor, including those that were never presented.
// If the actor owns the key, the caller must also ban it.
func RevokeAgent(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	var provisional bool
	if err := sqlRevokeAgent(tx.Community, tx.Actor, key).Scan(ctx, tx.Conn, &provisional); err != nil {
		return fmt.Errorf("revoke agent: %w", err)
	}
	if !provisional {
		return nil
	}
	if _, err := Kick(ctx, tx, key); err != nil {
		return err
	}
	return tx.BumpACL(ctx, key)
}
