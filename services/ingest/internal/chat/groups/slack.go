package groups

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlWithSlackID = stmt.Query2[tenant.ID, string, string](`
SELECT handle FROM ingest.groups WHERE community_id = $1 AND slack_id = $2`, stmt.ScansCommunity("groups"))

var sqlSetSlackID = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.groups SET slack_id = nullif($3, '') WHERE community_id = $1 AND handle = $2`)

// setSlackID gives a group an ID that no other has, or removes its ID. It requires the community lock.
func setSlackID(ctx context.Context, tx *txn.Tx, handle, id string) error {
	switch holders, err := sqlWithSlackID(tx.Community, id).All(ctx, tx.Conn); {
	case err != nil:
		return fmt.Errorf("find group: %w", err)
	case len(holders) > 0 && holders[0] == handle:
		return nil
	case len(holders) > 0:
		return fault.New(fault.Exists, "@"+holders[0]+" has this Slack ID; remove it there first").WithCode(errcode.NameTaken)
	}
	tx.Audit(audit.GroupRenamed, object(handle).With("slack_id", id))
	return tx.Run(ctx, "set Slack ID", sqlSetSlackID(tx.Community, handle, id))
}
