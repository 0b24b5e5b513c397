// Package keytransfer archives keys (NIP-IA), and transfers a key's access to another one. A transfer
// replaces a lost or stolen key, or gives an imported author's history to the person who wrote it.
// Unless the new key is in escrow, it needs two moderators (ADR 107).
//
// A function that takes a txn.Tx requires the community lock.
package keytransfer

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlKeyState returns a keyState.
var sqlKeyState = stmt.Query2[tenant.ID, nostr.PubKey, keyState](`
SELECT i.pubkey IS NOT NULL AS archived, coalesce(i.imported, false) AS imported, i.replaced_by,
    ` + access.OwnerOf("$1", "$2") + ` IS NOT NULL AS agent,
    CASE WHEN ` + access.HasBan("$1", "$2") + ` THEN '' ELSE ` + access.StoredRole("$1", "$2") + ` END AS role,
    ` + access.LockedOut("$1", "$2") + ` AS locked_out,
    ` + access.Lapsed("$1", "$2") + ` AS lapsed,
    ` + access.Admitted("$1", "$2") + ` AS admitted
FROM (SELECT) AS one
LEFT JOIN ingest.archived_identities i ON i.community_id = $1 AND i.pubkey = $2`)

// Store provides the identity operations. It is safe for concurrent use.
type Store struct {
	// Observe, if set before first use, is called after the commit of each transfer and approval.
	Observe func(context.Context, audit.Action)

	db       *events.Store
	people   *account.Store
	features *command.Registry
}

// New returns a Store that writes through db. A transfer calls the OnReplace hooks of features.
func New(db *events.Store, accounts *account.Store, features *command.Registry) *Store {
	return &Store{db: db, people: accounts, features: features}
}

// Register adds the archive commands to r. It makes a sign-in claim the authors that have its address, and replace the
// key in escrow that it moves an account from.
func (s *Store) Register(r *command.Registry) {
	r.Register(s.archiveHandler(nostr.KindIdentityArchiveRequest, audit.IdentityArchived))
	r.Register(s.archiveHandler(nostr.KindIdentityUnarchiveRequest, audit.IdentityUnarchived))
	r.OnVanish(func(ctx context.Context, tx *txn.Tx) error { return forgetEmails(ctx, tx, tx.Actor) })
	s.people.OnMerge(s.merge)
	s.people.OnClaims(func(ctx context.Context, tx *txn.Tx, p account.Person) error {
		_, err := s.ClaimByEmail(ctx, tx, p.PubKey, p.VerifiedEmail)
		return err
	})
}

// record audits a step of a transfer, and reports it to s.Observe.
func (s *Store) record(ctx context.Context, tx *txn.Tx, action audit.Action, object audit.Object) {
	tx.Audit(action, object)
	if s.Observe != nil {
		tx.Effects.Committed = append(tx.Effects.Committed, func() { s.Observe(ctx, action) })
	}
}

// keyState is what a transfer needs to know about either key.
type keyState struct {
	Archived, Imported  bool
	ReplacedBy          []byte // nil unless the key was replaced
	Agent               bool
	Role                access.Role
	LockedOut, Admitted bool
	Lapsed              bool // locked out only until the next sign-in
}

func readKey(ctx context.Context, tx *txn.Tx, key nostr.PubKey) (keyState, error) {
	st, err := sqlKeyState(tx.Community, key).One(ctx, tx.Conn)
	if err != nil {
		return st, fmt.Errorf("read key state: %w", err)
	}
	return st, nil
}
