package keytransfer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Records that key $3 replaces key $2, and the keys that $2 replaced. A provisional attestation of $3
// ends, so that it does not inherit a stranger's bans.
var sqlRetire = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
WITH earlier AS (
    UPDATE ingest.archived_identities SET replaced_by = $3 WHERE community_id = $1
        AND public.whole_community(community_id) AND replaced_by = $2
), attestation AS (
    DELETE FROM ingest.agents WHERE community_id = $1 AND pubkey = $3 AND provisional
), approvals AS (
    DELETE FROM ingest.transfer_approvals WHERE community_id = $1 AND pubkey = $2
)
INSERT INTO ingest.archived_identities (community_id, pubkey, replaced_by) VALUES ($1, $2, $3)
ON CONFLICT (community_id, pubkey) WHERE pubkey IS NOT NULL DO UPDATE SET replaced_by = $3, email_hash = NULL`,
	stmt.Uses("transfer_approvals_pkey"), stmt.ScansCommunity("archived_identities"))

// sqlHasPast returns whether key $2 has an account, agents or events in a channel. Being added to a
// channel does not count, because anyone can do that to a key.
var sqlHasPast = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM ingest.people WHERE community_id = $1 AND pubkey = $2)
    OR EXISTS (SELECT FROM ingest.agents WHERE owner = $2 AND community_id = $1)
    OR EXISTS (SELECT FROM (
        SELECT channel_id FROM ingest.events
        WHERE community_id = $1 AND author_key = ingest.author_key($2) AND pubkey = $2 OFFSET 0
    ) AS e WHERE channel_id IS NOT NULL)`, stmt.Uses("agents_owner", "events_author"))

// sqlServesHost returns whether the first known host in $2 is one of community $1.
var sqlServesHost = stmt.Query2[tenant.ID, []string, bool](`
SELECT coalesce((SELECT community_id = $1 FROM ingest.community_hosts
    WHERE host = ANY ($2::text[]) AND num_nulls(community_id) = 0 ORDER BY array_position($2, host::text) LIMIT 1),
    false)`, stmt.CrossesCommunities("community_hosts"))

// Rejections of a transfer.
var (
	// Outranked rejects a transfer from or to a key whose role is not lower than the actor's.
	Outranked = policy.Restricted("you can transfer access only between keys with a lower role than yours").
			WithCode(errcode.TargetOutranks)
	// AlreadyReplaced rejects a second transfer from one key.
	AlreadyReplaced = policy.Invalid("the key was already replaced; replace its successor instead").
			WithCode(errcode.KeyReplaced)
	// SuccessorInUse rejects replacing a key with one that is not fresh.
	SuccessorInUse = policy.Invalid("the new key is already in use in this community; the person must create another").
			WithCode(errcode.KeyInUse)
	// NoConsent rejects replacing a key with one that has not agreed to it.
	NoConsent = policy.Invalid(
		"the request needs a recovery code that the new key has made for this community in the last 7 days").
		WithCode(errcode.RecoveryCodeInvalid)
	// SuccessorRequired rejects a transfer that names no new key, if the relay cannot keep one.
	SuccessorRequired = policy.Invalid("name the new key with its recovery code: this person cannot get one " +
		"through company sign-in").
		WithCode(errcode.SuccessorRequired)
	// ClaimantNotMember rejects giving an imported author to a key without access.
	ClaimantNotMember = policy.Invalid("only a member can claim an imported author")
)

// Transferred returns the OK response for a transfer to successor.
func Transferred(successor nostr.PubKey) policy.Verdict {
	return policy.Response(map[string]any{"replaced_by": successor.String()})
}

