package account

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// RenewalInterval is how often the provider is asked about each person.
	RenewalInterval = 5 * time.Minute
	// MinLease is how long a sign-in or renewal is valid at least. Leases are up to leaseSpread longer,
	// so that a provider outage does not end them all at once.
	MinLease    = 24 * time.Hour
	leaseSpread = 8 * time.Hour
	// unrenewableLease is the lease of a sign-in that lacks the refresh token that others have brought.
	unrenewableLease = time.Hour
)

const (
	// endSession is the SET clause that stops a person's renewals.
	endSession = `session = session + 1, sid = NULL, refresh_token = NULL, renew_at = NULL, failures = 0`

	// Index: people_pkey.
	sqlEndSession = `UPDATE ingest.people SET ` + endSession + ` WHERE community_id = $1 AND id = $2`

	// Index: leases_pkey.
	sqlEndLease = `
UPDATE ingest.leases SET until = '-infinity' WHERE community_id = $1 AND pubkey = $2 AND until > '-infinity'`

	// Creates a lease that has ended, or ends the key's lease. Index: leases_pkey.
	sqlCreateLease = `
INSERT INTO ingest.leases (community_id, pubkey) VALUES ($1, $2)
ON CONFLICT (community_id, pubkey) DO UPDATE SET until = '-infinity'`

	// Index: leases_pkey.
	sqlGrantLease = `
INSERT INTO ingest.leases (community_id, pubkey, until) VALUES ($1, $2, now() + $3::interval)
ON CONFLICT (community_id, pubkey) DO UPDATE SET until = excluded.until`

	// Extends a lease that no reader can have seen as ended, so no cached denial needs to be dropped.
	// Index: leases_pkey.
	sqlExtendLease = `
UPDATE ingest.leases SET until = now() + $3::interval
WHERE community_id = $1 AND pubkey = $2 AND until > now() + interval '1 minute'`

	// Is sqlExtendLease for use without the community lock, if person $4 is still in session $5. Whatever ends a
	// session updates the person before the lease, so the row lock orders the two. Indexes: leases_pkey, people_pkey.
	sqlRenewLease = sqlExtendLease + `
    AND EXISTS (SELECT FROM ingest.people p WHERE p.community_id = $1 AND p.id = $4 AND p.session = $5 FOR SHARE)`

	// Cached decisions can outlast the new end, until Expire drops them. Index: leases_pkey.
	sqlShortenLease = `
UPDATE ingest.leases SET until = now() + $3::interval
WHERE community_id = $1 AND pubkey = $2 AND until > now() + $3::interval`

	// Returns whether key $2 has no refresh token although another key has one.
	// Indexes: people_pubkey, people_pkey.
	sqlLacksRefreshToken = `
SELECT p.refresh_token IS NULL
    AND EXISTS (SELECT FROM ingest.people other WHERE other.community_id = $1 AND other.refresh_token IS NOT NULL)
FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2`

	// Index: leases_until.
	sqlExpiredLeases = `
SELECT community_id FROM ingest.leases WHERE until > '-infinity' AND until <= now()
GROUP BY community_id ORDER BY min(until) LIMIT $1`

	// Indexes: leases_until, leases_pkey.
	sqlExpireLeases = `
UPDATE ingest.leases SET until = '-infinity' WHERE community_id = $1 AND pubkey = ANY (ARRAY(
    SELECT due.pubkey FROM ingest.leases due
    WHERE due.until > '-infinity' AND due.until <= now() AND due.community_id = $1 ORDER BY due.until LIMIT $2))
RETURNING pubkey`

	// Index: people_renewal.
	sqlDueCommunities = `
SELECT community_id FROM ingest.people WHERE renew_at <= now() GROUP BY community_id ORDER BY min(renew_at) LIMIT $1`

	// Moving renew_at keeps other replicas from using the same refresh token. An archived community's
	// renewals are only postponed, because a move leaves one behind whose tokens are in use elsewhere.
	// Indexes: people_renewal, people_pkey, communities_pkey.
	sqlClaimDue = `
WITH p AS (
    UPDATE ingest.people SET renew_at = now() + $3::interval
    WHERE community_id = $1 AND id = ANY (ARRAY(
        SELECT due.id FROM ingest.people due WHERE due.renew_at <= now() AND due.community_id = $1
        ORDER BY due.renew_at LIMIT $2 FOR UPDATE SKIP LOCKED))
    RETURNING *
)
SELECT ` + personColumns + ` FROM p
WHERE EXISTS (SELECT FROM ingest.communities c WHERE c.id = $1 AND c.archived_at IS NULL)`

	// Like sqlClaimDue for one account, unless a renewal has begun within $5. Index: people_subject.
	sqlClaimEarly = `
UPDATE ingest.people p SET renew_at = now() + $4::interval
WHERE p.community_id = $1 AND p.issuer = $2 AND p.subject = $3 AND p.renew_at < now() + $4::interval - $5::interval
RETURNING ` + personColumns

	// Index: people_pkey.
	sqlSaveToken = `UPDATE ingest.people SET refresh_token = $4 WHERE community_id = $1 AND id = $2 AND session = $3`

	// Index: people_sid.
	sqlBySID = `
SELECT ` + personColumns + ` FROM ingest.people p WHERE p.community_id = $1 AND p.issuer = $2 AND p.sid = $3`
)

