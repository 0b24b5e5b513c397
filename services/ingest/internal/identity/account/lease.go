package account

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// RenewalInterval is how often the provider is asked about each person.
	RenewalInterval = 5 * time.Minute
	// BatchInterval is the shortest time between two batches of a community's renewals.
	BatchInterval = time.Second
	// MaxPause is the longest time for which one answer of the provider stops a community's renewals.
	MaxPause = time.Hour
	// MinLease is how long a sign-in or renewal is valid at least. Leases are up to leaseSpread longer,
	// so that a provider outage does not end them all at once.
	MinLease    = 24 * time.Hour
	leaseSpread = 8 * time.Hour
	// MaxLease is how long a sign-in or renewal is valid at most.
	MaxLease = MinLease + leaseSpread
	// unrenewableLease is the lease of a sign-in that lacks the refresh token that others have brought.
	unrenewableLease = time.Hour
)

// endSession is the SET clause that stops a person's renewals.
const endSession = `session = session + 1, sid = NULL, refresh_token = NULL, renew_at = NULL, failures = 0,
    unanswered = 0`

var sqlEndSession = stmt.Exec2[tenant.ID, string](`
UPDATE ingest.people SET ` + endSession + ` WHERE community_id = $1 AND id = $2`)

var sqlEndLease = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.leases SET until = '-infinity' WHERE community_id = $1 AND pubkey = $2 AND until <> '-infinity'`)

// sqlCreateLease creates a lease that has ended, or ends the key's lease.
var sqlCreateLease = stmt.Exec2[tenant.ID, nostr.PubKey](`
INSERT INTO ingest.leases (community_id, pubkey) VALUES ($1, $2)
ON CONFLICT (community_id, pubkey) DO UPDATE SET until = '-infinity'`)

var sqlGrantLease = stmt.Exec3[tenant.ID, nostr.PubKey, time.Duration](`
INSERT INTO ingest.leases (community_id, pubkey, until) VALUES ($1, $2, now() + $3::interval)
ON CONFLICT (community_id, pubkey) DO UPDATE SET until = excluded.until`)

// Extends a lease that no reader can have seen as ended, so no cached denial needs to be dropped.
const extendLease = `
UPDATE ingest.leases SET until = now() + @lease::interval
WHERE community_id = @community AND pubkey = @pubkey AND until > now() + interval '1 minute'`

type extendLeaseArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	Lease     time.Duration
}

var sqlExtendLease = stmt.Exec[extendLeaseArgs](extendLease)

type renewLeaseArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	Lease     time.Duration
	ID        string
	Session   int64
}

// sqlRenewLease is sqlExtendLease for use without the community lock, if person @id is still in session @session.
// Whatever ends a session updates the person before the lease, so the row lock orders the two.
var sqlRenewLease = stmt.Exec[renewLeaseArgs](extendLease + `
    AND EXISTS (SELECT FROM ingest.people p WHERE p.community_id = @community AND p.id = @id
        AND p.session = @session FOR SHARE)`)

// Cached decisions can outlast the new end, until Expire drops them.
var sqlShortenLease = stmt.Exec3[tenant.ID, nostr.PubKey, time.Duration](`
UPDATE ingest.leases SET until = now() + $3::interval
WHERE community_id = $1 AND pubkey = $2 AND until > now() + $3::interval`)

// sqlLacksRefreshToken returns whether key $2 has no refresh token although another key has one.
var sqlLacksRefreshToken = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT p.refresh_token IS NULL
    AND EXISTS (SELECT FROM ingest.people other WHERE other.community_id = $1
        AND public.whole_community(other.community_id) AND other.refresh_token IS NOT NULL)
FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2`, stmt.ScansCommunity("people"))

var sqlExpiredLeases = stmt.Query1[int, tenant.ID](`
SELECT community_id FROM (
    SELECT * FROM ingest.leases WHERE until > '-infinity' AND until <= now() OFFSET 0
) AS due GROUP BY community_id ORDER BY min(until) LIMIT $1`, stmt.Uses("leases_until"),
	stmt.WallClock("the person stays a member"), stmt.CrossesCommunities("leases"))

