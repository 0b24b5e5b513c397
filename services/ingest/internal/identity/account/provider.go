package account

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/declared"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// providerColumns are the values that scanProvider reads, for a row p of ingest.identity_providers.
const providerColumns = `p.community_id AS community, (SELECT c.uuid::text FROM ingest.communities c
    WHERE c.id = p.community_id) AS community_uuid,
    p.issuer, p.client_id, p.client_secret AS sealed_secret, p.scopes, p.groups_claim, p.external_id_claim,
    p.admin_groups, p.member_groups, p.guest_groups, p.required, NOT p.escrow AS forbid_escrow, p.exempt_key,
    p.prompt_consent, p.domains, p.groups_set_by, p.owner_groups, p.owner_emails`

type providerRow struct {
	Provider
	CommunityUUID             string
	SealedSecret, GroupsSetBy []byte
}

var sqlProvider = stmt.Query1[tenant.ID, providerRow](`
SELECT ` + providerColumns + ` FROM ingest.identity_providers p WHERE p.community_id = $1`)

var sqlCommunityUUID = stmt.Query1[tenant.ID, string](`SELECT uuid::text FROM ingest.communities WHERE id = $1`)

var sqlDeleteProvider = stmt.Exec1[tenant.ID](`DELETE FROM ingest.identity_providers WHERE community_id = $1`)

type insertProviderArgs struct {
	Community       tenant.ID
	Issuer          string
	ClientID        string
	SealedSecret    []byte
	Scopes          []string
	GroupsClaim     string
	ExternalIDClaim string
	OwnerGroups     []string
	OwnerEmails     []string
	AdminGroups     []string
	MemberGroups    []string
	GuestGroups     []string
	Required        bool
	ForbidEscrow    bool
	ExemptKey       nostr.PubKey
	PromptConsent   bool
	Domains         []string
	GroupsAuthor    []byte
}

var sqlInsertProvider = stmt.Exec[insertProviderArgs](`
INSERT INTO ingest.identity_providers (community_id, issuer, client_id, client_secret, scopes, groups_claim,
    external_id_claim, admin_groups, member_groups, guest_groups, required, escrow, exempt_key, prompt_consent,
    domains, groups_set_by, owner_groups, owner_emails)
VALUES (@community, @issuer, @client_id, @sealed_secret, @scopes, @groups_claim, @external_id_claim, @admin_groups,
    @member_groups, @guest_groups, @required, NOT @forbid_escrow, @exempt_key, @prompt_consent, @domains,
    @groups_author, coalesce(@owner_groups::text[], '{}'), coalesce(@owner_emails::text[], '{}'))`)

var sqlEndSessions = stmt.Exec1[tenant.ID](`
UPDATE ingest.people SET `+endSession+` WHERE community_id = $1 AND public.whole_community(community_id)`,
	stmt.ScansCommunity("people"))

// sqlForgetExternalIDs is needed because identifiers from one provider mean nothing to another. $3 includes the
// people who never signed in, unless SCIM users have moved to issuer $2: it is then the same provider.
var sqlForgetExternalIDs = stmt.Exec3[tenant.ID, string, bool](`
UPDATE ingest.people SET external_id = NULL, user_name = NULL, scim_attributes = '{}'
WHERE community_id = $1 AND public.whole_community(community_id) AND coalesce(issuer <> $2, $3 AND NOT EXISTS (
    SELECT FROM ingest.people moved WHERE moved.community_id = $1 AND public.whole_community(moved.community_id)
        AND moved.issuer IS NOT DISTINCT FROM $2 AND num_nulls(moved.user_name) = 0))`,
	stmt.ScansCommunity("people"))

var sqlDeleteLeases = stmt.Exec1[tenant.ID](`
DELETE FROM ingest.leases WHERE community_id = $1`, stmt.ScansCommunity("leases"))

// sqlBanLapsed keeps out those whom the provider no longer vouches for. $2 is the actor.
var sqlBanLapsed = stmt.Exec2[tenant.ID, nostr.PubKey](`
INSERT INTO ingest.banned_pubkeys (community_id, pubkey, reason, decided_by)
SELECT $1, p.pubkey, 'Company sign-in had ended when the provider was removed.', $2
FROM ingest.people p
CROSS JOIN ingest.leases_by_pubkey($1, p.pubkey) AS l
WHERE p.community_id = $1 AND public.whole_community(p.community_id) AND l.until <= now()
ON CONFLICT (community_id, pubkey) DO UPDATE SET expires_at = NULL`, stmt.ScansCommunity("people"))