// executeTransfer applies a kind 9035 request that has a transfer tag.
func (s *Store) executeTransfer(ctx context.Context, tx *txn.Tx, r *request) (policy.Verdict, error) {
	if role, err := tx.ActorRole(ctx, stepup.None); err != nil || !role.Moderates() {
		return moderation.ModeratorsOnly, err
	}
	old, err := readKey(ctx, tx, r.target)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case r.mode == api.TransferTakeover:
		return s.takeOver(ctx, tx, r, old)
	case old.ReplacedBy != nil && (r.successor.IsZero() || r.successor == nostr.PubKey(old.ReplacedBy)):
		return Transferred(nostr.PubKey(old.ReplacedBy)), nil
	case old.ReplacedBy != nil:
		return AlreadyReplaced, nil
	}
	approvers, v, err := s.authorize(ctx, tx, r, old)
	if approvers == nil {
		return v, err
	}
	k := command.Replacement{Old: r.target, New: r.successor, Imported: old.Imported, Moderator: tx.Actor}
	k.New, err = s.rebind(ctx, tx, k, r.mode)
	switch {
	case errors.Is(err, account.ErrNoEscrow):
		return SuccessorRequired, nil
	case errors.Is(err, account.ErrKeyInUse):
		return policy.Invalid("the emergency key cannot belong to an account"), nil
	case err != nil:
		return policy.Verdict{}, err
	}
	if err := s.transfer(ctx, tx, k, approvers, answer(tx, k.Old, "admin")); err != nil || old.Archived {
		return Transferred(k.New), err
	}
	return Transferred(k.New), emitList(ctx, tx)
}

// authorize returns the moderators on whose authority a replacement or claim can proceed. If there are
// none, the verdict is the response.
func (s *Store) authorize(
	ctx context.Context, tx *txn.Tx, r *request, old keyState,
) (approvers []nostr.PubKey, v policy.Verdict, err error) {
	switch {
	case r.successor.IsZero(): // only the person can use a key in escrow, so one moderator is enough
		approvers = []nostr.PubKey{tx.Actor}
		if allowed, err := anyOutranks(ctx, tx, r, approvers); err != nil || !allowed {
			return nil, Outranked, err
		}
		return approvers, v, nil
	case old.Imported:
		v, err = checkClaimant(ctx, tx, r.successor)
	default:
		v, err = checkSuccessor(ctx, tx, r)
	}
	if err != nil || !v.Accepted() {
		return nil, v, err
	}
	return s.approve(ctx, tx, r)
}

// rebind moves the old key's account at the provider, if it has one, and returns the new key. If k.New
// is zero, that is a new key in escrow. It writes nothing if it returns account.ErrNoEscrow or
// account.ErrKeyInUse.
func (s *Store) rebind(
	ctx context.Context, tx *txn.Tx, k command.Replacement, mode api.TransferMode,
) (nostr.PubKey, error) {
	person, err := account.ByKey(ctx, tx.Reader, k.Old)
	switch {
	case errors.Is(err, account.ErrNotFound) && k.New.IsZero():
		return k.New, account.ErrNoEscrow
	case errors.Is(err, account.ErrNotFound):
		return k.New, nil
	case err != nil:
		return k.New, err
	case k.New.IsZero():
		return s.people.RebindEscrowed(ctx, tx, person)
	case mode != api.TransferUnlink:
		return k.New, s.people.Rebind(ctx, tx, person, k.New)
	}
	// The account can start afresh, unless that would escape a sanction: with the retired key, it cannot
	// sign in.
	sanctions, err := moderation.SanctionsOf(ctx, tx.Reader, k.Old)
	switch {
	case err != nil:
		return k.New, err
	case sanctions.Any():
		return k.New, account.EndLease(ctx, tx, person, account.KeyReplaced)
	}
	return k.New, s.people.Detach(ctx, tx, person)
}

// checkSuccessor checks that a replacement key is fresh and has consented. Clients show the old key's
// messages under the new one, so a moderator could otherwise put words in a member's mouth.
func checkSuccessor(ctx context.Context, tx *txn.Tx, r *request) (policy.Verdict, error) {
	var hasPast, ownHost bool
	if err := sqlHasPast(tx.Community, r.successor).Scan(ctx, tx.Conn, &hasPast); err != nil {
		return policy.Verdict{}, fmt.Errorf("read new key: %w", err)
	}
	hosts := tenant.Candidates(r.code.Host)
	if err := sqlServesHost(tx.Community, hosts).Scan(ctx, tx.Conn, &ownHost); err != nil {
		return policy.Verdict{}, fmt.Errorf("resolve host: %w", err)
	}
	switch st, err := readKey(ctx, tx, r.successor); {
	case err != nil:
		return policy.Verdict{}, err
	case r.code.PubKey != r.successor, !ownHost, !r.code.ValidAt(time.Unix(tx.Now, 0)):
		return NoConsent, nil
	case hasPast, st.Role != "", st.Agent, st.LockedOut && !st.Lapsed, r.successor == tx.Key.PubKey():
		return SuccessorInUse, nil
	}
	return policy.Verdict{}, nil
}