var sqlExpireLeases = stmt.Query2[tenant.ID, int, []byte](`
UPDATE ingest.leases SET until = '-infinity' WHERE community_id = $1 AND pubkey = ANY (ARRAY(
    SELECT due.pubkey FROM ingest.leases due
    WHERE due.until > '-infinity' AND due.until <= now() AND due.community_id = $1 ORDER BY due.until LIMIT $2))
RETURNING pubkey`, stmt.Uses("leases_until"), stmt.ScansCommunity("leases"))

// A community that is paused must not take the place of one that can renew.
var sqlDueCommunities = stmt.Query1[int, tenant.ID](`
SELECT community_id FROM (
    SELECT community_id, min(renew_at) AS since FROM ingest.people WHERE renew_at <= now()
    GROUP BY community_id OFFSET 0
) AS due
WHERE (SELECT i.renew_after > now() FROM ingest.identity_providers i WHERE i.community_id = due.community_id)
    IS NOT TRUE
ORDER BY since LIMIT $1`,
	stmt.Uses("people_renewal"), stmt.WallClock("only renews leases"), stmt.CrossesCommunities("people"))

// sqlTakeTurn returns whether a batch may start now, and delays the next one by $2.
var sqlTakeTurn = stmt.Query2[tenant.ID, time.Duration, bool](`
WITH turn AS (
    UPDATE ingest.identity_providers SET renew_after = now() + $2::interval
    WHERE community_id = $1 AND (renew_after > now()) IS NOT TRUE RETURNING 1
)
SELECT EXISTS (SELECT FROM turn) OR NOT EXISTS (SELECT FROM ingest.identity_providers WHERE community_id = $1)`)

var sqlPause = stmt.Exec2[tenant.ID, time.Duration](`
UPDATE ingest.identity_providers SET renew_after = greatest(renew_after, now() + $2::interval) WHERE community_id = $1`)

// Moving renew_at keeps other replicas from using the same refresh token. An archived community's
// renewals are only postponed, because a move leaves one behind whose tokens are in use elsewhere.
var sqlClaimDue = stmt.Query3[tenant.ID, int, time.Duration, personRow](`
WITH p AS (
    UPDATE ingest.people SET renew_at = now() + $3::interval
    WHERE community_id = $1 AND id = ANY (ARRAY(
        SELECT due.id FROM ingest.people due WHERE due.renew_at <= now() AND due.community_id = $1
            AND public.whole_community(due.community_id)
        ORDER BY due.renew_at LIMIT $2 FOR UPDATE SKIP LOCKED))
    RETURNING *
)
SELECT `+personColumns+` FROM p
WHERE EXISTS (SELECT FROM ingest.communities c WHERE c.id = $1 AND c.archived_at IS NULL)`,
	stmt.Uses("people_renewal"), stmt.ScansCommunity("people"))

type claimEarlyArgs struct {
	Community       tenant.ID
	Issuer, Subject string
	Period, Busy    time.Duration
}

// Like sqlClaimDue for one account, unless a renewal has begun within @busy.
var sqlClaimEarly = stmt.Query[claimEarlyArgs, personRow](`
UPDATE ingest.people p SET renew_at = now() + @period::interval
WHERE p.community_id = @community AND p.issuer = @issuer AND p.subject = @subject
    AND p.renew_at < now() + @period::interval - @busy::interval
RETURNING ` + personColumns)

var sqlBySID = stmt.Query3[tenant.ID, string, string, personRow](`
SELECT `+personColumns+` FROM ingest.people p WHERE p.community_id = $1 AND p.issuer = $2 AND p.sid = $3`,
	stmt.Uses("people_sid"))

// Reason says why a lease has ended. It is recorded in the audit log.
type Reason string

