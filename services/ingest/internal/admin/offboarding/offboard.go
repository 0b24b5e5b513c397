// Package offboarding revokes a leaver's access in one step, and lets a person return (ADR 176).
//
// A function that takes a txn.Tx requires the community lock.
package offboarding

import (
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// deactivatedReason marks a ban that only a deactivation has caused, and that a reactivation therefore lifts.
const deactivatedReason = "deactivated by the identity provider"

// Offboard bans a person permanently, revokes all that package delegation lists, and ends their company
// sign-in. A replaced key stands for the person's current key. reason is for the list of bans.
//
// Offboard authorizes nobody, so it also offboards owners. It is idempotent. For the relay's own key, it returns a
// *txn.RejectedError.
func Offboard(ctx context.Context, tx *txn.Tx, key nostr.PubKey, reason string) error {
	key, err := tx.CurrentKey(ctx, key)
	if err != nil {
		return err
	}
	role, err := tx.Role(ctx, key)
	if err != nil {
		return err
	}
	p, err := account.ByKey(ctx, tx.Reader, key)
	if err == nil {
		err = account.EndLease(ctx, tx, p, account.Offboarded)
	}
	if err != nil && !errors.Is(err, account.ErrNotFound) {
		return err
	}
	if err := account.FollowOwnership(ctx, tx, key, role, ""); err != nil {
		return err
	}
	if err := delegation.RevokeAgents(ctx, tx, key); err != nil {
		return err
	}
	tx.Audit(audit.UserOffboarded, audit.User(key).With("role", string(role)))
	return moderation.Ban(ctx, tx, key, reason)
}

// FollowAccount offboards a person whose account has been deactivated, and lets a reactivated person return. A
// reactivation lifts no ban but the one that the deactivation imposed. Pass it to account.Store.OnActivation.
func FollowAccount(ctx context.Context, tx *txn.Tx, p account.Person) error {
	current, err := tx.CurrentKey(ctx, p.PubKey)
	if err != nil || current != p.PubKey { // the account was a thief's, and was unlinked from the person's new key
		return err
	}
	sanctions, err := moderation.SanctionsOf(ctx, tx.Reader, p.PubKey)
	if err != nil {
		return err
	}
	role, err := tx.Role(ctx, p.PubKey)
	if err != nil {
		return err
	}
	// Version 0.5.0 left a deactivated owner their role and channels. Their return must not destroy those.
	if p.Active && !sanctions.Banned && role != "" {
		return membership.RevokeDelegations(ctx, tx, p.PubKey)
	}
	reason := deactivatedReason
	if sanctions.Banned {
		reason = sanctions.Reason
	}
	if !p.Active || !sanctions.Banned { // version 0.5.0 deactivated people without offboarding them
		if err := Offboard(ctx, tx, p.PubKey, reason); err != nil {
			return err
		}
	}
	if !p.Active || reason != deactivatedReason {
		return nil
	}
	tx.Audit(audit.UserUnbanned, audit.User(p.PubKey).With("cause", "reactivation"))
	_, err = moderation.Unban(ctx, tx, p.PubKey)
	return err
}