// sqlSyncLeases leaves leases for exactly the keys that need one. Those of people always do. If sign-in
// is required ($2), so do all members, for whom the owner stands in if they are agents. $3 is the exempt
// key.
var sqlSyncLeases = stmt.Exec3[tenant.ID, bool, nostr.PubKey](`
WITH needed AS (
    SELECT p.pubkey FROM ingest.people p WHERE p.community_id = $1 AND public.whole_community(p.community_id)
        AND p.pubkey IS NOT NULL
    UNION
    SELECT coalesce(`+access.OwnerOf("$1", "m.pubkey")+`, m.pubkey)
    FROM ingest.community_members m WHERE m.community_id = $1 AND $2
    EXCEPT
    SELECT $3::bytea
), dropped AS (
    DELETE FROM ingest.leases l WHERE l.community_id = $1 AND l.pubkey NOT IN (SELECT pubkey FROM needed)
)
INSERT INTO ingest.leases (community_id, pubkey) SELECT $1, pubkey FROM needed ON CONFLICT DO NOTHING`,
	stmt.ScansCommunity("community_members", "leases", "people"))

var sqlActiveRole = stmt.Query2[tenant.ID, nostr.PubKey, access.Role](`
SELECT CASE WHEN ` + access.Admitted("$1", "$2") + ` THEN ` + access.StoredRole("$1", "$2") + ` ELSE '' END`)

// Errors about providers. Their messages are meant for clients.
var (
	ErrNoProvider = fault.New(fault.NotFound, "this community has no company sign-in")
	ErrNotOwner   = fault.New(fault.Restricted, "only an owner can change company sign-in").
			WithCode(errcode.OwnerRequired)
	ErrNotModerator = fault.New(fault.Restricted, "only owners and admins can inspect company sign-in").
			WithCode(errcode.ModeratorRequired)

	errNoClientSecret = fault.New(fault.Invalid, "client_secret is required for a new issuer or client")
	errNotClosed      = fault.New(fault.Invalid, "only a closed community can require sign-in").WithCode(errcode.Conflict)
	errExemptKey      = fault.New(fault.Invalid, "exempt_key must be an owner's key that is not linked to an account")
	errOwnerRules     = fault.New(fault.Restricted, "only the relay's operator can set owner_groups and owner_emails").
				WithCode(errcode.OperatorRequired)
)

// Provider is a community's settings. ClientSecret is always empty; see Store.ClientSecret.
type Provider struct {
	api.Provider
	Community tenant.ID

	communityUUID string
	sealedSecret  []byte
	groupsSetBy   []byte
}

// label returns the context to which the client secret is bound.
func (p Provider) label() []string { return []string{purposeClientSecret, p.communityUUID, p.Issuer} }

// StateLabel returns labels for Keyring.Seal that bind the state of a sign-in to the community, and to
// this connection of its provider. Connecting the same issuer again voids the state. Otherwise an owner
// could start a sign-in, switch to a provider that intercepts a victim's code for it, and switch back.
func (p Provider) StateLabel() []string {
	return []string{"state", p.communityUUID, p.ClientID, string(p.sealedSecret)}
}

func (row *providerRow) provider() Provider {
	p := row.Provider
	p.communityUUID = row.CommunityUUID
	p.sealedSecret = row.SealedSecret
	p.groupsSetBy = row.GroupsSetBy
	p.AdmitAll = len(p.MemberGroups)+len(p.Domains) == 0
	return p
}

func readProvider(ctx context.Context, r txn.Reader) (Provider, error) {
	row, err := sqlProvider(r.Community).One(ctx, r.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return Provider{}, ErrNoProvider
	case err != nil:
		return Provider{}, fmt.Errorf("read provider: %w", err)
	}
	return row.provider(), nil
}

// Provider returns a community's provider, or ErrNoProvider.
func (s *Store) Provider(ctx context.Context, community tenant.ID) (p Provider, err error) {
	err = s.db.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		p, err = readProvider(ctx, r)
		return err
	})
	return p, err
}

// ClientSecret decrypts p's client secret.
func (s *Store) ClientSecret(p Provider) (string, error) {
	return s.keyring.Open(p.sealedSecret, p.label()...)
}