// Reasons for ending a lease.
const (
	Expired     Reason = "expired"      // it was not renewed in time
	Refused     Reason = "refused"      // the provider rejected the refresh token
	Unconfirmed Reason = "unconfirmed"  // the provider keeps failing for this person, but renews others
	Unanswered  Reason = "unanswered"   // the provider rejected a refresh token whose successor may have been lost
	NotAdmitted Reason = "not_admitted" // the person is no longer in an admitted group or domain
	LoggedOut   Reason = "logged_out"   // back-channel logout
	Deactivated Reason = "deactivated"  // SCIM
	Offboarded  Reason = "offboarded"   // by a moderator or the operator
	KeyReplaced Reason = "key_replaced"
	Moved       Reason = "moved"    // to another issuer
	Relinked    Reason = "relinked" // the account has moved to another key
)

// leaseFor returns the length of a key's lease.
func leaseFor(key nostr.PubKey) time.Duration {
	return MinLease + leaseSpread*time.Duration(key[0])/256
}

// EndLease denies access to a person's key and its agents until the next sign-in, and closes their
// connections. It also revokes the person's credentials, or that sign-in would revive a thief's.
// Memberships remain, but an appointed owner whose claims no longer admit them becomes a member.
func EndLease(ctx context.Context, tx *txn.Tx, p Person, reason Reason) error {
	if reason == NotAdmitted {
		if err := resign(ctx, tx, p); err != nil {
			return err
		}
	}
	return endLease(ctx, tx, p, reason, credential.Selection{ByProvider: true})
}

// endLease is like EndLease, but revokes only some credentials.
func endLease(ctx context.Context, tx *txn.Tx, p Person, reason Reason, credentials credential.Selection) error {
	if reason != KeyReplaced { // that key never gets a lease again, and its agents pass to the new one
		if err := credential.Revoke(ctx, tx, p.PubKey, credentials); err != nil {
			return err
		}
	}
	if err := tx.Run(ctx, "end session", sqlEndSession(tx.Community, p.ID)); err != nil {
		return err
	}
	return suspend(ctx, tx, p, reason)
}

// suspend is like EndLease, but a renewal can restore the lease.
func suspend(ctx context.Context, tx *txn.Tx, p Person, reason Reason) error {
	tag, err := sqlEndLease(tx.Community, p.PubKey).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("end lease: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return nil
	}
	tx.Audit(audit.LeaseEnded, p.object().With("reason", string(reason)))
	return membership.RevokeWithAgents(ctx, tx, p.PubKey)
}

// grantLease starts or extends a key's lease.
func grantLease(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	args := extendLeaseArgs{Community: tx.Community, PubKey: key, Lease: leaseFor(key)}
	tag, err := sqlExtendLease(args).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("extend lease: %w", err)
	}
	if tag.RowsAffected() > 0 {
		return nil
	}
	if err := tx.Run(ctx, "grant lease", sqlGrantLease(tx.Community, key, leaseFor(key))); err != nil {
		return err
	}
	return tx.BumpACL(ctx, key)
}

// limitUnrenewable shortens a lease that cannot be renewed, unless the provider gives nobody a refresh
// token. Someone who is about to leave can avoid one by editing the scopes in the provider's URL.
func limitUnrenewable(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	var lacks bool
	if err := sqlLacksRefreshToken(tx.Community, key).Scan(ctx, tx.Conn, &lacks); err != nil {
		return fmt.Errorf("check for refresh tokens: %w", err)
	}
	if !lacks {
		return nil
	}
	return tx.Run(ctx, "shorten lease", sqlShortenLease(tx.Community, key, unrenewableLease))
}

