package keytransfer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/recovery"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// tenure is how long a moderator must have had their role to count as one of two people. An owner
	// could otherwise appoint a second key of their own, and approve with it at once.
	tenure = 7 * 24 * time.Hour
	// approvalLifetime is how long an approval waits for a second one.
	approvalLifetime = recovery.Lifetime
	// maxApprovals is the maximum number of waiting approvals by one moderator.
	maxApprovals = 200
)

// roleSince is when m, a row of ingest.community_members, got its role.
const roleSince = `coalesce(m.role_changed_at, m.added_at)`

var (
	// Returns the moderators other than key $2 and agents, and whether each is user $3 or has approved the
	// transfer to key $4 in mode $5. It reads all members, which is acceptable for a rare command.
	// Indexes: community_members_pkey, transfer_approvals_pkey, people_pubkey, identity_providers_pkey.
	sqlModerators = `
SELECT m.pubkey, m.role = 'owner' AS owner, ` + roleSince + ` <= now() - $6::interval AS tenured,
    EXISTS (SELECT FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = m.pubkey
        AND p.issuer = coalesce(provider.issuer, p.issuer) OFFSET 0) AS has_account,
    provider.issuer IS NOT NULL AS needs_account,
    m.pubkey = $3 OR ` + access.Admitted("$1", "m.pubkey") + ` AND EXISTS (SELECT FROM ingest.transfer_approvals a
        WHERE a.community_id = $1 AND a.pubkey = $2 AND a.approver = m.pubkey AND a.successor = $4 AND a.mode = $5
            AND a.approved_at >= greatest(` + roleSince + `, now() - $7::interval) OFFSET 0) AS approves
FROM ingest.community_members m
LEFT JOIN ingest.identity_providers provider ON provider.community_id = $1
WHERE m.community_id = $1 AND ` + access.ModeratorRole("m.role") + ` AND m.pubkey <> $2
    AND ` + access.OwnerOf("$1", "m.pubkey") + ` IS NULL
ORDER BY m.pubkey`

	// Indexes: transfer_approvals_pkey, community_members_pkey.
	sqlPendingTransfers = `
SELECT a.pubkey, a.successor, a.mode, (array_agg(a.recovery_code ORDER BY a.approved_at DESC))[1],
    array_agg(a.approver ORDER BY a.approved_at), max(a.approved_at) + $2::interval
FROM ingest.transfer_approvals a
JOIN ingest.community_members m ON m.community_id = $1 AND m.pubkey = a.approver
WHERE a.community_id = $1 AND ` + access.ModeratorRole("m.role") + `
    AND a.approved_at >= greatest(` + roleSince + `, now() - $2::interval)
GROUP BY a.pubkey, a.successor, a.mode
ORDER BY max(a.approved_at) DESC LIMIT 500`

	// Indexes: those of package access.
	sqlIsModerator = `SELECT ` + access.Moderator("$1", "$2")
)

// Index: transfer_approvals_pkey.
const (
	// Stores nothing if the approver has $7 other approvals that are newer than $8.
	sqlApprove = `
INSERT INTO ingest.transfer_approvals (community_id, pubkey, approver, successor, mode, recovery_code)
SELECT $1, $2, $3, $4, $5, $6 WHERE $7 > (SELECT count(*) FROM ingest.transfer_approvals
    WHERE community_id = $1 AND approver = $3 AND pubkey <> $2 AND approved_at >= now() - $8::interval)
ON CONFLICT (community_id, pubkey, approver) DO UPDATE
SET successor = $4, mode = $5, recovery_code = $6, approved_at = now()`

	sqlExpireApprovals = `
DELETE FROM ingest.transfer_approvals WHERE community_id = $1 AND approved_at < now() - $2::interval`

	sqlClearApprovals = `DELETE FROM ingest.transfer_approvals WHERE community_id = $1 AND pubkey = $2`

	sqlWithdraw = sqlClearApprovals + ` AND approver = $3`
)

// Pending is the OK response for a request that was recorded, and waits for another moderator.
var Pending = policy.Response(map[string]any{"pending": true})

// moderator is a row of sqlModerators.
type moderator struct {
	PubKey                   []byte
	Owner, Tenured           bool
	HasAccount, NeedsAccount bool
	Approves                 bool
}

// areTwoPeople reports whether the relay has grounds to take two of the moderators for different
// people. An owner's emergency key has no account and their everyday key has one, so those two kinds
// never add up.
func areTwoPeople(moderators []moderator) bool {
	var accounts, bareKeys int
	for _, m := range moderators {
		switch {
		case !m.Tenured:
		case m.HasAccount:
			accounts++
		case !m.NeedsAccount:
			bareKeys++
		}
	}
	return accounts >= 2 || bareKeys >= 2
}

