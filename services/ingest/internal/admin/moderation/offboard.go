package moderation

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Authority says who imposes a ban, which decides who can lift it.
type Authority int

const (
	// ByModerator marks a ban that a moderator with a higher role can lift.
	ByModerator Authority = iota
	// ByOperator marks a ban that only Reinstate lifts.
	ByOperator
	// ByProvider marks a deactivation, which Reactivate undoes. It keeps an earlier ban's reason and expiry.
	ByProvider
)

// longExpired is the postponed expiry of a ban whose only cause is a deactivation, in Unix seconds.
const longExpired = 1

// sqlResumeExpiry returns whether the ban has expired, or no row if the ban is permanent by itself.
var sqlResumeExpiry = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
UPDATE ingest.banned_pubkeys SET expires_at = postponed_expiry, postponed_expiry = NULL
WHERE community_id = $1 AND pubkey = $2 AND postponed_expiry IS NOT NULL
RETURNING expires_at <= public.confirmed_now()`)

// Authorize returns a *txn.RejectedError unless tx.Actor may ban target.
func Authorize(ctx context.Context, tx *txn.Tx, target nostr.PubKey, e stepup.Exemption) error {
	return asError(authorizeWithAgents(ctx, tx, target, e))
}

// Ban bans a key until the ban is lifted, and revokes the agents in tx.Effects.RevokedAgents. It authorizes
// nobody, but returns a *txn.RejectedError for the relay's key.
func Ban(ctx context.Context, tx *txn.Tx, key nostr.PubKey, reason string, by Authority) error {
	if tx.Key != nil && key == tx.Key.PubKey() {
		return &txn.RejectedError{Verdict: RelayProtected}
	}
	s := &Sanction{Target: key, Reason: reason, by: by}
	if by == ByProvider {
		earlier, err := SanctionsOf(ctx, tx.Reader, key)
		if err != nil {
			return err
		}
		s.Until = longExpired
		if earlier.Banned {
			s.Reason = earlier.Reason
			s.Until = earlier.Until
		}
	}
	if err := ban(ctx, tx, s); err != nil {
		return err
	}
	if err := recordOffboarding(ctx, tx, key, by); err != nil {
		return err
	}
	if err := revokeAgents(ctx, tx); err != nil {
		return err
	}
	return modlog.Append(ctx, tx, modlog.Entry{Action: modlog.Ban, PubKey: key[:], Reason: reason})
}

// recordOffboarding writes the journal, which learns of a deactivation from its audit record.
func recordOffboarding(ctx context.Context, tx *txn.Tx, key nostr.PubKey, by Authority) error {
	act := journal.Act{Kind: journal.Offboard, Target: key.String()}
	switch by {
	case ByProvider:
		return nil
	case ByOperator:
		act.Scope = journal.ByOperator
	case ByModerator:
	}
	return tx.Journal(ctx, act)
}

// Reactivate leaves a key's ban as it would be without the deactivation, and reports whether that lifted the ban.
// For example, a moderator's ban for a week stays until that week is over.
func Reactivate(ctx context.Context, tx *txn.Tx, key nostr.PubKey) (lifted bool, err error) {
	// The ban has missed what other services stored while it committed.
	if err := membership.RevokeDelegations(ctx, tx, key); err != nil {
		return false, err
	}
	expired, err := sqlResumeExpiry(tx.Community, key).One(ctx, tx.Conn)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return false, fmt.Errorf("resume expiry of ban: %w", err)
	}
	if !expired {
		return false, nil
	}
	if err := liftBans(ctx, tx, sqlUnbanPubKey(tx.Community, key)); err != nil {
		return false, err
	}
	return true, modlog.Append(ctx, tx, modlog.Entry{Action: modlog.Unban, PubKey: key[:]})
}

// Reinstate lifts the key's own ban for the operator, and reports whether it had a ban.
// It authorizes nobody, but returns a *txn.RejectedError if the key's account is deactivated.
func Reinstate(ctx context.Context, tx *txn.Tx, key nostr.PubKey) (bool, error) {
	sanctions, err := SanctionsOf(ctx, tx.Reader, key)
	if err != nil || !sanctions.Banned {
		return false, err
	}
	if err := asError(unban(ctx, tx, key, ByOperator)); err != nil {
		return false, err
	}
	return true, modlog.Append(ctx, tx, modlog.Entry{Action: modlog.Unban, PubKey: key[:]})
}
