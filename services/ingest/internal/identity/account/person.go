// Package account stores what company sign-in knows: each community's provider, the accounts that
// have signed in, their escrowed keys and their leases (ADR 89). Package oidc talks to providers.
//
// Unless noted otherwise, a function that takes a txn.Tx requires the community lock.
package account

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// personColumns are the columns of a personRow, for a row p of ingest.people.
const personColumns = `p.id::text, coalesce(p.issuer, '') AS issuer, coalesce(p.subject, '') AS subject, p.pubkey,
    p.active, coalesce(p.external_id, '') AS external_id, p.name, p.verified_email, p.groups, p.role,
    p.appointed, p.community_id,
    (SELECT c.uuid::text FROM ingest.communities c WHERE c.id = p.community_id) AS community_uuid,
    p.session, p.unanswered, p.escrowed_key, p.refresh_token`

type personRow struct {
	Person
	CommunityID               tenant.ID
	CommunityUUID             string
	Session                   int64
	Unanswered                int
	EscrowedKey, RefreshToken []byte
}

var sqlByID = stmt.Query2[tenant.ID, string, personRow](`
SELECT ` + personColumns + ` FROM ingest.people p WHERE p.community_id = $1 AND p.id = $2`)

var sqlByKey = stmt.Query2[tenant.ID, nostr.PubKey, personRow](`
SELECT ` + personColumns + ` FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2`)

var sqlSetActive = stmt.Exec3[tenant.ID, string, bool](`
UPDATE ingest.people SET active = $3, updated_at = now() WHERE community_id = $1 AND id = $2 AND active <> $3`)

type setKeyArgs struct {
	Community tenant.ID
	ID        string
	PubKey    *nostr.PubKey
	SealedKey []byte
}

var sqlSetKey = stmt.Exec[setKeyArgs](`
UPDATE ingest.people SET pubkey = @pubkey, escrowed_key = @sealed_key,
    signed_in_at = CASE WHEN pubkey IS NOT DISTINCT FROM @pubkey THEN signed_in_at END
WHERE community_id = @community AND id = @id`)