// approve adds the actor's approval to those of a transfer to a named key. If they suffice, it writes
// nothing and returns the approvers. Otherwise it returns Pending or a rejection.
func (s *Store) approve(ctx context.Context, tx *txn.Tx, r *request) ([]nostr.PubKey, policy.Verdict, error) {
	rows, _ := tx.Conn.Query(ctx, sqlModerators,
		tx.Community, r.target[:], tx.Actor[:], r.successor[:], r.mode, tenure, approvalLifetime) // rows reports the error
	all, err := pgx.CollectRows(rows, pgx.RowToStructByName[moderator])
	if err != nil {
		return nil, policy.Verdict{}, fmt.Errorf("read approvals: %w", err)
	}
	approving := slices.DeleteFunc(slices.Clone(all), func(m moderator) bool { return !m.Approves })
	var approvers []nostr.PubKey
	for _, m := range approving {
		approvers = append(approvers, nostr.PubKey(m.PubKey))
	}
	takeover := r.mode == api.TransferTakeover
	switch allowed, err := anyOutranks(ctx, tx, r, approvers); {
	case err != nil:
		return nil, policy.Verdict{}, err
	case !slices.Contains(approvers, tx.Actor):
		return nil, policy.Restricted("an agent cannot approve a transfer, and neither can the key concerned"), nil
	case !allowed:
		return nil, Outranked, nil
	case takeover && !areTwoPeople(all):
		return nil, policy.Restricted("a takeover needs two moderators who have had their role for 7 days"), nil
	case areTwoPeople(approving) && (!takeover || slices.Contains(approvers, r.successor)):
		return approvers, policy.Verdict{}, nil
	case !areTwoPeople(all) && slices.ContainsFunc(approving, func(m moderator) bool { return m.Owner }):
		return approvers, policy.Verdict{}, nil // a small community must be able to recover a key
	}
	v, err := s.recordApproval(ctx, tx, r)
	return nil, v, err
}

func (s *Store) recordApproval(ctx context.Context, tx *txn.Tx, r *request) (policy.Verdict, error) {
	tag, err := tx.Conn.Exec(ctx, sqlApprove,
		tx.Community, r.target[:], tx.Actor[:], r.successor[:], r.mode, r.codeText, maxApprovals, approvalLifetime)
	if err != nil {
		return policy.Verdict{}, fmt.Errorf("store approval: %w", err)
	}
	if tag.RowsAffected() == 0 {
		message := fmt.Sprintf("you have %d transfers that wait for approval; withdraw some first", maxApprovals)
		return policy.Restricted(message).WithCode(errcode.LimitReached), nil
	}
	s.record(ctx, tx, audit.TransferApproved,
		audit.User(r.target).With("successor", r.successor.String()).With("mode", string(r.mode)))
	return Pending, tx.Exec(ctx, "delete expired approvals", sqlExpireApprovals, tx.Community, approvalLifetime)
}

// Handle registers the operations on transfers that wait for approval.
func (s *Store) Handle(m *httpapi.Mux) {
	httpapi.Handle(m, api.ListTransfers, s.ListTransfers)
	httpapi.Handle(m, api.WithdrawTransfer, s.WithdrawTransfer)
}

// ListTransfers implements api.ListTransfers.
func (s *Store) ListTransfers(ctx context.Context, c httpapi.Caller, _ api.Empty) (list api.TransferList, err error) {
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		var moderates bool
		if err := r.Conn.QueryRow(ctx, sqlIsModerator, r.Community, r.Actor[:]).Scan(&moderates); err != nil {
			return err
		}
		if !moderates {
			return membership.ErrNotModerator
		}
		rows, _ := r.Conn.Query(ctx, sqlPendingTransfers, r.Community, approvalLifetime) // rows reports the error
		list.Transfers, err = pgx.CollectRows(rows, scanPendingTransfer)
		return err
	})
	return list, err
}

func scanPendingTransfer(row pgx.CollectableRow) (t api.PendingTransfer, err error) {
	var key, successor []byte
	var approvers [][]byte
	if err := row.Scan(&key, &successor, &t.Mode, &t.RecoveryCode, &approvers, &t.ExpiresAt); err != nil {
		return t, err
	}
	t.PubKey = nostr.PubKey(key)
	t.Successor = nostr.PubKey(successor)
	for _, approver := range approvers {
		t.ApprovedBy = append(t.ApprovedBy, nostr.PubKey(approver))
	}
	return t, nil
}

// WithdrawTransfer implements api.WithdrawTransfer. Nobody can withdraw another's approval, or the
// thief of a moderator's key could block its replacement.
func (s *Store) WithdrawTransfer(ctx context.Context, c httpapi.Caller, in api.TransferRef) (api.Empty, error) {
	_, err := membership.AsModerator(ctx, s.db, c.Community, c.PubKey, func(tx *txn.Tx) error {
		tag, err := tx.Conn.Exec(ctx, sqlWithdraw, tx.Community, in.PubKey[:], tx.Actor[:])
		if tag.RowsAffected() > 0 {
			s.record(ctx, tx, audit.TransferWithdrawn, audit.User(in.PubKey))
		}
		return err
	})
	return api.Empty{}, err
}
