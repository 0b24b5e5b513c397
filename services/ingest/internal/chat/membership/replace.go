package membership

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type moveAgentsArgs struct {
	Community tenant.ID
	Old, New  nostr.PubKey
	Suspend   bool
}

// sqlMoveAgents gives the agents of key @old to key @new, with its revocations. Suspending them deletes their API
// tokens.
var sqlMoveAgents = stmt.Query[moveAgentsArgs, nostr.PubKey](`
WITH moved AS (
    UPDATE ingest.agents
    SET owner = @new, suspended = suspended OR @suspend, until = CASE WHEN @suspend THEN '-infinity' ELSE until END
    WHERE owner = @old AND community_id = @community AND NOT provisional RETURNING pubkey
), revoked AS (
    INSERT INTO ingest.revoked_agents (community_id, owner, pubkey)
    SELECT @community, @new, r.pubkey FROM ingest.revoked_agents r WHERE r.community_id = @community AND r.owner = @old
    ON CONFLICT DO NOTHING
), tokens AS (
    DELETE FROM ingest.credentials
    WHERE community_id = @community AND issuer = ANY (ARRAY(SELECT pubkey FROM moved WHERE @suspend))
)
SELECT pubkey FROM moved`, stmt.Uses("agents_owner", "credentials_issuer", "revoked_agents_pkey"))

// roleOrder lists the roles from lowest to highest.
var roleOrder = []policy.Role{"", policy.RoleGuest, policy.RoleMember, policy.RoleAdmin, policy.RoleOwner}

// Inherit gives k.New the role of k.Old, unless its own is higher, and the agents of k.Old. A thief
// may have attested any of them, so each is suspended until k.New attests it. A merge only moves the agents.
func Inherit(ctx context.Context, tx *txn.Tx, k command.Replacement) error {
	args := moveAgentsArgs{Community: tx.Community, Old: k.Old, New: k.New, Suspend: !k.Merge}
	if k.Merge {
		return tx.Run(ctx, "move agents", sqlMoveAgents(args).Command)
	}
	role, err := tx.StoredRole(ctx, k.Old)
	if err != nil {
		return err
	}
	own, err := tx.StoredRole(ctx, k.New)
	if err != nil {
		return err
	}
	if IsHigher(role, own) {
		if err := Put(ctx, tx, k.New, role); err != nil {
			return err
		}
	}
	agents, err := sqlMoveAgents(args).All(ctx, tx.Conn)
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
