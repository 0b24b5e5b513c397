package account

import (
	"context"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlByName reads all accounts of the community, which is acceptable for an operator's command.
var sqlByName = stmt.Query2[tenant.ID, string, personRow](`
SELECT `+personColumns+` FROM ingest.people p
WHERE p.community_id = $1 AND public.whole_community(p.community_id)
    AND (p.id::text IS NOT DISTINCT FROM $2 OR p.external_id IS NOT DISTINCT FROM $2
        OR p.verified_email = lower($2 COLLATE "C")
        OR ingest.fold_case(p.user_name) IS NOT DISTINCT FROM ingest.fold_case($2))
LIMIT 10`, stmt.ScansCommunity("people"))

// sqlLockedOut returns the hosts of the communities that declare owners, have no owner with access, and
// refuse some account. A refused sign-in stores no claims, so the relay cannot tell whether that account
// would be an owner.
var sqlLockedOut = stmt.Query0[string](`
SELECT (SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = i.community_id
    ORDER BY h.is_primary DESC, h.host LIMIT 1)
FROM ingest.identity_providers i
JOIN ingest.communities_by_id(i.community_id) AS c ON c.archived_at IS NULL
WHERE i.owner_groups || i.owner_emails <> '{}'
    AND NOT EXISTS (SELECT FROM ingest.community_members m
        WHERE m.community_id = i.community_id AND m.role = 'owner'
            AND NOT `+access.LockedOut("m.community_id", "m.pubkey")+` OFFSET 0)
    AND EXISTS (SELECT FROM ingest.people p
        WHERE p.community_id = i.community_id AND public.whole_community(p.community_id)
            AND (NOT p.active OR p.subject IS NOT NULL AND p.pubkey IS NOT NULL AND p.signed_in_at IS NULL
                OR `+access.Barred("p.community_id", "p.pubkey")+`) OFFSET 0)
LIMIT 20`, stmt.Scans("identity_providers"), stmt.ScansCommunity("people"),
	stmt.Uses("community_hosts_community", "community_members_owners"))

// ByName returns the one account whose ID, verified email address, SCIM userName or SCIM externalId is name.
// Addresses and user names match in any case. If there is none, or more than one, the error is a [fault.Error]
// for the operator.
func ByName(ctx context.Context, r txn.Reader, name string) (Person, error) {
	rows, err := sqlByName(r.Community, name).All(ctx, r.Conn)
	switch {
	case err != nil:
		return Person{}, fmt.Errorf("find account: %w", err)
	case len(rows) == 0:
		return Person{}, fault.New(fault.NotFound,
			"no account has this email address, user name or external ID; name the person by public key instead")
	case len(rows) == 1:
		return rows[0].person(), nil
	}
	var ids []string
	for _, row := range rows {
		ids = append(ids, row.ID)
	}
	return Person{}, fault.New(fault.Invalid,
		"several accounts match; name one by its ID: "+strings.Join(ids, ", "))
}

// LockedOut returns the hosts of up to 20 communities whose declared owners may be locked out: no owner has
// access, and some account is banned, is deactivated or has a key that it never used.
func (s *Store) LockedOut(ctx context.Context) ([]string, error) {
	return sqlLockedOut().All(ctx, s.db.Pool)
}