// checkClaimant checks that a user can be given an imported author.
func checkClaimant(ctx context.Context, tx *txn.Tx, user nostr.PubKey) (policy.Verdict, error) {
	st, err := readKey(ctx, tx, user)
	isRelay := tx.Key != nil && user == tx.Key.PubKey()
	if st.Agent || isRelay || st.LockedOut && !st.Lapsed || !st.Admitted && st.Role == "" {
		return ClaimantNotMember, err
	}
	return policy.Verdict{}, err
}

// anyOutranks reports whether one of the moderators could ban the target, and also the successor if
// that would inherit a sanction.
func anyOutranks(ctx context.Context, tx *txn.Tx, r *request, moderators []nostr.PubKey) (bool, error) {
	sanctions, err := moderation.SanctionsOf(ctx, tx.Reader, r.target)
	if err != nil {
		return false, err
	}
	for _, key := range moderators {
		as := *tx
		as.Actor = key
		allowed, err := moderation.Outranks(ctx, &as, r.target)
		if allowed && sanctions.Any() && r.mode != api.TransferTakeover {
			allowed, err = moderation.Outranks(ctx, &as, r.successor)
		}
		if err != nil || allowed {
			return allowed, err
		}
	}
	return false, nil
}

// approved adds the approvers of a transfer to its audit object.
func approved(object audit.Object, approvers []nostr.PubKey) audit.Object {
	var keys []string
	for _, key := range approvers {
		keys = append(keys, key.String())
	}
	return object.With("approved_by", strings.Join(keys, ","))
}

// merge replaces a key in escrow with the key that its account has moved to. It needs no moderator.
func (s *Store) merge(ctx context.Context, tx *txn.Tx, m account.Move) error {
	announcement := txn.Draft{Kind: nostr.KindIdentityArchived, Tags: nostr.Tags{
		{"-"}, {"p", m.From.String()}, {"consent", "relay"}, {"reason", "moved"},
	}}
	k := command.Replacement{Old: m.From, New: m.To, Merge: true}
	if err := s.transfer(ctx, tx, k, nil, announcement); err != nil {
		return err
	}
	return emitList(ctx, tx)
}

// transfer retires k.Old and moves its access to k.New. It completes and emits the announcement.
func (s *Store) transfer(
	ctx context.Context, tx *txn.Tx, k command.Replacement, approvers []nostr.PubKey, announcement txn.Draft,
) error {
	if err := tx.Run(ctx, "retire key", sqlRetire(tx.Community, k.Old, k.New)); err != nil {
		return err
	}
	if err := moderation.Disown(ctx, tx, k.Old); err != nil {
		return err
	}
	sanctions, err := moderation.SanctionsOf(ctx, tx.Reader, k.Old)
	if err != nil {
		return err
	}
	if err := channel.ReplaceMember(ctx, tx, k); err != nil {
		return err
	}
	if err := membership.Inherit(ctx, tx, k); err != nil {
		return err
	}
	if err := s.features.Replace(ctx, tx, k); err != nil {
		return err
	}
	if err := sanctions.Move(ctx, tx, k); err != nil {
		return err
	}
	action := audit.IdentityClaimed
	if !k.Imported {
		action = audit.IdentityReplaced
		if err := dismiss(ctx, tx, k.Old); err != nil {
			return err
		}
	}
	if !k.Merge { // that has its own record, after which a restore need not ban the old key
		s.record(ctx, tx, action, approved(audit.User(k.Old).With("replaced_by", k.New.String()), approvers))
	}
	announcement.Tags = append(announcement.Tags, nostr.Tag{"replaced-by", k.New.String()}, nostr.Tag{"transfer"})
	tx.Emit(announcement)
	return tx.BumpACL(ctx)
}

// dismiss ends what a replaced key still has. That includes its verified addresses, which a thief may
// have added.
func dismiss(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	if err := tx.Revoke(ctx, key); err != nil {
		return err
	}
	if err := forgetEmails(ctx, tx, key); err != nil {
		return err
	}
	return membership.Remove(ctx, tx, key)
}
