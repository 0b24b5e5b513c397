package workflow_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/workflow/internal/incoming"
	"github.com/apiary-relay/apiary/services/workflow/internal/sweep"
)

func TestMaintenance_DeletesRowsInBatches(t *testing.T) {
	admin := pgtest.New(t)
	cfg := admin.Config()
	cfg.ConnConfig.RuntimeParams["role"] = "apiary_workflow"
	db, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer db.Close()
	s, err := incoming.New(db, nil, nil, noop.Meter{})
	require.NoError(t, err)
	column := func(query string) []int64 {
		rows, _ := admin.Query(t.Context(), query)
		values, err := pgx.CollectRows(rows, pgx.RowTo[int64])
		require.NoError(t, err)
		return values
	}
	communities := column(`
WITH c AS (INSERT INTO ingest.communities (access) VALUES ('open'), ('open') RETURNING id)
INSERT INTO ingest.channels (community_id, h, created_by) SELECT id, 'ops', sha256('') FROM c
RETURNING community_id`)
	// Each of the four webhooks gets one current row and more than a quarter of a batch of expired ones.
	_, err = admin.Exec(t.Context(), `
WITH w AS (
    INSERT INTO workflow.webhooks (id, community_id, channel_id, name, creator, secret_hash)
    SELECT gen_random_uuid(), community_id, channel, '', '', '' FROM ingest.channels, unnest(ARRAY[id, -1]) AS channel
    RETURNING id
), k AS (
    SELECT id, int4send(h) AS key, now() + (0.5 - h) * interval '1 hour' AS at FROM w, generate_series(0, $1::int) AS h
), t AS (INSERT INTO workflow.webhook_threads SELECT id, key, '', false, at FROM k)
INSERT INTO workflow.webhook_deliveries SELECT id, key, id, 0, true, at FROM k`, sweep.BatchSize/4+1)
	require.NoError(t, err)

	for _, want := range []bool{true, true, false} {
		more, err := s.Prune(t.Context(), slog.New(slog.DiscardHandler), clock.Assume(time.Now()))
		require.NoError(t, err)
		require.Equal(t, want, more)
	}
	done, err := s.Purge(t.Context(), commitlog.Purge{Community: tenant.ID(communities[1])})
	require.NoError(t, err)
	require.True(t, done)
	require.Equal(t, communities[:1], column(`SELECT community_id FROM workflow.webhooks`))
	for _, table := range []string{"webhook_threads", "webhook_deliveries"} {
		require.Equal(t, []int64{1}, column(`SELECT (expires_at > now())::int FROM workflow.`+table), table)
	}
}
