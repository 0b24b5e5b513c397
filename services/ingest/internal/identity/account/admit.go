package account

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlBySubject = stmt.Query3[tenant.ID, string, string, personRow](`
SELECT ` + personColumns + ` FROM ingest.people p WHERE p.community_id = $1 AND p.issuer = $2 AND p.subject = $3`)

type identityArgs struct {
	Community                   tenant.ID
	Issuer, Subject, ExternalID string
}

// sqlBind binds a provisioned row to an account. A row that is bound already never matches.
var sqlBind = stmt.Query[identityArgs, personRow](`
UPDATE ingest.people p SET issuer = @issuer, subject = @subject
WHERE p.community_id = @community AND p.external_id = @external_id AND p.subject IS NULL
RETURNING ` + personColumns)

// sqlAdoptUser merges the active SCIM user with external ID $3 into person $2, if neither is matched
// yet.
var sqlAdoptUser = stmt.Exec3[tenant.ID, string, string](`
WITH u AS (
    DELETE FROM ingest.people
    WHERE community_id = $1 AND external_id = $3 AND subject IS NULL AND user_name IS NOT NULL AND active
        AND EXISTS (SELECT FROM ingest.people p WHERE p.community_id = $1 AND p.id = $2 AND p.user_name IS NULL)
    RETURNING id, scim_id, user_name, scim_attributes
), moved AS (
    INSERT INTO ingest.scim_members (community_id, handle, person, added_by)
    SELECT $1, s.handle, $2, s.added_by FROM ingest.scim_members s
    WHERE s.person = (SELECT id FROM u) AND s.community_id = $1
    ON CONFLICT DO NOTHING
)
UPDATE ingest.people p
SET external_id = $3, scim_id = u.scim_id, user_name = u.user_name, scim_attributes = u.scim_attributes
FROM u WHERE p.community_id = $1 AND p.id = $2`, stmt.Uses("scim_members_person"))

var sqlInsertPerson = stmt.Query[identityArgs, personRow](`
INSERT INTO ingest.people AS p (community_id, issuer, subject, external_id)
SELECT @community, @issuer, @subject, CASE WHEN NOT EXISTS (
    SELECT FROM ingest.people other WHERE other.community_id = @community AND other.external_id = @external_id)
        THEN nullif(@external_id, '') END
RETURNING ` + personColumns)

type startSessionArgs struct {
	Community       tenant.ID
	ID              string
	Name            string
	SessionID       string
	Token           []byte
	RenewalInterval time.Duration
}

// sqlStartSession keeps the earlier refresh token if there is no new one.
var sqlStartSession = stmt.Exec[startSessionArgs](`
UPDATE ingest.people SET session = session + 1, signed_in_at = now(), name = coalesce(nullif(@name, ''), name),
    sid = nullif(@session_id, ''), refresh_token = coalesce(@token, refresh_token), recreated = false,
    unanswered = CASE WHEN @token::bytea IS NULL THEN unanswered ELSE 0 END,
    renew_at = CASE WHEN @token::bytea IS NULL THEN renew_at ELSE now() + @renewal_interval::interval END
WHERE community_id = @community AND id = @id`)

type saveClaimsArgs struct {
	Community     tenant.ID
	ID            string
	VerifiedEmail string
	Groups        []string
	Claimed       access.Role
	ExternalID    string
}

// The external ID follows the claim until SCIM has matched the person, because the settings can name
// another claim later.
var sqlSaveClaims = stmt.Exec[saveClaimsArgs](`
UPDATE ingest.people SET verified_email = @verified_email, groups = coalesce(@groups::text[], '{}'), role = @claimed,
    external_id = CASE WHEN user_name IS NULL AND @external_id <> '' AND NOT EXISTS (
        SELECT FROM ingest.people other WHERE other.community_id = @community AND other.external_id = @external_id)
    THEN @external_id ELSE external_id END
WHERE community_id = @community AND id = @id`)

// SCIM can have a separate row for an account that signed in before the claim was set correctly.
var sqlDeactivated = stmt.Query2[tenant.ID, string, bool](`
SELECT EXISTS (SELECT FROM ingest.people WHERE community_id = $1 AND external_id = $2 AND NOT active)`)

var sqlUseOnce = stmt.Exec3[tenant.ID, []byte, time.Time](`
INSERT INTO ingest.used_auth_events (community_id, event_id, expires_at) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`)

