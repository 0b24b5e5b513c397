package account

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type roleLimitRow struct {
	RoleLimit access.Role
	LastRole  access.Role
}

var sqlRoleLimit = stmt.Query2[tenant.ID, string, roleLimitRow](`
SELECT role_limit, last_role FROM ingest.people WHERE community_id = $1 AND id = $2`)

var sqlSetRoleLimit = stmt.Exec3[tenant.ID, string, access.Role](`
UPDATE ingest.people SET role_limit = $3, last_role = ''
WHERE community_id = $1 AND id = $2 AND (role_limit <> $3 OR last_role <> '')`)

var errDomain = fault.New(fault.Restricted,
	"your account has no verified address in a domain that can use this community").WithCode(errcode.AccountNotAdmitted)

// Admit returns the role that the settings give an account, or a [fault.Error] that says why they refuse
// it. What the provider has left out gives no role.
func (p Provider) Admit(c Claims) (access.Role, error) {
	in := func(list []string) bool {
		return slices.ContainsFunc(list, func(group string) bool { return slices.Contains(c.Groups, group) })
	}
	inDomain := len(p.Domains) == 0 || slices.ContainsFunc(p.Domains, func(domain string) bool {
		return strings.HasSuffix(c.VerifiedEmail, "@"+domain)
	})
	// An address does not admit an account by itself, because a personal account can have a company's address.
	isAdmitted := len(p.MemberGroups) == 0 || in(p.MemberGroups) || in(p.AdminGroups)
	switch {
	case inDomain && in(p.OwnerGroups),
		isAdmitted && c.VerifiedEmail != "" && slices.Contains(p.OwnerEmails, c.VerifiedEmail):
		return access.RoleOwner, nil
	case inDomain && in(p.AdminGroups):
		return access.RoleAdmin, nil
	case inDomain && in(p.MemberGroups):
		return access.RoleMember, nil
	case in(p.GuestGroups):
		return access.RoleGuest, nil
	case inDomain && len(p.MemberGroups) == 0:
		return access.RoleMember, nil
	case !inDomain && c.EmailUnknown != nil:
		return "", fault.New(fault.Restricted, "your address is unknown: "+c.EmailUnknown.Error())
	case !inDomain:
		return "", errDomain
	case c.GroupsUnknown != nil:
		return "", fault.New(fault.Restricted, "your groups are unknown: "+c.GroupsUnknown.Error())
	}
	return "", ErrNotAdmitted
}

func rank(role access.Role) int {
	return slices.Index([]access.Role{access.RoleGuest, access.RoleMember, access.RoleAdmin, access.RoleOwner}, role)
}

// followRole gives p's key the role that follows from the claims, and returns it. It returns "" for a key
// that is not a member, unless join is set. p.Role must be that of the previous claims.
//
// A member's role changes only when the claimed role does, so a promotion by hand lasts until then. An owner
// is demoted only if their claims had appointed them. See limitRole for demotions by hand.
func followRole(ctx context.Context, tx *txn.Tx, p Person, claimed access.Role, join bool) (access.Role, error) {
	role, err := tx.StoredRole(ctx, p.PubKey)
	if err != nil {
		return "", err
	}
	allowed, err := limitRole(ctx, tx, p, role, claimed)
	if err != nil || role == "" && !join {
		return "", err
	}
	appointed := allowed == access.RoleOwner
	changed := claimed != cmp.Or(p.Role, access.RoleMember)
	switch {
	case role == allowed, role == access.RoleOwner && !p.Appointed:
		return role, nil
	case appointed != p.Appointed:
		if err := tx.Run(ctx, "record appointment", sqlSetAppointed(tx.Community, p.ID, appointed)); err != nil {
			return "", err
		}
	case role != "" && !changed && !appointed:
		return role, nil
	}
	action := audit.MemberRoleChanged
	if role == "" {
		action = audit.MemberAdded
	}
	tx.Audit(action, p.object().With("role", string(allowed)))
	return allowed, membership.Admit(ctx, tx, p.PubKey, allowed)
}

// limitRole returns the claimed role, or the lower one to which p was demoted by hand. current is the key's
// role, or "" if it is not a member. p.Role must be that of the previous claims.
//
// Only a promotion by hand lifts the limit. A change of the claims cannot, because a person can hide their
// groups for one sign-in by editing the scopes in the provider's URL.
func limitRole(ctx context.Context, tx *txn.Tx, p Person, current, claimed access.Role) (access.Role, error) {
	var row roleLimitRow
	if err := sqlRoleLimit(tx.Community, p.ID).Scan(ctx, tx.Conn, &row); err != nil {
		return "", fmt.Errorf("read role limit: %w", err)
	}
	limit := row.RoleLimit
	switch held := cmp.Or(current, row.LastRole); {
	case held == "":
	case rank(held) < rank(p.Role):
		limit = held
	case rank(held) > rank(limit):
		limit = ""
	}
	// Only the operator names owners, so a demotion does not keep anyone from becoming one.
	if limit != "" && rank(limit) < rank(claimed) && claimed != access.RoleOwner {
		claimed = limit
	}
	return claimed, tx.Run(ctx, "store role limit", sqlSetRoleLimit(tx.Community, p.ID, limit))
}