// Expire closes the connections that depend on up to limit leases that have run out, in each of up to
// limit communities. Access checks do not wait for this. Renewals go on, and can restore the leases.
func (s *Store) Expire(ctx context.Context, limit int) error {
	communities, err := sqlExpiredLeases(limit).All(ctx, s.db.Pool)
	for _, community := range communities {
		_, expireErr := s.db.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
			keys, err := sqlExpireLeases(community, limit).All(ctx, tx.Conn)
			for _, key := range keys {
				if err := expire(ctx, tx, nostr.PubKey(key)); err != nil {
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

func expire(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	if err := tx.Run(ctx, "record outage", sqlFailedThroughout(tx.Community, key, giveUpAfter)); err != nil {
		return err
	}
	tx.Audit(audit.LeaseEnded, audit.User(key).With("reason", string(Expired)))
	return membership.RevokeWithAgents(ctx, tx, key)
}

// DueCommunities returns up to limit communities that have renewals due, the most overdue first.
func (s *Store) DueCommunities(ctx context.Context, limit int) ([]tenant.ID, error) {
	return sqlDueCommunities(limit).All(ctx, s.db.Pool)
}

// ClaimDue returns up to limit people whose renewal is due, and schedules their next one. It returns nobody within
// BatchInterval of an earlier call on any replica, or during a pause.
func (s *Store) ClaimDue(ctx context.Context, community tenant.ID, limit int) (due []Person, err error) {
	err = s.db.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		due = nil
		if isTurn, err := sqlTakeTurn(community, BatchInterval).One(ctx, r.Conn); err != nil || !isTurn {
			return err
		}
		return sqlClaimDue(community, limit, RenewalInterval).Each(ctx, r.Conn, func(row personRow) error {
			due = append(due, row.person())
			return nil
		})
	})
	return due, err
}

// ClaimEarly is like ClaimDue for one account whose renewal need not be due. It returns ErrNotFound if the
// account has no refresh token, or if a renewal that began within busy may be using it.
func (s *Store) ClaimEarly(
	ctx context.Context, provider Provider, subject string, busy time.Duration,
) (p Person, err error) {
	err = s.db.Precheck(ctx, provider.Community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		p, err = queryPerson(ctx, r, sqlClaimEarly(claimEarlyArgs{
			Community: r.Community, Issuer: provider.Issuer, Subject: subject, Period: RenewalInterval, Busy: busy,
		}))
		return err
	})
	return p, err
}

// PauseRenewals starts no renewal in a community for the given time, up to MaxPause. The leases run on unchanged.
func (s *Store) PauseRenewals(ctx context.Context, community tenant.ID, wait time.Duration) error {
	return s.exec(ctx, community, sqlPause(community, min(wait, MaxPause)))
}

// exec runs a statement without the community lock.
func (s *Store) exec(ctx context.Context, community tenant.ID, statement stmt.Command) error {
	return s.db.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
		_, err := statement.Exec(ctx, r.Conn)
		return err
	})
}

// RefreshToken decrypts p's refresh token.
func (s *Store) RefreshToken(p Person) (string, error) {
	return s.keyring.Open(p.sealedToken, p.label(purposeRefreshToken)...)
}

// Renew extends p's lease because the provider has confirmed the account, or ends it if the claims no
// longer admit the person. It takes the community lock only if something has changed.
func (s *Store) Renew(ctx context.Context, provider Provider, p Person, claims Claims) error {
	role, refusal := provider.Admit(claims)
	if refusal != nil {
		return s.End(ctx, p, NotAdmitted)
	}
	sameRole := role == p.Role && (role == access.RoleOwner || !p.Appointed)
	if sameRole && claims.VerifiedEmail == p.VerifiedEmail && slices.Equal(claims.Groups, p.Groups) &&
		(claims.ExternalID == "" || claims.ExternalID == p.ExternalID) {
		var extended bool
		err := s.db.Precheck(ctx, p.community, nostr.PubKey{}, func(r txn.Reader) error {
			args := renewLeaseArgs{
				Community: p.community, PubKey: p.PubKey, Lease: leaseFor(p.PubKey), ID: p.ID, Session: p.session,
			}
			tag, err := sqlRenewLease(args).Exec(ctx, r.Conn)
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
			return s.SetActive(ctx, tx, p, false)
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
			p, err = queryPerson(ctx, tx.Reader, sqlBySubject(tx.Community, provider.Issuer, subject))
		case holder.IsZero():
			p, err = queryPerson(ctx, tx.Reader, sqlBySID(tx.Community, provider.Issuer, sid))
		default:
			p, err = ByKey(ctx, tx.Reader, holder)
		}
		switch {
		case errors.Is(err, ErrNotFound), err == nil && p.Issuer != provider.Issuer:
			return nil
		case err != nil:
			return err
		}
		return endLease(ctx, tx, p, LoggedOut, credential.Selection{SID: sid, ByProvider: true})
	})
	return err
}