// Errors of a sign-in. Their messages are meant for clients.
var (
	ErrReplayed    = fault.New(fault.Invalid, "this token has already been used")
	ErrNotAdmitted = fault.New(fault.Restricted, "your account is not in a group that can use this community").
			WithCode(errcode.AccountNotAdmitted)
	ErrDeactivated = fault.New(fault.Restricted, "your account has been deactivated").
			WithCode(errcode.AccountDeactivated)
	ErrSelfHeld = fault.New(fault.Restricted,
		"your account is linked to a key that you hold; sign in with that key, or ask an admin to replace it").
		WithCode(errcode.KeySelfHeld)
	ErrOtherKey = fault.New(fault.Restricted,
		"your account already has another key; use that key, or ask an admin to replace it")
	ErrOtherPerson = fault.New(fault.Restricted,
		"this is another person's account; sign in with the account that you are already using").
		WithCode(errcode.OtherAccount)
	ErrExemptKey = fault.New(fault.Restricted, "the emergency key cannot be linked to an account")

	errBanned          = policy.Banned.Fault(nil)
	errProviderChanged = fault.New(fault.Invalid, "the community's provider has changed; sign in again").
				WithCode(errcode.SignInExpired)
)

// Claims is what a provider says about an account.
type Claims struct {
	Subject string
	// SessionID is the sid claim, and ExternalID the claim that the settings name. Both can be empty.
	SessionID, ExternalID string
	Name, Picture         string
	// VerifiedEmail has its ASCII letters in lower case. It is empty unless the provider has verified it.
	VerifiedEmail string
	// Groups is sorted.
	Groups []string
	// EmailUnknown and GroupsUnknown say why the provider has not told the value, which is then empty. Their
	// messages are meant for clients.
	EmailUnknown, GroupsUnknown error
}

// Once identifies a token that is accepted only once. It is remembered until Expiry.
type Once struct {
	ID     string
	Expiry time.Time
}

func (o Once) use(ctx context.Context, tx *txn.Tx) error {
	id := sha256.Sum256([]byte("sign-in " + o.ID)) // the table also holds event IDs
	switch tag, err := sqlUseOnce(tx.Community, id[:], o.Expiry).Exec(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("record token: %w", err)
	case tag.RowsAffected() == 0:
		return ErrReplayed
	}
	return nil
}

// Login is a sign-in whose ID token has been verified.
type Login struct {
	// Provider issued the token.
	Provider Provider
	Claims   Claims
	// Nonce is that of the token.
	Nonce Once
	// RefreshToken is empty if the provider gave none.
	RefreshToken string
	// OwnKey is a key that the client has proved to hold. If it is zero, the key comes from escrow.
	OwnKey nostr.PubKey
	// Again, unless it is zero, is the key that the account must already have.
	Again nostr.PubKey
	// Ask and Move are as in api.SignInStart.
	Ask, Move bool
	// HasAuthTime is true if the token has the claim auth_time. AuthAge is how long ago that time was, or nil if the
	// claim is absent or invalid.
	HasAuthTime bool
	AuthAge     *time.Duration
	// Device is the name of the session to start.
	Device string
}

// Admission is the result of a sign-in.
type Admission struct {
	PubKey nostr.PubKey
	Role   access.Role
	// First is true if the account had no key before, and Escrowed if the relay keeps its key now.
	First, Escrowed bool
	// Session is the secret of the new session.
	Session string
}

// SignIn makes the account's key a member with a lease, and starts a session. A refusal changes
// nothing, and is a [fault.Error]. No claim lifts a ban or a deactivation.
func (s *Store) SignIn(ctx context.Context, l Login) (a Admission, err error) {
	_, err = s.db.ModifyActive(ctx, l.Provider.Community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
		a, err = s.signIn(ctx, tx, l)
		return err
	})
	return a, err
}

