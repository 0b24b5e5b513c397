package schema_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

// The previous release's database accepts writes during a build, and an interrupted build can be repeated.
func TestIndexes_AreBuiltBesideWrites(t *testing.T) {
	t.Parallel()
	url := loadFile(t, baselineFile)
	conn := connect(t, url)
	missing := func() []string {
		names, err := postgres.MissingIndexes(t.Context(), conn)
		require.NoError(t, err)
		return names
	}
	require.NoError(t, postgres.MigrateSchema(t.Context(), url))
	require.NoError(t, postgres.CheckSchema(t.Context(), conn), "services start without the indexes")

	// The build waits for this transaction.
	writer, err := connect(t, url).Begin(t.Context())
	require.NoError(t, err)
	_, err = writer.Exec(t.Context(), `INSERT INTO ingest.event_tags VALUES (1, 1, 1, 1, 7)`)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- postgres.BuildIndexes(ctx, url) }()
	const building = `SELECT pid FROM pg_stat_progress_create_index
		WHERE datname = current_database() AND phase LIKE 'waiting%'`
	require.Eventually(t, func() bool { return len(collect(t, conn, pgx.RowTo[int], building)) > 0 },
		time.Minute, 10*time.Millisecond)
	_, err = conn.Exec(t.Context(), `INSERT INTO ingest.event_tags VALUES (2, 2, 1, 2, 7)`)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `SELECT pg_terminate_backend(pid) FROM (`+building+`) AS build`)
	require.NoError(t, err)
	require.Error(t, <-done)
	require.NoError(t, writer.Commit(t.Context()))
	require.Len(t, missing(), len(schema.Indexes()))

	require.NoError(t, postgres.BuildIndexes(t.Context(), url))
	require.Empty(t, missing())
	require.Empty(t, collect(t, conn, pgx.RowTo[string],
		`SELECT indexrelid::regclass::text FROM pg_index WHERE NOT indisvalid`))
}
