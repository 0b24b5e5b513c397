// Package offboarding revokes a leaver's access in one step, and lets a person return (ADR 176).
//
// A function that takes a txn.Tx requires the community lock.
package offboarding

import (
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// deactivatedReason is what moderators see in the list of bans.
const deactivatedReason = "deactivated by the identity provider"

// Offboard bans a person permanently, revokes all that package delegation lists, and ends their company
// sign-in. A replaced key stands for the person's current key. reason is for the list of bans, and
// by decides who can lift the ban.
//
// Offboard authorizes nobody, so it also offboards owners. It is idempotent. For the relay's own key, it returns a
// *txn.RejectedError.
func Offboard(ctx context.Context, tx *txn.Tx, key nostr.PubKey, reason string, by moderation.Authority) error {
	key, err := tx.CurrentKey(ctx, key)
	if err != nil {
		return err
	}
	role, err := tx.StoredRole(ctx, key)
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
	if err := delegation.RevokeAgents(ctx, tx, key); err != nil {
		return err
	}
	tx.Audit(audit.UserOffboarded, audit.User(key).With("role", string(role)))
	return moderation.Ban(ctx, tx, key, reason, by)
}

// Leave is like Offboard for tx.Actor, who must not be an owner. It bans the key only if the key has a company
// account, whose next sign-in would make it a member again. Anyone can make other keys, and their bans would
// crowd the moderators' list.
func Leave(ctx context.Context, tx *txn.Tx, reason string) error {
	key := tx.Actor
	switch _, err := account.ByKey(ctx, tx.Reader, key); {
	case err == nil:
		return Offboard(ctx, tx, key, reason, moderation.ByModerator)
	case !errors.Is(err, account.ErrNotFound):
		return err
	}
	role, err := tx.StoredRole(ctx, key)
	if err != nil {
		return err
	}
	if err := delegation.RevokeAgents(ctx, tx, key); err != nil {
		return err
	}
	tx.Audit(audit.UserOffboarded, audit.User(key).With("role", string(role)))
	if err := tx.Revoke(ctx, key); err != nil {
		return err
	}
	if err := membership.Remove(ctx, tx, key); err != nil {
		return err
	}
	return membership.RevokeDelegations(ctx, tx, key)
}

// FollowAccount offboards a person whose account has been deactivated, and lets a reactivated person return. A
// reactivation lifts no ban but the one that the deactivation imposed. Pass it to account.Store.OnActivation.
func FollowAccount(ctx context.Context, tx *txn.Tx, p account.Person) error {
	current, err := tx.CurrentKey(ctx, p.PubKey)
	if err != nil || current != p.PubKey { // the account was a thief's, and was unlinked from the person's new key
		return err
	}
	if !p.Active {
		return Offboard(ctx, tx, p.PubKey, deactivatedReason, moderation.ByProvider)
	}
	lifted, err := moderation.Reactivate(ctx, tx, p.PubKey)
	if lifted {
		tx.Audit(audit.UserUnbanned, audit.User(p.PubKey).With("cause", "reactivation"))
	}
	return err
}
