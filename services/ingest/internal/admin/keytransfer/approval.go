package keytransfer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/recovery"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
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

type moderatorsArgs struct {
	Community        tenant.ID
	Target           nostr.PubKey
	Actor            nostr.PubKey
	Successor        nostr.PubKey
	Mode             api.TransferMode
	Tenure           time.Duration
	ApprovalLifetime time.Duration
}

// sqlModerators returns the moderators other than key @target and agents, and whether each is user
// @actor or has approved the transfer to key @successor in mode @mode. It reads all members, which is
// acceptable for a rare command. A banned moderator counts, or a ban would let an owner act alone.
var sqlModerators = stmt.Query[moderatorsArgs, moderator](`
SELECT m.pubkey, m.role = 'owner' AS owner, `+roleSince+` <= now() - @tenure::interval AS tenured,
    EXISTS (SELECT FROM ingest.people p WHERE p.community_id = @community AND p.pubkey = m.pubkey
        AND p.issuer = coalesce(provider.issuer, p.issuer)) AS has_account,
    provider.issuer IS NOT NULL AS needs_account,
    m.pubkey = @actor OR `+access.Admitted("@community", "m.pubkey")+` AND EXISTS (SELECT
        FROM ingest.transfer_approvals a
        WHERE a.community_id = @community AND a.pubkey = @target AND a.approver = m.pubkey AND a.successor = @successor
            AND a.mode = @mode
            AND a.approved_at >= greatest(`+roleSince+`, now() - @approval_lifetime::interval)) AS approves
FROM ingest.community_members m
LEFT JOIN ingest.identity_providers provider ON provider.community_id = @community
WHERE m.community_id = @community AND `+access.ModeratorRole("m.role")+` AND m.pubkey <> @target
    AND `+access.OwnerOf("@community", "m.pubkey")+` IS NULL AND NOT `+access.Retired("@community", "m.pubkey")+`
ORDER BY m.pubkey`, stmt.ScansCommunity("community_members"))

var sqlPendingTransfers = stmt.Query2[tenant.ID, time.Duration, api.PendingTransfer](`
SELECT a.pubkey, a.successor, a.mode, (array_agg(a.recovery_code ORDER BY a.approved_at DESC))[1] AS recovery_code,
    array_agg(a.approver ORDER BY a.approved_at) AS approved_by, max(a.approved_at) + $2::interval AS expires_at
FROM ingest.transfer_approvals a
CROSS JOIN ingest.community_members_by_pubkey($1, a.approver) AS m
WHERE a.community_id = $1 AND `+access.ModeratorRole("m.role")+`
    AND a.approved_at >= greatest(`+roleSince+`, now() - $2::interval)
GROUP BY a.pubkey, a.successor, a.mode
ORDER BY max(a.approved_at) DESC LIMIT 500`, stmt.ScansCommunity("transfer_approvals"))

var sqlIsModerator = stmt.Query2[tenant.ID, nostr.PubKey, bool](`SELECT ` + access.Moderator("$1", "$2"))

type approveArgs struct {
	Community        tenant.ID
	Target           nostr.PubKey
	Actor            nostr.PubKey
	Successor        nostr.PubKey
	Mode             api.TransferMode
	CodeText         string
	MaxApprovals     int
	ApprovalLifetime time.Duration
}

// sqlApprove stores nothing if the approver has @max_approvals other approvals that are newer than
// @approval_lifetime.
var sqlApprove = stmt.Exec[approveArgs](`
INSERT INTO ingest.transfer_approvals (community_id, pubkey, approver, successor, mode, recovery_code)
SELECT @community, @target, @actor, @successor, @mode, @code_text WHERE @max_approvals > (SELECT count(*)
    FROM ingest.transfer_approvals
    WHERE community_id = @community AND approver = @actor AND pubkey <> @target
        AND approved_at >= now() - @approval_lifetime::interval)
ON CONFLICT (community_id, pubkey, approver) DO UPDATE
SET successor = @successor, mode = @mode, recovery_code = @code_text, approved_at = now()`,
	stmt.ScansCommunity("transfer_approvals"))

var sqlExpireApprovals = stmt.Exec2[tenant.ID, time.Duration](`
DELETE FROM ingest.transfer_approvals
WHERE community_id = $1 AND approved_at < (SELECT public.confirmed_now()) - $2::interval`,
	stmt.ScansCommunity("transfer_approvals"))

var sqlClearApprovals = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.transfer_approvals WHERE community_id = $1 AND pubkey = $2`,
	stmt.Uses("transfer_approvals_pkey"))

var sqlWithdraw = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
DELETE FROM ingest.transfer_approvals WHERE community_id = $1 AND pubkey = $2 AND approver = $3`)