// Authorize returns ErrNotOwner or ErrNotModerator unless actor has access and at least the given
// role, which is that of an owner or an admin. An owner's act also needs stepup.Check. It takes no lock.
func (s *Store) Authorize(ctx context.Context, community tenant.ID, actor nostr.PubKey, least access.Role) error {
	return s.db.Precheck(ctx, community, actor, func(r txn.Reader) error { return authorize(ctx, r, least) })
}

func authorize(ctx context.Context, r txn.Reader, least access.Role) error {
	var role access.Role
	switch err := sqlActiveRole(r.Community, r.Actor).Scan(ctx, r.Conn, &role); {
	case err != nil:
		return fmt.Errorf("read role: %w", err)
	case least == access.RoleOwner && role != least:
		return ErrNotOwner
	case !role.Moderates():
		return ErrNotModerator
	case least == access.RoleOwner: // admins can only read
		return stepup.Check(ctx, r.Conn, r.Community, origin.From(ctx), stepup.None)
	}
	return nil
}

// SaveProvider stores valid settings on behalf of an owner. A new issuer or client ends every lease.
// A new issuer reaches only the accounts that the operator has moved to it, and a new client needs the
// operator's approval.
func (s *Store) SaveProvider(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, settings api.Provider,
) error {
	_, err := s.db.ModifyActive(ctx, community, actor, func(tx *txn.Tx) error {
		if err := authorize(ctx, tx.Reader, access.RoleOwner); err != nil {
			return err
		}
		if err := declared.Check(ctx, tx, declared.SignIn); err != nil {
			return err
		}
		old, err := readProvider(ctx, tx.Reader)
		if err != nil && !errors.Is(err, ErrNoProvider) {
			return err
		}
		p, err := chosenByOwner(tx, old, settings)
		if err != nil {
			return err
		}
		if err := s.complete(ctx, tx, old, &p); err != nil {
			return err
		}
		if err := switchClient(ctx, tx, old, p); err != nil {
			return err
		}
		return replaceProvider(ctx, tx, old, p)
	})
	return err
}

// chosenByOwner returns the provider that results if tx.Actor applies settings to old, which can be zero.
// The operator's choice of owners lasts only while the groups come from where the operator said.
func chosenByOwner(tx *txn.Tx, old Provider, settings api.Provider) (Provider, error) {
	keeps := func(given, current []string) bool { return len(given) == 0 || slices.Equal(given, current) }
	p := Provider{Provider: settings}
	switch {
	case !keeps(p.OwnerGroups, old.OwnerGroups), !keeps(p.OwnerEmails, old.OwnerEmails):
		return p, errOwnerRules
	case p.Required && !tx.CommunityState().Closed: // non-members have no lease
		return p, errNotClosed
	}
	p.OwnerGroups = nil
	p.OwnerEmails = nil
	if p.sameGroups(old) {
		p.OwnerGroups = old.OwnerGroups
		p.OwnerEmails = old.OwnerEmails
	}
	p.ExemptKey = cmp.Or(p.ExemptKey, old.ExemptKey)
	if !p.namesOwners() {
		p.ExemptKey = cmp.Or(p.ExemptKey, tx.Actor)
	}
	return p, nil
}

// DeclareProvider stores valid settings from the operator's declaration, and reports whether they differ from
// the stored ones. A new client needs no approval, because that would be the operator's too. The caller must
// close the community if the settings require sign-in.
func (s *Store) DeclareProvider(ctx context.Context, tx *txn.Tx, settings api.Provider) (changed bool, err error) {
	old, err := readProvider(ctx, tx.Reader)
	if err != nil && !errors.Is(err, ErrNoProvider) {
		return false, err
	}
	p := Provider{Provider: settings}
	if secret, err := s.ClientSecret(old); err == nil && p.sameClient(old) && secret == p.ClientSecret {
		p.ClientSecret = "" // sealing it again would void the sign-ins that are in progress
	}
	if p.sameSettings(old) {
		return false, nil
	}
	switch err := s.complete(ctx, tx, old, &p); {
	case errors.Is(err, errExemptKey):
		return false, fault.New(fault.Invalid, "owner is the emergency key, so it must be an owner's key that is "+
			"not linked to an account; name another one, or remove it")
	case err != nil:
		return false, err
	case !p.sameClient(old):
		if err := pinClient(ctx, tx, old); err != nil {
			return false, err
		}
	}
	return true, replaceProvider(ctx, tx, old, p)
}

