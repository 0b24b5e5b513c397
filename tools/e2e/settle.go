package e2e

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
)

// pendingWork names what the log's consumers and River have left to do for the community at a host. A push or a
// workflow run that waits for up to a minute counts as due, because pushes and retries are delayed briefly on purpose.
const pendingWork = `
WITH community AS (SELECT community_id FROM ingest.community_hosts WHERE host = $1)
SELECT 'consumer ' || c.consumer
FROM community JOIN commitlog.heads h USING (community_id) JOIN commitlog.cursors c USING (community_id)
WHERE c.seq < h.seq
UNION ALL
SELECT 'audit record' FROM community JOIN commitlog.audit_records USING (community_id)
UNION ALL
SELECT 'workflow run' FROM community JOIN workflow.runs r USING (community_id)
WHERE r.status = 'pending' OR EXISTS (
    SELECT FROM workflow.river_job
    WHERE args = jsonb_build_object('run', r.id, 'revision', r.revision)
        AND finalized_at IS NULL AND scheduled_at < now() + interval '1 minute')
UNION ALL
SELECT 'job ' || kind FROM community JOIN workflow.river_job ON (args ->> 'community')::bigint = community_id
WHERE finalized_at IS NULL
    AND scheduled_at < now() + CASE WHEN kind IN ('route', 'push') THEN interval '1 minute' ELSE '0' END`

// Settle waits until the community at host has no background work left: the periodic jobs have run
// (see jobtest.Settle), search, audit and workflow have consumed its log, its due notifications are sent, and each
// of its workflow runs has ended or has begun a long wait, such as for an approval. Call it before asserting that
// something did or did not happen. Other tests must not write to the community.
func (c *Cluster) Settle(tb testing.TB, host string) {
	tb.Helper()
	// A consumer can make work for a job, and a job can append to the log.
	c.awaitConsumers(tb, host)
	_, err := retry(tb, func() (any, error) { return nil, jobtest.Settle(tb) })
	require.NoError(tb, err)
	c.awaitConsumers(tb, host)
}

func (c *Cluster) awaitConsumers(tb testing.TB, host string) {
	tb.Helper()
	_, err := retry(tb, func() ([]string, error) {
		rows, err := c.db.Query(tb.Context(), pendingWork, host)
		require.NoError(tb, err)
		pending, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(tb, err)
		if len(pending) > 0 {
			return pending, fmt.Errorf("%s still has background work: %q", host, pending)
		}
		return pending, nil
	})
	require.NoError(tb, err)
}