var sqlForget = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.people SET name = '', verified_email = '', groups = '{}', ` + endSession + `
WHERE community_id = $1 AND pubkey = $2`)

// Errors about people. Their messages are meant for clients.
var (
	ErrNotFound = fault.New(fault.NotFound, "person not found")
	ErrKeyInUse = fault.New(fault.Restricted, "this key belongs to another account").WithCode(errcode.OtherAccount)
	ErrNoEscrow = fault.New(fault.Restricted, "this community does not keep keys; sign in with a key of your own")
)

// Person is an account at a community's provider.
type Person struct {
	// ID is a UUID.
	ID string
	// Issuer and Subject identify the account. They are empty until the first sign-in.
	Issuer, Subject string
	// PubKey is zero until the first sign-in.
	PubKey nostr.PubKey
	// Escrowed is true if the relay keeps the secret key. Active is false after a deactivation.
	Escrowed, Active bool
	// ExternalID is the value that SCIM knows the person by.
	ExternalID string
	// Name, VerifiedEmail, Groups and Role come from the latest claims. The address is in lower case.
	Name, VerifiedEmail string
	Groups              []string
	Role                access.Role
	// Appointed is true if the person is an owner only because of their claims.
	Appointed bool

	community              tenant.ID
	communityUUID          string
	session                int64
	unanswered             int
	sealedKey, sealedToken []byte
}

// label returns the context to which a sealed value of p is bound. A value that is copied to another
// row, or whose row is given to another account, cannot be opened.
func (p Person) label(purpose string) []string {
	return []string{purpose, p.communityUUID, p.ID, p.Issuer, p.Subject}
}

func (row *personRow) person() Person {
	p := row.Person
	p.community = row.CommunityID
	p.communityUUID = row.CommunityUUID
	p.session = row.Session
	p.unanswered = row.Unanswered
	p.sealedKey = row.EscrowedKey
	p.sealedToken = row.RefreshToken
	p.Escrowed = p.sealedKey != nil
	return p
}

// queryPerson runs a statement that returns personColumns. Its first parameter is the community.
func queryPerson(ctx context.Context, r txn.Reader, query *stmt.Rows[personRow]) (Person, error) {
	row, err := query.One(ctx, r.Conn)
	p := row.person()
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return p, ErrNotFound
	case err != nil:
		return p, fmt.Errorf("read person: %w", err)
	}
	return p, nil
}

// ByID returns the person with the given UUID, or ErrNotFound.
func ByID(ctx context.Context, r txn.Reader, id string) (Person, error) {
	return queryPerson(ctx, r, sqlByID(r.Community, id))
}

// ByKey returns the person who has the given key, or ErrNotFound.
func ByKey(ctx context.Context, r txn.Reader, key nostr.PubKey) (Person, error) {
	return queryPerson(ctx, r, sqlByKey(r.Community, key))
}

// Store provides the operations that need the escrow secret. It is safe for concurrent use once its
// hooks are registered.
type Store struct {
	db      *events.Store
	keyring *escrow.Keyring
	hooks   []func(context.Context, *txn.Tx, Person) error

	onActivation func(context.Context, *txn.Tx, Person) error
	onMerge      func(context.Context, *txn.Tx, Move) error
}

// New returns a Store that writes through db.
func New(db *events.Store, keyring *escrow.Keyring) *Store { return &Store{db: db, keyring: keyring} }

// Register makes a vanish request erase what the provider has said about the user. The account stays
// bound to its key. Renewals stop, so the lease ends when the next one would have been due at the latest.
func (s *Store) Register(r *command.Registry) {
	r.OnVanish(func(ctx context.Context, tx *txn.Tx) error {
		if err := tx.Run(ctx, "forget claims", sqlForget(tx.Community, tx.Actor)); err != nil {
			return err
		}
		return tx.Run(ctx, "shorten lease", sqlShortenLease(tx.Community, tx.Actor, RenewalInterval))
	})
}

// OnClaims registers fn to run when a member signs in, and when a renewal changes a member's groups,
// role or verified address. It runs under the community lock and must be idempotent.
func (s *Store) OnClaims(fn func(ctx context.Context, tx *txn.Tx, p Person) error) {
	s.hooks = append(s.hooks, fn)
}

// OnActivation sets the function that offboards a person who has been deactivated, or lets a reactivated person
// return. p.Active is the new state. fn runs under the community lock, and only for a person who has a key.
// SetActive requires it.
func (s *Store) OnActivation(fn func(ctx context.Context, tx *txn.Tx, p Person) error) {
	s.onActivation = fn
}

// OnMerge sets the function that replaces a key in escrow with the key that its account has moved to. fn runs under
// the community lock. SignIn requires it for such a move.
func (s *Store) OnMerge(fn func(ctx context.Context, tx *txn.Tx, m Move) error) { s.onMerge = fn }

// SetActive allows or forbids a person to sign in. Deactivation also offboards the person's key.
func (s *Store) SetActive(ctx context.Context, tx *txn.Tx, p Person, active bool) error {
	tag, err := sqlSetActive(tx.Community, p.ID, active).Exec(ctx, tx.Conn)
	switch {
	case err != nil:
		return fmt.Errorf("update person: %w", err)
	case tag.RowsAffected() == 0:
		return nil
	case active:
		tx.Audit(audit.PersonReactivated, p.object())
	default:
		tx.Audit(audit.PersonDeactivated, p.object())
		if err := EndLease(ctx, tx, p, Deactivated); err != nil {
			return err
		}
	}
	if p.PubKey.IsZero() {
		return nil
	}
	p.Active = active
	return s.onActivation(ctx, tx, p)
}

func (p Person) object() audit.Object {
	if p.PubKey.IsZero() {
		return audit.Object{Type: "person", ID: p.ID}
	}
	return audit.User(p.PubKey).With("person", p.ID)
}

// Rebind gives a person a key that they hold themselves, or returns ErrKeyInUse. It ends the old key's
// lease, and keeps its copy in escrow. The new key has no access until the person signs in with it. The caller
// moves memberships.
func (s *Store) Rebind(ctx context.Context, tx *txn.Tx, p Person, key nostr.PubKey) error {
	provider, err := readProvider(ctx, tx.Reader)
	if err != nil && !errors.Is(err, ErrNoProvider) {
		return err
	}
	switch _, err := ByKey(ctx, tx.Reader, key); {
	case err == nil, key == provider.ExemptKey:
		return ErrKeyInUse
	case !errors.Is(err, ErrNotFound):
		return err
	}
	return s.rebind(ctx, tx, p, key, nil, provider.Issuer != "")
}

// RebindEscrowed is like Rebind with a new key in escrow, which the person receives at the next
// sign-in. It returns ErrNoEscrow if that sign-in would not release it.
func (s *Store) RebindEscrowed(ctx context.Context, tx *txn.Tx, p Person) (nostr.PubKey, error) {
	provider, err := readProvider(ctx, tx.Reader)
	switch {
	case err != nil && !errors.Is(err, ErrNoProvider):
		return nostr.PubKey{}, err
	case err != nil, provider.ForbidEscrow, provider.Issuer != p.Issuer:
		return nostr.PubKey{}, ErrNoEscrow
	}
	key, sealed, err := s.generateKey(p)
	if err != nil {
		return nostr.PubKey{}, err
	}
	return key.PubKey(), s.rebind(ctx, tx, p, key.PubKey(), sealed, true)
}

// Detach ends a person's lease and takes their key away. The next sign-in starts with a new one.
func (s *Store) Detach(ctx context.Context, tx *txn.Tx, p Person) error {
	if err := EndLease(ctx, tx, p, KeyReplaced); err != nil {
		return err
	}
	return s.releaseKey(ctx, tx, p, nil)
}

// rebind replaces p's key. leased is false in a community whose provider has been removed.
func (s *Store) rebind(ctx context.Context, tx *txn.Tx, p Person, key nostr.PubKey, sealed []byte, leased bool) error {
	if err := s.Detach(ctx, tx, p); err != nil {
		return err
	}
	args := setKeyArgs{Community: tx.Community, ID: p.ID, PubKey: &key, SealedKey: sealed}
	if err := tx.Run(ctx, "store key", sqlSetKey(args)); err != nil || !leased {
		return err
	}
	if err := tx.Run(ctx, "create lease", sqlCreateLease(tx.Community, key)); err != nil {
		return err
	}
	return membership.RevokeWithAgents(ctx, tx, key)
}

// generateKey returns a new key, and its sealed form for p.
func (s *Store) generateKey(p Person) (*nostr.SecretKey, []byte, error) {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return nil, nil, err
	}
	sealed, err := s.keyring.Seal(key.Hex(), p.label(purposeKey)...)
	return key, sealed, err
}

func (s *Store) openKey(p Person) (*nostr.SecretKey, error) {
	text, err := s.keyring.Open(p.sealedKey, p.label(purposeKey)...)
	if err != nil {
		return nil, err
	}
	return nostr.ParseSecretKey(text)
}

// EscrowedKey returns the secret key of user, or nil if the relay does not hold it.
func (s *Store) EscrowedKey(ctx context.Context, r txn.Reader, user nostr.PubKey) (*nostr.SecretKey, error) {
	p, err := ByKey(ctx, r, user)
	switch {
	case errors.Is(err, ErrNotFound), err == nil && !p.Escrowed:
		return nil, nil
	case err != nil:
		return nil, err
	}
	return s.openKey(p)
}
