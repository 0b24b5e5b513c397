package txn

import (
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// HoldsOwnKey is the statement that is true unless the relay keeps key $2 in escrow for community $1.
var HoldsOwnKey = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT coalesce((SELECT escrowed_key IS NULL FROM ingest.people WHERE community_id = $1 AND pubkey = $2), true)`)

// ActorRole returns the ActiveRole of tx.Actor, for a change that needs an owner or admin. If the actor is one, it
// also calls CheckSignIn.
func (tx *Tx) ActorRole(ctx context.Context, e stepup.Exemption) (policy.Role, error) {
	role, err := tx.ActiveRole(ctx, tx.Actor)
	if err != nil || !role.Moderates() {
		return role, err
	}
	return role, tx.CheckSignIn(ctx, e)
}

// CheckSignIn is stepup.Check for a change that tx.Actor may make only as an owner or admin. An event that the actor
// has signed passes. A command must call it before it writes, because stepup.ErrRequired becomes its verdict.
func (tx *Tx) CheckSignIn(ctx context.Context, e stepup.Exemption) error {
	if tx.SelfSigned {
		return nil
	}
	refusal := stepup.Check(ctx, tx.Conn, tx.Community, tx.Origin, e)
	if tx.Event == nil || !errors.Is(refusal, stepup.ErrRequired) {
		return refusal
	}
	// A gateway of 0.8.0 never sets SelfSigned. Only the actor can sign with a key that is not in escrow.
	switch own, err := HoldsOwnKey(tx.Community, tx.Actor).One(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("look for the key in escrow: %w", err)
	case !own:
		return refusal
	}
	return nil
}