// sameSettings compares all settings, so that it cannot miss a new one. No list may be nil.
func (p Provider) sameSettings(other Provider) bool {
	p.AdmitAll = other.AdmitAll // it follows from the lists
	p.ConfirmIssuer = ""        // it is not stored
	return reflect.DeepEqual(p.Provider, other.Provider)
}

// complete checks p's emergency key, and seals its client secret or takes that of old.
func (s *Store) complete(ctx context.Context, tx *txn.Tx, old Provider, p *Provider) (err error) {
	if err := checkExemptKey(ctx, tx, p.ExemptKey); err != nil {
		return err
	}
	switch {
	case p.ClientSecret == "" && !p.sameClient(old):
		return errNoClientSecret
	case p.ClientSecret == "":
		p.sealedSecret = old.sealedSecret
		return nil
	}
	if err := sqlCommunityUUID(tx.Community).Scan(ctx, tx.Conn, &p.communityUUID); err != nil {
		return fmt.Errorf("read community: %w", err)
	}
	p.sealedSecret, err = s.keyring.Seal(p.ClientSecret, p.label()...)
	return err
}

// checkExemptKey accepts the zero key, which means that there is none.
func checkExemptKey(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	if key.IsZero() {
		return nil
	}
	role, err := tx.ActiveRole(ctx, key)
	if err != nil {
		return err
	}
	switch _, err := ByKey(ctx, tx.Reader, key); {
	case err == nil, role != access.RoleOwner:
		return errExemptKey
	case !errors.Is(err, ErrNotFound):
		return err
	}
	return nil
}

// replaceProvider stores and audits p, and ends the access that only old gave.
func replaceProvider(ctx context.Context, tx *txn.Tx, old, p Provider) error {
	if err := checkStranded(ctx, tx.Reader, old.Issuer, p.Provider); err != nil {
		return err
	}
	community := tx.Community
	b := &pgx.Batch{}
	if !p.sameClient(old) {
		sqlEndSessions(community).Queue(b)
		sqlDeleteLeases(community).Queue(b)
	}
	if p.Issuer != old.Issuer {
		sqlForgetExternalIDs(community, p.Issuer, old.Issuer != "").Queue(b)
	}
	sqlDeleteProvider(community).Queue(b)
	sqlInsertProvider(insertProviderArgs{
		Community: community, Issuer: p.Issuer, ClientID: p.ClientID, SealedSecret: p.sealedSecret,
		Scopes: p.Scopes, GroupsClaim: p.GroupsClaim, ExternalIDClaim: p.ExternalIDClaim,
		OwnerGroups: p.OwnerGroups, OwnerEmails: p.OwnerEmails,
		AdminGroups: p.AdminGroups, MemberGroups: p.MemberGroups, GuestGroups: p.GuestGroups,
		Required: p.Required, ForbidEscrow: p.ForbidEscrow, ExemptKey: p.ExemptKey,
		PromptConsent: p.PromptConsent, Domains: p.Domains, GroupsAuthor: p.groupsAuthor(old, tx.Actor),
	}).Queue(b)
	sqlSyncLeases(community, p.Required, p.ExemptKey).Queue(b)
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("store provider: %w", err)
	}
	tx.Audit(audit.ProviderSaved, p.object())
	if err := reviewOwners(ctx, tx, old, p); err != nil {
		return err
	}
	return tx.RevokeAll(ctx)
}

// RemoveProvider turns sign-in off on behalf of an owner. Members keep their access without a lease,
// except that people whose lease has ended are banned. Escrowed keys are kept for the same client.
func (s *Store) RemoveProvider(ctx context.Context, community tenant.ID, actor nostr.PubKey) error {
	_, err := s.db.ModifyActive(ctx, community, actor, func(tx *txn.Tx) error {
		if err := authorize(ctx, tx.Reader, access.RoleOwner); err != nil {
			return err
		}
		if err := declared.Check(ctx, tx, declared.SignIn); err != nil {
			return err
		}
		old, err := readProvider(ctx, tx.Reader)
		if err != nil {
			return err
		}
		if err := pinClient(ctx, tx, old); err != nil {
			return err
		}
		b := &pgx.Batch{}
		sqlEndSessions(community).Queue(b)
		sqlBanLapsed(community, actor).Queue(b)
		sqlDeleteLeases(community).Queue(b)
		sqlDeleteProvider(community).Queue(b)
		if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
			return fmt.Errorf("remove provider: %w", err)
		}
		tx.Audit(audit.ProviderRemoved, audit.Community())
		return tx.BumpACL(ctx)
	})
	return err
}
