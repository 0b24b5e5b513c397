package moderation

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// revokedReason is the reason of the ban that ends an agent's access.
const revokedReason = "revoked by its owner"

// revokeAgentHandler handles kind 9037, with which an owner revokes a leaked agent key. The payload
// is that key.
var revokeAgentHandler = command.Handler[nostr.PubKey]{
	Kind:    nostr.KindRevokeAgent,
	Rules:   policy.CommandRules{AllowTimedOut: true, EmitBytes: policy.MaxEmitBytes},
	Parse:   command.ParseTarget,
	Execute: revokeAgentOnRequest,
	Action:  audit.AgentRevoked,
	Object:  func(_ *txn.Tx, key nostr.PubKey) audit.Object { return audit.User(key) },
}

func revokeAgentOnRequest(ctx context.Context, tx *txn.Tx, key nostr.PubKey) (policy.Verdict, error) {
	if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
		return policy.Verdict{}, err
	}
	return revokeAgent(ctx, tx, key)
}

// revokeAgent bans an owned key, because it may have access without the attestation: in an open
// community, or as a member in its own right.
func revokeAgent(ctx context.Context, tx *txn.Tx, key nostr.PubKey) (policy.Verdict, error) {
	owned, v, err := membership.AuthorizeRevocation(ctx, tx.Reader, key)
	if err != nil || !v.Accepted() {
		return v, err
	}
	if err := membership.RevokeAgent(ctx, tx, key); err != nil {
		return policy.Verdict{}, err
	}
	if owned {
		// Lifting the ban must not bring a leaked key back into its channels.
		if err := membership.Remove(ctx, tx, key); err != nil {
			return policy.Verdict{}, err
		}
		err = ban(ctx, tx, &Sanction{Target: key, Reason: revokedReason})
	}
	return policy.Response(map[string]any{"banned": owned}), err
}

// revokeAgents handles txn.Effects.RevokedAgents. It voids an attestation even if its owner's command would
// be rejected, or a thief could protect an agent by using up the limit on revocations.
func revokeAgents(ctx context.Context, tx *txn.Tx) error {
	actor := tx.Actor
	for _, agent := range tx.Effects.RevokedAgents {
		tx.Actor = agent.Owner
		v, err := revokeAgent(ctx, tx, agent.Key)
		if err == nil && !v.Accepted() {
			err = membership.RevokeAgent(ctx, tx, agent.Key)
		}
		tx.Actor = actor
		if err != nil {
			return err
		}
		tx.Audit(audit.AgentRevoked, audit.User(agent.Key))
	}
	tx.Effects.RevokedAgents = nil
	return nil
}