// Reason says why a lease has ended. It is recorded in the audit log.
type Reason string

// Reasons for ending a lease.
const (
	Expired     Reason = "expired"      // it was not renewed in time
	Refused     Reason = "refused"      // the provider rejected the refresh token
	Unconfirmed Reason = "unconfirmed"  // the provider keeps failing for this person, but renews others
	NotAdmitted Reason = "not_admitted" // the person is no longer in an admitted group or domain
	LoggedOut   Reason = "logged_out"   // back-channel logout
	Deactivated Reason = "deactivated"  // SCIM
	KeyReplaced Reason = "key_replaced"
)

// leaseFor returns the length of a key's lease.
func leaseFor(key nostr.PubKey) time.Duration {
	return MinLease + leaseSpread*time.Duration(key[0])/256
}

// EndLease denies access to a person's key and its agents until the next sign-in, and closes their
// connections. It also revokes the person's credentials, or that sign-in would revive a thief's.
// Memberships remain.
func EndLease(ctx context.Context, tx *txn.Tx, p Person, reason Reason) error {
	return endLease(ctx, tx, p, reason, credential.Selection{})
}

// endLease is like EndLease, but revokes only some credentials.
func endLease(ctx context.Context, tx *txn.Tx, p Person, reason Reason, credentials credential.Selection) error {
	if reason != KeyReplaced { // that key never gets a lease again, and its agents pass to the new one
		if err := credential.Revoke(ctx, tx, p.PubKey, credentials); err != nil {
			return err
		}
	}
	if err := tx.Exec(ctx, "end session", sqlEndSession, tx.Community, p.ID); err != nil {
		return err
	}
	return suspend(ctx, tx, p, reason)
}

// suspend is like EndLease, but a renewal can restore the lease.
func suspend(ctx context.Context, tx *txn.Tx, p Person, reason Reason) error {
	tag, err := tx.Conn.Exec(ctx, sqlEndLease, tx.Community, p.PubKey[:])
	if err != nil {
		return fmt.Errorf("end lease: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return nil
	}
	tx.Audit(audit.LeaseEnded, p.object().With("reason", string(reason)))
	return revoke(ctx, tx, p.PubKey)
}

func revoke(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	if err := membership.RevokeWithAgents(ctx, tx, key); err != nil {
		return err
	}
	return tx.BumpACL(ctx, key)
}

// grantLease starts or extends a key's lease.
func grantLease(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	tag, err := tx.Conn.Exec(ctx, sqlExtendLease, tx.Community, key[:], leaseFor(key))
	if err != nil {
		return fmt.Errorf("extend lease: %w", err)
	}
	if tag.RowsAffected() > 0 {
		return nil
	}
	if err := tx.Exec(ctx, "grant lease", sqlGrantLease, tx.Community, key[:], leaseFor(key)); err != nil {
		return err
	}
	return tx.BumpACL(ctx, key)
}

// limitUnrenewable shortens a lease that cannot be renewed, unless the provider gives nobody a refresh
// token. Someone who is about to leave can avoid one by editing the scopes in the provider's URL.
func limitUnrenewable(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	var lacks bool
	if err := tx.Conn.QueryRow(ctx, sqlLacksRefreshToken, tx.Community, key[:]).Scan(&lacks); err != nil {
		return fmt.Errorf("check for refresh tokens: %w", err)
	}
	if !lacks {
		return nil
	}
	return tx.Exec(ctx, "shorten lease", sqlShortenLease, tx.Community, key[:], unrenewableLease)
}

// Expire closes the connections that depend on up to limit leases that have run out, in each of up to
// limit communities. Access checks do not wait for this. Renewals go on, and can restore the leases.
func (s *Store) Expire(ctx context.Context, limit int) error {
	communities, err := s.db.QueryIDs(ctx, sqlExpiredLeases, limit)
	for _, community := range communities {
		_, expireErr := s.db.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
			rows, _ := tx.Conn.Query(ctx, sqlExpireLeases, community, limit)
			keys, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
			for _, key := range keys {
				tx.Audit(audit.LeaseEnded, audit.User(nostr.PubKey(key)).With("reason", string(Expired)))
				if err := revoke(ctx, tx, nostr.PubKey(key)); err != nil {
					return err
				}
			}
			return err
		})
		if !errors.Is(expireErr, txn.ErrNoCommunity) {
			err = errors.Join(err, expireErr)
		}
	}
	return err
}

// DueCommunities returns up to limit communities that have renewals due, the most overdue first.
func (s *Store) DueCommunities(ctx context.Context, limit int) ([]tenant.ID, error) {
	return s.db.QueryIDs(ctx, sqlDueCommunities, limit)
}

