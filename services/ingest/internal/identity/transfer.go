package identity

import (
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/signin/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Records that key $3 replaces key $2, and the keys that $2 replaced. A provisional attestation of
// $3 ends, so that it does not inherit a stranger's bans. Indexes: archived_identities_pkey, agents_pkey.
const sqlRetire = `
WITH earlier AS (
    UPDATE ingest.archived_identities SET replaced_by = $3 WHERE community_id = $1 AND replaced_by = $2
), attestation AS (
    DELETE FROM ingest.agents WHERE community_id = $1 AND pubkey = $3 AND provisional
)
INSERT INTO ingest.archived_identities (community_id, pubkey, replaced_by) VALUES ($1, $2, $3)
ON CONFLICT (community_id, pubkey) DO UPDATE SET replaced_by = $3, email_hash = NULL`

// Rejections of a transfer.
var (
	// Outranked rejects a transfer from or to a key whose role is not lower than the actor's.
	Outranked = policy.Restricted("you can transfer access only between keys with a lower role than yours")
	// AlreadyReplaced rejects a second transfer from one key.
	AlreadyReplaced = policy.Invalid("the key was already replaced; replace its successor instead")
	// AgentKey rejects a transfer from or to an agent.
	AgentKey = policy.Invalid("an agent's key cannot replace or be replaced; attest a new agent instead")
	// SuccessorBarred rejects a transfer to a key that could not use it.
	SuccessorBarred = policy.Invalid("the new key is banned or retired")
	// SuccessorRequired rejects a transfer that names no new key, if the relay cannot keep one.
	SuccessorRequired = policy.Invalid("name the new key: this person cannot get one through company sign-in").
				WithCode(errcode.SuccessorRequired)
	// ClaimantNotMember rejects giving an imported author to a key without access.
	ClaimantNotMember = policy.Invalid("only a member can claim an imported author")
)

// Transferred returns the OK response for a transfer to successor.
func Transferred(successor nostr.PubKey) policy.Verdict {
	return policy.Response(map[string]any{"replaced_by": successor.String()})
}

// executeTransfer applies a kind 9035 request that has a transfer tag.
func (s *Store) executeTransfer(ctx context.Context, tx *txn.Tx, r request) (policy.Verdict, error) {
	if role, err := tx.Role(ctx, tx.Actor); err != nil || !role.Moderates() {
		return moderation.ModeratorsOnly, err
	}
	old, err := readKey(ctx, tx, r.target)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case old.ReplacedBy != nil && (r.successor.IsZero() || r.successor == nostr.PubKey(old.ReplacedBy)):
		return Transferred(nostr.PubKey(old.ReplacedBy)), nil
	case old.ReplacedBy != nil:
		return AlreadyReplaced, nil
	case old.Agent:
		return AgentKey, nil
	}
	k := command.Replacement{Old: r.target, New: r.successor, Imported: old.Imported, Moderator: tx.Actor}
	if v, err := checkSuccessor(ctx, tx, k); err != nil || !v.Accepted() {
		return v, err
	}
	if allowed, err := outranks(ctx, tx, k); err != nil || !allowed {
		return Outranked, err
	}
	k.New, err = s.rebind(ctx, tx, k)
	switch {
	case errors.Is(err, account.ErrNoEscrow):
		return SuccessorRequired, nil
	case errors.Is(err, account.ErrKeyInUse):
		return policy.Invalid("the emergency key cannot belong to an account"), nil
	case err != nil:
		return policy.Verdict{}, err
	}
	if err := s.transfer(ctx, tx, k, answer(tx, k.Old, "admin")); err != nil || old.Archived {
		return Transferred(k.New), err
	}
	return Transferred(k.New), emitList(ctx, tx)
}

// rebind moves the old key's account at the provider, if it has one, and returns the new key. If k.New
// is zero, that is a new key in escrow. It writes nothing if it returns account.ErrNoEscrow or
// account.ErrKeyInUse.
func (s *Store) rebind(ctx context.Context, tx *txn.Tx, k command.Replacement) (nostr.PubKey, error) {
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
	}
	switch _, err := account.ByKey(ctx, tx.Reader, k.New); {
	case errors.Is(err, account.ErrNotFound):
		return k.New, s.people.Rebind(ctx, tx, person, k.New)
	case err != nil:
		return k.New, err
	}
	// The new key has an account of its own. The old account can start afresh, unless that would escape
	// a sanction: with the retired key, it cannot sign in.
	sanctions, err := moderation.SanctionsOf(ctx, tx.Reader, k.Old)
	switch {
	case err != nil:
		return k.New, err
	case sanctions.Any():
		return k.New, account.EndLease(ctx, tx, person, account.KeyReplaced)
	}
	return k.New, account.Detach(ctx, tx, person)
}

// checkSuccessor checks that k.New can receive a transfer.
func checkSuccessor(ctx context.Context, tx *txn.Tx, k command.Replacement) (policy.Verdict, error) {
	switch st, err := readKey(ctx, tx, k.New); {
	case err != nil, k.New.IsZero():
		return policy.Verdict{}, err
	case st.Agent:
		return AgentKey, nil
	case st.Banned && !st.Lapsed, tx.Key != nil && k.New == tx.Key.PubKey():
		return SuccessorBarred, nil
	case k.Imported && !st.Admitted && st.Role == "":
		return ClaimantNotMember, nil
	}
	return policy.Verdict{}, nil
}

// outranks reports whether the actor's role allows k. The actor must outrank the old key, and the new
// one unless that is the actor's own or claims an imported author. Those exceptions end if the new
// key would inherit a sanction.
func outranks(ctx context.Context, tx *txn.Tx, k command.Replacement) (bool, error) {
	if allowed, err := moderation.Outranks(ctx, tx, k.Old); err != nil || !allowed {
		return false, err
	}
	sanctions, err := moderation.SanctionsOf(ctx, tx.Reader, k.Old)
	if err != nil {
		return false, err
	}
	if !sanctions.Any() && (k.Imported || k.New == tx.Actor) || k.New.IsZero() {
		return true, nil
	}
	return moderation.Outranks(ctx, tx, k.New)
}

// transfer retires k.Old and moves its access to k.New. It completes and emits the announcement.
func (s *Store) transfer(ctx context.Context, tx *txn.Tx, k command.Replacement, announcement txn.Draft) error {
	if err := tx.Exec(ctx, "retire key", sqlRetire, tx.Community, k.Old[:], k.New[:]); err != nil {
		return err
	}
	sanctions, err := moderation.SanctionsOf(ctx, tx.Reader, k.Old)
	if err != nil {
		return err
	}
	if err := channel.ReplaceMember(ctx, tx, k, sanctions.FormerChannels); err != nil {
		return err
	}
	if err := membership.Inherit(ctx, tx, k.Old, k.New); err != nil {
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
	tx.Audit(action, audit.User(k.Old).With("replaced_by", k.New.String()))
	announcement.Tags = append(announcement.Tags, nostr.Tag{"replaced-by", k.New.String()}, nostr.Tag{"transfer"})
	tx.Emit(announcement)
	return tx.BumpACL(ctx)
}

// dismiss ends what a replaced key still has. That includes its verified addresses, which a thief may
// have added.
func dismiss(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	tx.Revoke(key)
	if err := forgetEmails(ctx, tx, key); err != nil {
		return err
	}
	return membership.Remove(ctx, tx, key)
}
