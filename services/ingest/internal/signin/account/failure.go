package account

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// suspendAfter is the number of consecutive failures at which unclear refusals end a lease. Everyone
	// else has had one renewal between two of them, which shows whether the provider works.
	suspendAfter = 2
	// giveUpAfter is the number at which they also stop the renewals.
	giveUpAfter = int(MinLease / RenewalInterval)
	// witnesses is the size of the sample of other people. IDs are random.
	witnesses = 100
)

const (
	// Returns person $2's failures, whether they have a lease, and whether the provider renews at least half
	// of $3 others. Those who have had no renewal in the interval $4 since they signed in prove nothing.
	// Those who have lost their lease do not count, or departures would add up to an outage.
	// Indexes: people_pkey, leases_pkey.
	sqlWeighFailure = `
SELECT p.failures,
    EXISTS (SELECT FROM ingest.leases l WHERE l.community_id = $1 AND l.pubkey = p.pubkey AND l.until > now()),
    (SELECT coalesce(avg((others.failures = 0)::integer) >= 0.5, false) FROM (
        SELECT o.failures FROM ingest.people o
        WHERE o.community_id = $1 AND o.id <> $2 AND o.renew_at > o.signed_in_at + $4::interval
            AND EXISTS (SELECT FROM ingest.leases l
                WHERE l.community_id = $1 AND l.pubkey = o.pubkey AND l.until > now() OFFSET 0)
        ORDER BY o.id LIMIT $3) AS others)
FROM ingest.people p WHERE p.community_id = $1 AND p.id = $2`

	// Index: people_pkey.
	sqlCountFailure = `
UPDATE ingest.people SET failures = failures + 1 WHERE community_id = $1 AND id = $2 AND session = $3`

	// Returns whether person $2 has lost their lease between failures $3 and $4. Indexes: people_pkey, leases_pkey.
	sqlSuspended = `
SELECT p.failures >= $3 AND p.failures < $4
    AND NOT EXISTS (SELECT FROM ingest.leases l WHERE l.community_id = $1 AND l.pubkey = p.pubkey AND l.until > now())
FROM ingest.people p WHERE p.community_id = $1 AND p.id = $2`

	// Index: people_pkey.
	sqlClearFailures = `
UPDATE ingest.people SET failures = 0 WHERE community_id = $1 AND id = $2 AND session = $3 AND failures > 0`
)

// RenewalFailed records a failure that says nothing about p, such as a timeout. The lease runs on.
func (s *Store) RenewalFailed(ctx context.Context, p Person) error {
	return s.db.Precheck(ctx, p.community, nostr.PubKey{}, func(r txn.Reader) error {
		_, err := r.Conn.Exec(ctx, sqlCountFailure, p.community, p.ID, p.session)
		return err
	})
}

// RenewalUnclear records an answer that may be a refusal of p or a fault of the provider. If it is not the
// first, and the provider renews most others, p's lease ends. Renewals go on for a day, and can restore it.
func (s *Store) RenewalUnclear(ctx context.Context, p Person) error {
	var earlier int
	var leased, othersRenew bool
	err := s.db.Precheck(ctx, p.community, nostr.PubKey{}, func(r txn.Reader) error {
		return r.Conn.QueryRow(ctx, sqlWeighFailure, p.community, p.ID, witnesses, RenewalInterval).
			Scan(&earlier, &leased, &othersRenew)
	})
	switch {
	case err != nil:
		return fmt.Errorf("compare renewals: %w", err)
	case othersRenew && earlier+1 >= giveUpAfter:
		return s.End(ctx, p, Unconfirmed)
	case othersRenew && earlier+1 >= suspendAfter && leased:
		return s.inSession(ctx, p, func(tx *txn.Tx, p Person) error {
			if err := tx.Exec(ctx, "count failure", sqlCountFailure, tx.Community, p.ID, p.session); err != nil {
				return err
			}
			return suspend(ctx, tx, p, Unconfirmed)
		})
	}
	return s.RenewalFailed(ctx, p)
}

// settleSuspension must precede a sign-in. If unclear answers have ended p's lease although p can sign in,
// they were refusals, as after a password reset. The new lease must not revive a thief's credentials.
func settleSuspension(ctx context.Context, tx *txn.Tx, p Person) error {
	var suspended bool
	err := tx.Conn.QueryRow(ctx, sqlSuspended, tx.Community, p.ID, suspendAfter, giveUpAfter).Scan(&suspended)
	if err != nil {
		return fmt.Errorf("check for suspension: %w", err)
	}
	if !suspended {
		return nil
	}
	return EndLease(ctx, tx, p, Unconfirmed)
}

// RenewalSucceeded forgets p's failures.
func (s *Store) RenewalSucceeded(ctx context.Context, p Person) error {
	return s.db.Precheck(ctx, p.community, nostr.PubKey{}, func(r txn.Reader) error {
		_, err := r.Conn.Exec(ctx, sqlClearFailures, p.community, p.ID, p.session)
		return err
	})
}