func (s *Store) signIn(ctx context.Context, tx *txn.Tx, l Login) (a Admission, err error) {
	provider, err := readProvider(ctx, tx.Reader)
	role, refusal := provider.Admit(l.Claims)
	switch {
	case err != nil:
		return a, err
	case !provider.sameClient(l.Provider):
		return a, errProviderChanged
	case refusal != nil:
		return a, refusal
	}
	if err := l.Nonce.use(ctx, tx); err != nil {
		return a, err
	}
	if err := s.unmatchLeavers(ctx, tx, provider.Issuer, l.Claims); err != nil {
		return a, err
	}
	p, err := s.findOrCreate(ctx, tx, provider.Issuer, l.Claims)
	if err != nil {
		return a, err
	}
	a.First = p.PubKey.IsZero()
	deactivated, err := isDeactivated(ctx, tx, p, l.Claims)
	switch {
	case err != nil:
		return a, err
	case !l.Again.IsZero() && l.Again != p.PubKey:
		return a, ErrOtherPerson
	case deactivated:
		return a, ErrDeactivated
	}
	if err := s.chooseKey(ctx, tx, provider, &p, l); err != nil {
		return a, err
	}
	if err := settleSuspension(ctx, tx, p); err != nil {
		return a, err
	}
	tx.Actor = p.PubKey
	if err := s.startSession(ctx, tx, p, l); err != nil {
		return a, err
	}
	tx.Audit(audit.PersonSignedIn, p.object().With("escrowed", strconv.FormatBool(p.Escrowed)))
	a.PubKey = p.PubKey
	a.Escrowed = p.Escrowed
	p.Name = cmp.Or(l.Claims.Name, p.Name)
	if a.Role, err = s.apply(ctx, tx, p, l.Claims, role, true); err != nil {
		return a, err
	}
	if a.Session, err = issueSession(ctx, tx, l, a.Role); err != nil || l.RefreshToken != "" {
		return a, err
	}
	return a, limitUnrenewable(ctx, tx, p.PubKey)
}

func (s *Store) findOrCreate(ctx context.Context, tx *txn.Tx, issuer string, c Claims) (Person, error) {
	p, err := queryPerson(ctx, tx.Reader, sqlBySubject(tx.Community, issuer, c.Subject))
	if err == nil && c.ExternalID != "" && c.ExternalID != p.ExternalID {
		return s.adoptUser(ctx, tx, p, c.ExternalID)
	}
	if errors.Is(err, ErrNotFound) {
		err = cmp.Or(checkNotMoved(ctx, tx.Reader, issuer, c.Subject), err)
	}
	identity := identityArgs{Community: tx.Community, Issuer: issuer, Subject: c.Subject, ExternalID: c.ExternalID}
	if errors.Is(err, ErrNotFound) && c.ExternalID != "" {
		p, err = queryPerson(ctx, tx.Reader, sqlBind(identity))
	}
	if errors.Is(err, ErrNotFound) {
		p, err = queryPerson(ctx, tx.Reader, sqlInsertPerson(identity))
	}
	return p, err
}

