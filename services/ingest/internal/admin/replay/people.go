package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/offboarding"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// keyRepeater repeats an act whose target is a key.
type keyRepeater func(context.Context, *txn.Tx, journal.Act, nostr.PubKey) error

func onKey(repeat keyRepeater) Repeater {
	return func(ctx context.Context, tx *txn.Tx, a journal.Act) error {
		key, err := nostr.ParsePubKey(a.Target)
		if err != nil {
			return fmt.Errorf("read target: %w", err)
		}
		return repeat(ctx, tx, a, key)
	}
}

// onCurrentKey is like onKey for an act that follows its target to the key that has replaced it.
func onCurrentKey(repeat keyRepeater) Repeater {
	return onKey(func(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
		current, err := tx.CurrentKey(ctx, key)
		if err != nil {
			return err
		}
		return repeat(ctx, tx, a, current)
	})
}

func ban(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
	return moderation.RepeatBan(ctx, tx, &moderation.Sanction{Target: key, Reason: repeatedReason, Until: a.Time()},
		a.Reversed)
}

func timeOut(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
	return moderation.RepeatTimeout(ctx, tx, &moderation.Sanction{Target: key, Reason: repeatedReason, Until: a.Time()})
}

// banReplaced bans a replaced key. Only moderators can give the new key access, and an escrowed one is lost.
func banReplaced(ctx context.Context, tx *txn.Tx, _ journal.Act, key nostr.PubKey) error {
	current, err := tx.CurrentKey(ctx, key)
	if err != nil || current != key {
		return err
	}
	return moderation.RepeatBan(ctx, tx, &moderation.Sanction{Target: key, Reason: replacedReason}, false)
}

func revokeAgent(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
	owner, err := nostr.ParsePubKey(a.Scope)
	if err != nil {
		return fmt.Errorf("read owner: %w", err)
	}
	return moderation.RepeatRevocation(ctx, tx, owner, key)
}

func (r Replayer) deactivate(ctx context.Context, tx *txn.Tx, a journal.Act) error {
	switch p, err := account.ByID(ctx, tx.Reader, cmp.Or(a.Scope, a.Target)); {
	case errors.Is(err, account.ErrNotFound):
		return nil
	case err != nil:
		return err
	case !a.Reversed:
		return r.Accounts.SetActive(ctx, tx, p, false)
	case p.PubKey.IsZero():
		return nil
	default:
		return offboard(ctx, tx, a, p.PubKey)
	}
}

func offboard(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
	if a.Reversed {
		if err := delegation.RevokeAgents(ctx, tx, key); err != nil {
			return err
		}
		return moderation.RepeatBan(ctx, tx, &moderation.Sanction{Target: key}, true)
	}
	by := moderation.ByModerator
	if a.Scope == journal.ByOperator {
		by = moderation.ByOperator
	}
	return offboarding.Offboard(ctx, tx, key, repeatedReason, by)
}

// remove removes a member. One who has returned is added again, without the channels and powers that they lost.
func remove(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
	role, err := tx.StoredRole(ctx, key)
	if err != nil {
		return err
	}
	if err := account.FollowOwnership(ctx, tx, key, role, ""); err != nil {
		return err
	}
	tx.Audit(audit.MemberRemoved, audit.User(key))
	if _, err := membership.Kick(ctx, tx, key); err != nil || !a.Reversed || role == "" {
		return err
	}
	if role.Moderates() {
		role = policy.RoleMember
	}
	tx.Audit(audit.MemberAdded, audit.User(key).With("role", string(role)))
	return membership.Admit(ctx, tx, key, role)
}

func demote(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
	role := policy.Role(a.Value)
	before, err := tx.StoredRole(ctx, key)
	if err != nil || role == "" || !membership.IsHigher(before, role) {
		return err
	}
	tx.Audit(audit.MemberRoleChanged, audit.User(key).With("role", string(role)))
	if err := membership.Put(ctx, tx, key, role); err != nil {
		return err
	}
	return account.FollowOwnership(ctx, tx, key, before, role)
}

func unseat(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
	ch, err := channel.Load(ctx, tx, a.Scope, key)
	if err != nil || !ch.Exists || ch.TargetRole == "" {
		return err
	}
	if a.Reversed {
		return channel.RepeatDemotion(ctx, tx, a.Scope, key, ch.JoinRole())
	}
	left, err := channel.Remove(ctx, tx, ch, "restore", key)
	if err != nil {
		return err
	}
	var change channel.Change
	change.Left.Add(left...)
	if err := channel.Announce(ctx, tx, ch, change); err != nil {
		return err
	}
	return channel.Notify(ctx, tx, ch, nil, left)
}
