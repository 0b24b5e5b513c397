// Package escrow seals the keys that the relay holds for people, and uses them for the holder of a credential
// (ADR 105). Package account stores the sealed keys.
package escrow

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlAllowsExport = stmt.Query1[tenant.ID, bool](`SELECT key_export FROM ingest.communities WHERE id = $1`)

var (
	// ErrKeyNotHeld refuses to use the key of a person who holds it themselves.
	ErrKeyNotHeld = fault.New(fault.Restricted, "the relay does not hold your key, so it cannot sign for you").
			WithCode(errcode.KeyNotHeld)
	errExportOff = fault.New(fault.Restricted,
		"this community does not allow exporting keys; an owner can turn on key_export").WithCode(errcode.KeyExportDisabled)
	errExportAge = fault.New(fault.Restricted, "sign in again in a browser to export your key").
			WithCode(errcode.RecentSignInRequired)
)

// Server serves the operations on escrowed keys. It is safe for concurrent use.
type Server struct {
	*credential.Server

	// EscrowedKey returns the key that the relay holds for a user, or nil if it holds none.
	EscrowedKey func(context.Context, txn.Reader, nostr.PubKey) (*nostr.SecretKey, error)
}

// Handle registers the operations on escrowed keys.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.AttestAgent, s.attest)
	m.Handle(api.EncryptForSelf, s.cipher(nip44.Encrypt))
	m.Handle(api.DecryptForSelf, s.cipher(nip44.Decrypt))
	m.Handle(api.ExportKey, s.export)
}

// heldKey returns the escrowed key of user, or ErrKeyNotHeld.
func (s *Server) heldKey(ctx context.Context, r txn.Reader, user nostr.PubKey) (*nostr.SecretKey, error) {
	key, err := s.EscrowedKey(ctx, r, user)
	if err == nil && key == nil {
		return nil, ErrKeyNotHeld
	}
	return key, err
}

// withKey calls fn with the escrowed key of the caller's session, under the community lock.
func (s *Server) withKey(ctx context.Context, c httpapi.Caller, fn func(*txn.Tx, *nostr.SecretKey) error) error {
	if c.Session == "" {
		return credential.ErrNeedsSession
	}
	return s.Modify(ctx, c, func(tx *txn.Tx) error {
		key, err := s.heldKey(ctx, tx.Reader, c.PubKey)
		if err != nil {
			return err
		}
		return fn(tx, key)
	})
}

func (s *Server) attest(ctx context.Context, c httpapi.Caller, in api.AttestRequest) (out api.Attested, err error) {
	err = s.withKey(ctx, c, func(tx *txn.Tx, key *nostr.SecretKey) (err error) {
		if out.Tag, err = auth.Attest(key, in.Agent, in.Conditions); err != nil {
			return fault.New(fault.Invalid, err.Error())
		}
		if err := credential.RecordAgent(ctx, tx, c.Session, in.Agent); err != nil {
			return err
		}
		tx.Audit(audit.AgentAttested, audit.User(in.Agent).With("owner", c.PubKey.String()).With("session", c.Session))
		return nil
	})
	return out, err
}

// cipher returns the handler that applies a NIP-44 function between the caller's key and itself.
func (s *Server) cipher(
	apply func(*nostr.SecretKey, nostr.PubKey, string) (string, error),
) httpapi.Handler[api.Text, api.Text] {
	return func(ctx context.Context, c httpapi.Caller, in api.Text) (out api.Text, err error) {
		if c.Session == "" {
			return out, credential.ErrNeedsSession
		}
		var key *nostr.SecretKey
		err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
			key, err = s.heldKey(ctx, r, c.PubKey)
			return err
		})
		if err != nil {
			return out, err
		}
		if out.Text, err = apply(key, c.PubKey, in.Text); err != nil {
			return out, fault.New(fault.Invalid, "text is not valid for NIP-44")
		}
		return out, nil
	}
}

func (s *Server) export(ctx context.Context, c httpapi.Caller, in api.KeyRequest) (out api.Text, err error) {
	err = s.withKey(ctx, c, func(tx *txn.Tx, key *nostr.SecretKey) error {
		allowed, err := sqlAllowsExport(tx.Community).One(ctx, tx.Conn)
		if err != nil {
			return fmt.Errorf("read key_export: %w", err)
		}
		recent, err := credential.IsRecentSignIn(ctx, tx, c.Session)
		switch {
		case err != nil:
			return err
		case !allowed:
			return errExportOff
		case !recent:
			return errExportAge
		}
		if out.Text, err = nip44.Encrypt(key, in.Recipient, key.Hex()); err != nil {
			return fault.New(fault.Invalid, "recipient is not a valid public key")
		}
		tx.Audit(audit.KeyReleased, audit.User(c.PubKey).With("session", c.Session))
		return nil
	})
	return out, err
}