// adoptUser makes p the SCIM user with the given external ID, if there is an unmatched one. That is the
// only way back for a person who was deleted while they had another external ID, or none.
func (s *Store) adoptUser(ctx context.Context, tx *txn.Tx, p Person, externalID string) (Person, error) {
	tag, err := sqlAdoptUser(tx.Community, p.ID, externalID).Exec(ctx, tx.Conn)
	if err != nil {
		return p, fmt.Errorf("match SCIM user: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return p, nil
	}
	if err := s.SetActive(ctx, tx, p, true); err != nil {
		return p, err
	}
	return ByID(ctx, tx.Reader, p.ID)
}

// isDeactivated reports whether SCIM has deactivated p, or a separate user with the external ID in c.
func isDeactivated(ctx context.Context, tx *txn.Tx, p Person, c Claims) (deactivated bool, err error) {
	if !p.Active || c.ExternalID == "" || c.ExternalID == p.ExternalID {
		return !p.Active, nil
	}
	if err := sqlDeactivated(tx.Community, c.ExternalID).Scan(ctx, tx.Conn, &deactivated); err != nil {
		return false, fmt.Errorf("check deactivation: %w", err)
	}
	return deactivated, nil
}

// chooseKey sets the key with which p signs in.
func (s *Store) chooseKey(ctx context.Context, tx *txn.Tx, provider Provider, p *Person, l Login) error {
	if l.Ask && p.PubKey.IsZero() {
		if err := checkNewcomer(ctx, tx, provider, l.OwnKey); err != nil {
			return err
		}
	}
	switch {
	case l.OwnKey.IsZero():
		return s.useEscrow(ctx, tx, provider, p)
	case l.OwnKey == provider.ExemptKey:
		return ErrExemptKey
	case p.PubKey.IsZero():
		p.PubKey = l.OwnKey
		return detach(ctx, tx, l.OwnKey, p.Issuer)
	case p.PubKey != l.OwnKey:
		return s.relink(ctx, tx, p, l)
	case provider.ForbidEscrow: // the person has the key, so nothing is lost
		p.sealedKey = nil
		p.Escrowed = false
	}
	return nil
}

// useEscrow checks that the relay holds p's key. It sets a new one in p if there is none.
func (s *Store) useEscrow(ctx context.Context, tx *txn.Tx, provider Provider, p *Person) error {
	switch {
	case provider.ForbidEscrow:
		return ErrNoEscrow
	case p.Escrowed:
		_, err := s.openKey(*p) // a session is useless if the escrow secret is wrong
		return err
	case !p.PubKey.IsZero():
		if barred, err := tx.IsBarred(ctx, p.PubKey); err != nil || barred { // an erasure has deleted the key in escrow
			return cmp.Or(err, error(errBanned))
		}
		// The lease is not renewed either. An admin may have rebound the account to someone else's key.
		return ErrSelfHeld
	}
	key, sealed, err := s.generateKey(*p)
	if err != nil {
		return err
	}
	p.sealedKey = sealed
	p.PubKey = key.PubKey()
	p.Escrowed = true
	return nil
}

// detach takes a key from an account at an earlier issuer, if it has one. That is how people keep their
// identity when a community changes providers. The copy in escrow does not follow, or an owner could
// collect keys by connecting a provider of their own and waiting for people to sign in.
func detach(ctx context.Context, tx *txn.Tx, key nostr.PubKey, issuer string) error {
	holder, err := ByKey(ctx, tx.Reader, key)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil
	case err != nil:
		return err
	case holder.Issuer == issuer, !holder.Active:
		return ErrKeyInUse
	}
	return tx.Run(ctx, "detach key", sqlSetKey(setKeyArgs{
		Community: tx.Community, ID: holder.ID, PubKey: nil, SealedKey: nil,
	}))
}

// startSession stores p's key and the tokens of l, unless the key is banned.
func (s *Store) startSession(ctx context.Context, tx *txn.Tx, p Person, l Login) error {
	barred, err := tx.IsBarred(ctx, p.PubKey)
	if err != nil || barred {
		return cmp.Or(err, error(errBanned))
	}
	var token []byte
	if l.RefreshToken != "" {
		if token, err = s.keyring.Seal(l.RefreshToken, p.label(purposeRefreshToken)...); err != nil {
			return err
		}
	}
	args := setKeyArgs{Community: tx.Community, ID: p.ID, PubKey: &p.PubKey, SealedKey: p.sealedKey}
	if err := tx.Run(ctx, "store key", sqlSetKey(args)); err != nil {
		return err
	}
	return tx.Run(ctx, "start session", sqlStartSession(startSessionArgs{
		Community: tx.Community, ID: p.ID, Name: l.Claims.Name, SessionID: l.Claims.SessionID, Token: token,
		RenewalInterval: RenewalInterval,
	}))
}

// apply grants p a lease, stores the claims and returns the key's role. join adds the key if it is not
// a member.
func (s *Store) apply(
	ctx context.Context, tx *txn.Tx, p Person, c Claims, claimed access.Role, join bool,
) (access.Role, error) {
	args := saveClaimsArgs{
		Community: tx.Community, ID: p.ID, VerifiedEmail: c.VerifiedEmail, Groups: c.Groups, Claimed: claimed,
		ExternalID: c.ExternalID,
	}
	err := tx.Run(ctx, "store claims", sqlSaveClaims(args))
	if err != nil {
		return "", err
	}
	if err := grantLease(ctx, tx, p.PubKey); err != nil {
		return "", err
	}
	role, err := followRole(ctx, tx, p, claimed, join)
	if err != nil || role == "" {
		return "", err
	}
	p.VerifiedEmail = c.VerifiedEmail
	p.Groups = c.Groups
	p.Role = claimed
	for _, hook := range s.hooks {
		if err := hook(ctx, tx, p); err != nil {
			return "", err
		}
	}
	return role, nil
}
