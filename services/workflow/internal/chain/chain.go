// Package chain carries an origin across an HTTP request from a workflow to a webhook. The request's header names
// only the calling workflow and its chain of runs, because it also goes to other servers.
package chain

import (
	"context"
	"errors"
	"fmt"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

type runRow struct {
	ID      uuid.UUID
	Owner   nostr.PubKey
	Trigger workflow.Trigger
}

// sqlCaller returns the latest run of workflow $2 in chain $3. A run that no event triggered starts its own chain.
var sqlCaller = stmt.Query3[tenant.ID, uuid.UUID, uuid.UUID, runRow](`
SELECT r.id, d.owner, r.trigger
FROM (SELECT * FROM workflow.runs WHERE chain = $3 UNION ALL SELECT * FROM workflow.runs WHERE id = $3) AS r
CROSS JOIN workflow.definitions_by_key(r.definition) AS d
WHERE d.community_id = $1 AND d.id = $2 ORDER BY r.created_at DESC LIMIT 1`,
	stmt.Uses("runs_chain"), stmt.CrossesCommunities("definitions", "runs"))

// Origin returns the origin of a request with the header c. If the caller is in another community, the origin has
// the right number of runs, but names no people.
func Origin(ctx context.Context, db stmt.DB, community tenant.ID, c workflow.Chain) (origin.Origin, error) {
	run, err := sqlCaller(community, c.Caller, c.ID).One(ctx, db)
	if errors.Is(err, pgx.ErrNoRows) {
		run.ID = c.ID
	} else if err != nil {
		return "", fmt.Errorf("find the calling run: %w", err)
	}
	return run.Trigger.OriginOfRun(c.Caller, run.ID, run.Owner).AtDepth(c.Depth), nil
}
