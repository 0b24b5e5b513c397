package offboarding

import (
	"context"
	"errors"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// reinstate lifts every refusal of the person whom name selects. See api.ReinstateRequest.
func (s *Server) reinstate(ctx context.Context, tx *txn.Tx, name string) (out api.Reinstatement, err error) {
	p, byKey, err := find(ctx, tx.Reader, name)
	if err != nil {
		return out, err
	}
	if p.ID != "" && !p.Active {
		out.Reactivated = true
		if err := s.Accounts.SetActive(ctx, tx, p, true); err != nil {
			return out, err
		}
	}
	if !byKey { // an operator who names a current key vouches for it
		if out.KeyDetached, err = s.Accounts.DetachUnusableKey(ctx, tx, p); err != nil {
			return out, err
		}
	}
	object := audit.Object{Type: "person", ID: p.ID}
	if !p.PubKey.IsZero() && !out.KeyDetached {
		out.PubKey = p.PubKey
		object = audit.User(p.PubKey).With("person", p.ID)
		if out.Unbanned, err = moderation.Reinstate(ctx, tx, p.PubKey); err != nil {
			return out, err
		}
		role, err := tx.ActiveRole(ctx, p.PubKey)
		if err != nil {
			return out, err
		}
		out.Role = string(role)
	}
	tx.Audit(audit.UserReinstated, object.With("unbanned", strconv.FormatBool(out.Unbanned)).
		With("key_detached", strconv.FormatBool(out.KeyDetached)))
	return out, nil
}

// find returns the account that name selects. For a key without an account, only PubKey is set. byKey reports
// whether name is the key of the result, and has not been replaced.
func find(ctx context.Context, r txn.Reader, name string) (p account.Person, byKey bool, err error) {
	key, err := nip19.ParsePubKey(name)
	if err != nil {
		p, err = account.ByName(ctx, r, name)
		return p, false, err
	}
	current, err := r.CurrentKey(ctx, key)
	if err != nil {
		return p, false, err
	}
	p, err = account.ByKey(ctx, r, key) // an account stays with a replaced key that was unlinked during a ban
	if errors.Is(err, account.ErrNotFound) {
		p, err = account.ByKey(ctx, r, current)
	}
	if errors.Is(err, account.ErrNotFound) {
		return account.Person{PubKey: current}, true, nil
	}
	return p, key == current, err
}
