package settings

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlUnclaimed = stmt.Query1[tenant.ID, bool](`
SELECT c.access = 'open' AND 'access' <> ALL (c.declared)
    AND (c.name = ''
        OR c.name = ANY (ARRAY(SELECT h.host::text FROM ingest.community_hosts h WHERE h.community_id = $1)))
    AND NOT EXISTS (SELECT FROM ingest.community_members m WHERE m.community_id = $1 AND m.role = 'owner')
FROM ingest.communities c WHERE c.id = $1`, stmt.Uses("community_hosts_community", "community_members_owners"))

// CloseUnclaimed closes a community that is open only because nobody has claimed it: it has no owner, no name besides
// its host, and no declared access. The caller holds the community lock, and must go on to add an owner.
func CloseUnclaimed(ctx context.Context, tx *txn.Tx) error {
	unclaimed, err := sqlUnclaimed(tx.Community).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("check for an owner: %w", err)
	}
	if !unclaimed {
		return nil
	}
	change := api.Settings{Access: new(api.AccessClosed)}
	tx.Audit(audit.CommunityUpdated, Object(change))
	return store(ctx, tx, &change, []string{"access"})
}
