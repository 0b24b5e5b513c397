package membership

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlMoveAgents gives the agents of key $2 to key $3, with its revocations, and deletes the agents' API
// tokens.
var sqlMoveAgents = stmt.Query3[tenant.ID, nostr.PubKey, nostr.PubKey, nostr.PubKey](`
WITH moved AS (
    UPDATE ingest.agents SET owner = $3, suspended = true, until = '-infinity'
    WHERE owner = $2 AND community_id = $1 AND NOT provisional RETURNING pubkey
), revoked AS (
    INSERT INTO ingest.revoked_agents (community_id, owner, pubkey)
    SELECT $1, $3, r.pubkey FROM ingest.revoked_agents r WHERE r.community_id = $1 AND r.owner = $2
    ON CONFLICT DO NOTHING
), tokens AS (
    DELETE FROM ingest.credentials WHERE community_id = $1 AND issuer = ANY (ARRAY(SELECT pubkey FROM moved))
)
SELECT pubkey FROM moved`, stmt.Uses("agents_owner", "credentials_issuer", "revoked_agents_pkey"))

// roleOrder lists the roles from lowest to highest.
var roleOrder = []policy.Role{"", policy.RoleGuest, policy.RoleMember, policy.RoleAdmin, policy.RoleOwner}

// Inherit gives successor the role of old, unless its own is higher, and the agents of old. A thief
// may have attested any of them, so each is suspended until successor attests it.
func Inherit(ctx context.Context, tx *txn.Tx, old, successor nostr.PubKey) error {
	role, err := tx.StoredRole(ctx, old)
	if err != nil {
		return err
	}
	own, err := tx.StoredRole(ctx, successor)
	if err != nil {
		return err
	}
	if IsHigher(role, own) {
		if err := Put(ctx, tx, successor, role); err != nil {
			return err
		}
	}
	agents, err := sqlMoveAgents(tx.Community, old, successor).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("move agents: %w", err)
	}
	for _, agent := range agents {
		if err := deleteInvitesBy(ctx, tx, agent); err != nil {
			return err
		}
	}
	return tx.Revoke(ctx, agents...)
}
