package account

import (
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlSanctioned = stmt.Query3[tenant.ID, nostr.PubKey, nostr.PubKey, bool](`
SELECT ` + access.Barred("$1", "$2") + ` OR ` + access.Barred("$1", "$3") + `
    OR ` + access.TimedOutUntil("$1", "$2") + ` IS NOT NULL`)

var sqlIsAgent = stmt.Query2[tenant.ID, nostr.PubKey, bool](`SELECT ` + access.OwnerOf("$1", "$2") + ` IS NOT NULL`)

var sqlHasScheduled = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM ingest.scheduled_sends WHERE community_id = $1 AND pubkey = $2)`,
	stmt.Uses("scheduled_sends_pkey"))

// Errors of moving an account to another key. Their messages are meant for clients.
var (
	ErrSecondAccount = fault.New(fault.Restricted,
		"your account already has another key; use that key, or move the account to this one").
		WithCode(errcode.SecondAccount)

	errSanctioned = fault.New(fault.Restricted,
		"your account already has another key, and cannot move because of a ban or a timeout; ask an admin")
	errScheduled = fault.New(fault.Restricted,
		"your account has scheduled messages, which cannot move; sign in without this key, and send or cancel them first")
	errOldSignIn = fault.New(fault.Restricted,
		"your company's provider did not confirm that you have just signed in; sign out there, and try again")
)

// relink moves p from its key to l.OwnKey, which is a member's key without an account. That is the way back for a
// member whose first company sign-in has given them a second key.
//
// If the second key is in escrow, the sign-in has proved both, and the first replaces it. Otherwise, the second keeps
// its place, or the thief of an account would get that. Its holder can move the account back.
func (s *Store) relink(ctx context.Context, tx *txn.Tx, p *Person, l Login) error {
	if err := checkRelink(ctx, tx, *p, l); err != nil {
		return err
	}
	// A demotion by hand limits the account, so it must be recorded before the demoted key is left behind.
	role, err := tx.StoredRole(ctx, p.PubKey)
	if err != nil {
		return err
	}
	if _, err := limitRole(ctx, tx, *p, role, p.Role); err != nil {
		return err
	}
	if err := resign(ctx, tx, *p); err != nil {
		return err
	}
	if p.Escrowed {
		if err := handOver(ctx, tx, *p, l.OwnKey); err != nil {
			return err
		}
	}
	if err := EndLease(ctx, tx, *p, Relinked); err != nil {
		return err
	}
	if err := s.releaseKey(ctx, tx, *p, &l.OwnKey); err != nil {
		return err
	}
	previous := *p
	p.PubKey = l.OwnKey
	p.sealedKey = nil
	p.Escrowed = false
	p.Appointed = false
	p.Role = "" // the new key has not followed any claims yet
	tx.Actor = p.PubKey
	tx.Audit(audit.PersonRelinked, p.object().With("previous_key", previous.PubKey.String()))
	if err := detach(ctx, tx, p.PubKey, p.Issuer); err != nil || !previous.Escrowed {
		return err
	}
	merge := journal.Act{Kind: journal.Merge, Target: previous.PubKey.String(), Value: p.PubKey.String()}
	if err := tx.Journal(ctx, merge); err != nil {
		return err
	}
	return s.onMerge(ctx, tx, Move{From: previous.PubKey, To: p.PubKey})
}

// handOver gives key all that p's key has delegated, which would end with its lease. It also gives key the role that p
// has beyond what the claims say, since those may have changed.
func handOver(ctx context.Context, tx *txn.Tx, p Person, key nostr.PubKey) error {
	switch scheduled, err := sqlHasScheduled(tx.Community, p.PubKey).One(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("read scheduled messages: %w", err)
	case scheduled: // p's key has signed them, and only that key could read their failure
		return errScheduled
	}
	if err := credential.SignOutEverywhere(ctx, tx, p.PubKey); err != nil {
		return err
	}
	if err := delegation.Move(ctx, tx, p.PubKey, key); err != nil {
		return err
	}
	role, err := tx.StoredRole(ctx, p.PubKey)
	if err != nil {
		return err
	}
	if role.Moderates() && rank(role) <= rank(p.Role) {
		role = access.RoleMember
	}
	own, err := tx.StoredRole(ctx, key)
	if err != nil || rank(role) <= rank(own) {
		return err
	}
	tx.Audit(audit.MemberRoleChanged, audit.User(key).With("role", string(role)))
	return membership.Put(ctx, tx, key, role)
}

func checkRelink(ctx context.Context, tx *txn.Tx, p Person, l Login) error {
	role, err := tx.StoredRole(ctx, l.OwnKey)
	if err != nil {
		return err
	}
	isAgent, err := sqlIsAgent(tx.Community, l.OwnKey).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read owner: %w", err)
	}
	holder, err := ByKey(ctx, tx.Reader, l.OwnKey)
	switch {
	case err != nil && !errors.Is(err, ErrNotFound):
		return err
	case role == "", isAgent, holder.Issuer == p.Issuer:
		return ErrOtherKey
	}
	switch sanctioned, err := sqlSanctioned(tx.Community, p.PubKey, l.OwnKey).One(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("read sanctions: %w", err)
	case sanctioned:
		return errSanctioned
	case !l.Move:
		return ErrSecondAccount
	}
	// As in issueSession, a thief who has the provider's cookie can remove the request to authenticate again.
	switch sends, err := sqlSendsAuthTime(tx.Community, p.Issuer).One(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("read issuers that send auth_time: %w", err)
	case (sends || l.HasAuthTime) && l.problem() != "":
		return errOldSignIn
	}
	return nil
}