// ClaimDue returns up to limit people whose renewal is due, and schedules their next one.
func (s *Store) ClaimDue(ctx context.Context, community tenant.ID, limit int) (due []Person, err error) {
	err = s.db.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		rows, _ := r.Conn.Query(ctx, sqlClaimDue, community, limit, RenewalInterval)
		due, err = pgx.CollectRows(rows, scanPerson)
		return err
	})
	return due, err
}

// ClaimEarly is like ClaimDue for one account whose renewal need not be due. It returns ErrNotFound if the
// account has no refresh token, or if a renewal that began within busy may be using it.
func (s *Store) ClaimEarly(
	ctx context.Context, provider Provider, subject string, busy time.Duration,
) (p Person, err error) {
	err = s.db.Precheck(ctx, provider.Community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		p, err = queryPerson(ctx, r, sqlClaimEarly, provider.Issuer, subject, RenewalInterval, busy)
		return err
	})
	return p, err
}

// RefreshToken decrypts p's refresh token.
func (s *Store) RefreshToken(p Person) (string, error) {
	return s.keyring.Open(p.sealedToken, p.label(purposeRefreshToken)...)
}

// SaveRefreshToken replaces p's refresh token, unless the session has ended since p was read.
func (s *Store) SaveRefreshToken(ctx context.Context, p Person, token string) error {
	sealed, err := s.keyring.Seal(token, p.label(purposeRefreshToken)...)
	if err != nil {
		return err
	}
	return s.db.Precheck(ctx, p.community, nostr.PubKey{}, func(r txn.Reader) error {
		_, err := r.Conn.Exec(ctx, sqlSaveToken, p.community, p.ID, p.session, sealed)
		return err
	})
}

// Renew extends p's lease because the provider has confirmed the account, or ends it if the claims no
// longer admit the person. It takes the community lock only if something has changed.
func (s *Store) Renew(ctx context.Context, provider Provider, p Person, claims Claims) error {
	role, refusal := provider.Admit(claims)
	if refusal != nil {
		return s.End(ctx, p, NotAdmitted)
	}
	if role == p.Role && claims.VerifiedEmail == p.VerifiedEmail && slices.Equal(claims.Groups, p.Groups) &&
		(claims.ExternalID == "" || claims.ExternalID == p.ExternalID) {
		var extended bool
		err := s.db.Precheck(ctx, p.community, nostr.PubKey{}, func(r txn.Reader) error {
			tag, err := r.Conn.Exec(ctx, sqlRenewLease, p.community, p.PubKey[:], leaseFor(p.PubKey), p.ID, p.session)
			extended = tag.RowsAffected() > 0
			return err
		})
		if err != nil || extended {
			return err
		}
	}
	return s.inSession(ctx, p, func(tx *txn.Tx, p Person) error {
		switch deactivated, err := isDeactivated(ctx, tx, p, claims); {
		case err != nil:
			return err
		case deactivated:
			return EndLease(ctx, tx, p, Deactivated)
		}
		_, err := s.apply(ctx, tx, p, claims, role, false)
		return err
	})
}

// End calls EndLease, unless the session has ended since p was read.
func (s *Store) End(ctx context.Context, p Person, reason Reason) error {
	return s.inSession(ctx, p, func(tx *txn.Tx, p Person) error { return EndLease(ctx, tx, p, reason) })
}

// inSession calls fn under the community lock, if the person is still in the session of p.
func (s *Store) inSession(ctx context.Context, p Person, fn func(*txn.Tx, Person) error) error {
	_, err := s.db.Modify(ctx, p.community, nostr.PubKey{}, func(tx *txn.Tx) error {
		current, err := ByID(ctx, tx.Reader, p.ID)
		if err != nil || current.session != p.session {
			return err
		}
		return fn(tx, current)
	})
	return err
}

// LogOut ends the lease of the account with the given subject or, without one, of the sign-in sid. It
// revokes what that sign-in has made, or all credentials if sid is empty. It ignores an unknown account,
// and returns ErrReplayed if the token has been used.
func (s *Store) LogOut(ctx context.Context, provider Provider, subject, sid string, token Once) error {
	_, err := s.db.Modify(ctx, provider.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		if err := token.use(ctx, tx); err != nil {
			return err
		}
		holder, err := credential.IssuerOfSID(ctx, tx.Reader, sid)
		if err != nil {
			return err
		}
		var p Person
		switch {
		case subject != "":
			p, err = queryPerson(ctx, tx.Reader, sqlBySubject, provider.Issuer, subject)
		case holder.IsZero():
			p, err = queryPerson(ctx, tx.Reader, sqlBySID, provider.Issuer, sid)
		default:
			p, err = ByKey(ctx, tx.Reader, holder)
		}
		switch {
		case errors.Is(err, ErrNotFound), err == nil && p.Issuer != provider.Issuer:
			return nil
		case err != nil:
			return err
		}
		return endLease(ctx, tx, p, LoggedOut, credential.Selection{SID: sid})
	})
	return err
}
