package account

import (
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/declared"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlExemptOwner deletes the lease of a key without an account.
var sqlExemptOwner = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.leases WHERE community_id = $1 AND pubkey = $2
    AND NOT EXISTS (SELECT FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2)`)

// sqlRequireLease gives a key an ended lease if sign-in is required, unless it has a lease or is an
// agent.
var sqlRequireLease = stmt.Exec2[tenant.ID, nostr.PubKey](`
INSERT INTO ingest.leases (community_id, pubkey)
SELECT $1, $2 FROM ingest.identity_providers p
WHERE p.community_id = $1 AND p.required AND ` + access.OwnerOf("$1", "$2") + ` IS NULL
ON CONFLICT DO NOTHING`)

// sqlSetAppointed records whether person $2 is an owner because of their claims. The role of the latest
// claims must not be owner afterward, or the next renewal would see no change.
var sqlSetAppointed = stmt.Exec3[tenant.ID, string, bool](`
UPDATE ingest.people SET appointed = $3, role = CASE WHEN role = 'owner' AND NOT $3 THEN 'member' ELSE role END
WHERE community_id = $1 AND id = $2`)

var sqlAppointed = stmt.Query1[tenant.ID, personRow](`
SELECT `+personColumns+` FROM ingest.people p
WHERE p.community_id = $1 AND public.whole_community(p.community_id) AND p.appointed`, stmt.ScansCommunity("people"))

type keyState struct{ Unused, Retired bool }

// sqlKeyState returns whether person $2 has not signed in since they got their key, and whether it has been replaced.
var sqlKeyState = stmt.Query2[tenant.ID, string, keyState](`
SELECT p.signed_in_at IS NULL AS unused, ` + access.CurrentKey("$1", "p.pubkey") + ` <> p.pubkey AS retired
FROM ingest.people p WHERE p.community_id = $1 AND p.id = $2`)

var errAppointed = declared.Refusal("this key is an owner through company sign-in; " +
	"change the account's groups at the provider, or the owners in the community's declaration")

// namesOwners reports whether claims can make someone an owner.
func (p Provider) namesOwners() bool { return len(p.OwnerGroups)+len(p.OwnerEmails) > 0 }

// DetachUnusableKey takes away a key with which p cannot sign in, and reports whether it did. That is a replaced
// key, or a key that a moderator gave to the account and that has never signed in. Only the operator may ask for
// this, because the account's next key has none of the old key's sanctions.
func (s *Store) DetachUnusableKey(ctx context.Context, tx *txn.Tx, p Person) (bool, error) {
	if p.PubKey.IsZero() {
		return false, nil
	}
	key, err := sqlKeyState(tx.Community, p.ID).One(ctx, tx.Conn)
	if err != nil {
		return false, fmt.Errorf("check account's key: %w", err)
	}
	if isForeign := key.Unused && !p.Escrowed; !isForeign && !key.Retired {
		return false, nil
	}
	return true, s.Detach(ctx, tx, p)
}

// resign makes p a member if their claims have made them an owner. Later claims can appoint them again.
func resign(ctx context.Context, tx *txn.Tx, p Person) error {
	if !p.Appointed {
		return nil
	}
	if err := tx.Run(ctx, "end appointment", sqlSetAppointed(tx.Community, p.ID, false)); err != nil {
		return err
	}
	role, err := tx.StoredRole(ctx, p.PubKey)
	if err != nil || role != access.RoleOwner {
		return err
	}
	tx.Audit(audit.MemberRoleChanged, p.object().With("role", string(access.RoleMember)))
	return membership.Put(ctx, tx, p.PubKey, access.RoleMember)
}

// reviewOwners calls resign for the owners whom p would not appoint. An owner must not outlast a change of the
// settings, because their next renewal may never come.
func reviewOwners(ctx context.Context, tx *txn.Tx, old, p Provider) error {
	rows, err := sqlAppointed(tx.Community).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find appointed owners: %w", err)
	}
	for _, row := range rows {
		role, _ := p.Admit(Claims{VerifiedEmail: row.VerifiedEmail, Groups: row.Groups}) // "" for a refusal
		if role == access.RoleOwner && p.sameGroups(old) {
			continue
		}
		if err := resign(ctx, tx, row.person()); err != nil {
			return err
		}
	}
	return nil
}

// FollowOwnership must be called when an operator changes a key's role, where "" means no member. A new
// owner without an account has access until the settings are next saved. A former owner has to sign
// in like any member, even if theirs was the emergency key. It refuses to demote an appointed owner
// whom the next renewal would appoint again. One whose account is disabled has no renewals.
func FollowOwnership(ctx context.Context, tx *txn.Tx, key nostr.PubKey, before, after access.Role) error {
	statement := sqlRequireLease
	switch {
	case (before == access.RoleOwner) == (after == access.RoleOwner):
		return nil
	case after == access.RoleOwner:
		statement = sqlExemptOwner
	}
	switch p, err := ByKey(ctx, tx.Reader, key); {
	case errors.Is(err, ErrNotFound):
	case err != nil:
		return err
	case p.Appointed && before == access.RoleOwner && after != "" && p.sealedToken != nil:
		return errAppointed
	case p.Appointed:
		if err := tx.Run(ctx, "end appointment", sqlSetAppointed(tx.Community, p.ID, false)); err != nil {
			return err
		}
	}
	tag, err := statement(tx.Community, key).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("update owner's lease: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return nil
	}
	return membership.RevokeWithAgents(ctx, tx, key)
}