// sqlAllowsLoneOwner reports whether an owner may transfer key $2 without a second moderator. The lack of one is not
// enough, because an owner can demote the others. In a community that is younger than $3, nobody can have tenure yet,
// so its owner may assign the imported authors, none of whom has ever signed in.
var sqlAllowsLoneOwner = stmt.Query3[tenant.ID, nostr.PubKey, time.Duration, bool](`
SELECT allow_lone_transfer OR created_at > now() - $3::interval
    AND (SELECT i.imported FROM ingest.archived_identities i WHERE i.community_id = $1 AND i.pubkey = $2) IS TRUE
FROM ingest.communities WHERE id = $1`)

// NeedsOperator rejects the transfer of an owner who has no second moderator.
var NeedsOperator = policy.Restricted("a transfer needs two moderators who have had their role for 7 days; " +
	"without them, ask the relay's operator to set allow_lone_transfer").WithCode(errcode.SecondAdminRequired)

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
	args := moderatorsArgs{
		Community: tx.Community, Target: r.target, Actor: tx.Actor, Successor: r.successor, Mode: r.mode,
		Tenure: tenure, ApprovalLifetime: approvalLifetime,
	}
	all, err := sqlModerators(args).All(ctx, tx.Conn)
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
		return nil, policy.Restricted("a takeover needs two moderators who have had their role for 7 days").
			WithCode(errcode.SecondAdminRequired), nil
	case areTwoPeople(approving) && (!takeover || slices.Contains(approvers, r.successor)):
		return approvers, policy.Verdict{}, nil
	case !areTwoPeople(all) && slices.ContainsFunc(approving, func(m moderator) bool { return m.Owner }):
		if allowed, err := sqlAllowsLoneOwner(tx.Community, r.target, tenure).One(ctx, tx.Conn); err != nil || !allowed {
			return nil, NeedsOperator, err
		}
		return approvers, policy.Verdict{}, nil
	}
	v, err := s.recordApproval(ctx, tx, r)
	return nil, v, err
}

func (s *Store) recordApproval(ctx context.Context, tx *txn.Tx, r *request) (policy.Verdict, error) {
	args := approveArgs{
		Community: tx.Community, Target: r.target, Actor: tx.Actor, Successor: r.successor, Mode: r.mode,
		CodeText: r.codeText, MaxApprovals: maxApprovals, ApprovalLifetime: approvalLifetime,
	}
	tag, err := sqlApprove(args).Exec(ctx, tx.Conn)
	if err != nil {
		return policy.Verdict{}, fmt.Errorf("store approval: %w", err)
	}
	if tag.RowsAffected() == 0 {
		message := fmt.Sprintf("you have %d transfers that wait for approval; withdraw some first", maxApprovals)
		return policy.Restricted(message).WithCode(errcode.LimitReached), nil
	}
	s.record(ctx, tx, audit.TransferApproved,
		audit.User(r.target).With("successor", r.successor.String()).With("mode", string(r.mode)))
	return Pending, tx.Run(ctx, "delete expired approvals", sqlExpireApprovals(tx.Community, approvalLifetime))
}

// Handle registers the operations on transfers.
func (s *Store) Handle(m *httpapi.Mux) {
	m.Handle(api.ListTransfers, s.ListTransfers)
	m.Handle(api.WithdrawTransfer, s.WithdrawTransfer)
	m.Handle(api.GetEarlierProfile, s.earlierProfile)
	m.Handle(api.ListEarlierData, s.earlierData)
}

// ListTransfers implements api.ListTransfers.
func (s *Store) ListTransfers(ctx context.Context, c httpapi.Caller, _ api.Empty) (list api.TransferList, err error) {
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		var moderates bool
		if err := sqlIsModerator(r.Community, r.Actor).Scan(ctx, r.Conn, &moderates); err != nil {
			return err
		}
		if !moderates {
			return membership.ErrNotModerator
		}
		list.Transfers, err = sqlPendingTransfers(r.Community, approvalLifetime).All(ctx, r.Conn)
		return err
	})
	return list, err
}

// WithdrawTransfer implements api.WithdrawTransfer. Nobody can withdraw another's approval, or the
// thief of a moderator's key could block its replacement.
func (s *Store) WithdrawTransfer(ctx context.Context, c httpapi.Caller, in api.TransferRef) (api.Empty, error) {
	_, err := membership.AsModerator(ctx, s.db, c.Community, c.PubKey, stepup.None, func(tx *txn.Tx) error {
		tag, err := sqlWithdraw(tx.Community, in.PubKey, tx.Actor).Exec(ctx, tx.Conn)
		if tag.RowsAffected() > 0 {
			s.record(ctx, tx, audit.TransferWithdrawn, audit.User(in.PubKey))
		}
		return err
	})
	return api.Empty{}, err
}
