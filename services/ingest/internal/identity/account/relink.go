package account

import (
	"context"
	"errors"
	"fmt"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlSanctioned = stmt.Query3[tenant.ID, nostr.PubKey, nostr.PubKey, bool](`
SELECT ` + access.Barred("$1", "$2") + ` OR ` + access.Barred("$1", "$3") + `
    OR ` + access.TimedOutUntil("$1", "$2") + ` IS NOT NULL`)

var sqlShelveKey = stmt.Exec[setKeyArgs](`
INSERT INTO ingest.people (community_id, id, pubkey, escrowed_key) VALUES (@community, @id, @pubkey, @sealed_key)`)

// Errors of moving an account to another key. Their messages are meant for clients.
var (
	ErrSecondAccount = fault.New(fault.Restricted,
		"your account already has another key; use that key, or move the account to this one").
		WithCode(errcode.SecondAccount)

	errSanctioned = fault.New(fault.Restricted,
		"your account already has another key, and cannot move because of a ban or a timeout; ask an admin")
	errOldSignIn = fault.New(fault.Restricted,
		"your company's provider did not confirm that you have just signed in; sign out there, and try again")
)

// relink moves p from its key to l.OwnKey, which is a member's key without an account. That is the way back for a
// member whose first company sign-in has given them a second key. Each key keeps its role, channels and messages.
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
	if err := EndLease(ctx, tx, *p, Relinked); err != nil {
		return err
	}
	if err := s.shelveKey(ctx, tx, *p); err != nil {
		return err
	}
	previous := p.PubKey
	p.PubKey = l.OwnKey
	p.sealedKey = nil
	p.Escrowed = false
	p.Appointed = false
	p.Role = "" // the new key has not followed any claims yet
	tx.Actor = p.PubKey
	tx.Audit(audit.PersonRelinked, p.object().With("previous_key", previous.String()))
	return detach(ctx, tx, p.PubKey, p.Issuer)
}

func checkRelink(ctx context.Context, tx *txn.Tx, p Person, l Login) error {
	role, err := tx.StoredRole(ctx, l.OwnKey)
	if err != nil {
		return err
	}
	holder, err := ByKey(ctx, tx.Reader, l.OwnKey)
	switch {
	case err != nil && !errors.Is(err, ErrNotFound):
		return err
	case role == "", holder.Issuer == p.Issuer:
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

// shelveKey moves p's key to a row of its own, without an issuer. The row keeps the copy in escrow, which may be the
// only one. It also keeps the key's lease ended, or an exported copy would outlast the person's access.
func (s *Store) shelveKey(ctx context.Context, tx *txn.Tx, p Person) error {
	shelf := Person{ID: uuid.New().String(), communityUUID: p.communityUUID}
	args := setKeyArgs{Community: tx.Community, ID: shelf.ID, PubKey: &p.PubKey}
	if p.Escrowed {
		key, err := s.openKey(p)
		if err != nil {
			return err
		}
		if args.SealedKey, err = s.keyring.Seal(key.Hex(), shelf.label(purposeKey)...); err != nil {
			return err
		}
	}
	if err := tx.Run(ctx, "detach key", sqlSetKey(setKeyArgs{Community: tx.Community, ID: p.ID})); err != nil {
		return err
	}
	return tx.Run(ctx, "shelve key", sqlShelveKey(args))
}
