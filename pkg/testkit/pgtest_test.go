package testkit_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestNew_MigratedAndIsolated(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"one", "two", "three"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pool := pgtest.New(t)
			require.NoError(t, migrate.CheckSchema(t.Context(), pool))
			var others int
			require.NoError(t, pool.QueryRow(t.Context(), `SELECT count(*) FROM ingest.communities`).Scan(&others))
			require.Zero(t, others)
			_, err := pool.Exec(t.Context(), `INSERT INTO ingest.communities (name) VALUES ($1)`, name)
			require.NoError(t, err)
		})
	}
}

func TestURL_SharedWithinTest(t *testing.T) {
	t.Parallel()
	first, second := pgtest.URL(t), pgtest.URL(t)
	require.Equal(t, first, second)
	writer, reader := pgtest.New(t), pgtest.NewAs(t, "apiary_search")
	_, err := writer.Exec(t.Context(), `INSERT INTO ingest.communities (name) VALUES ('seen')`)
	require.NoError(t, err)
	var name, role string
	row := reader.QueryRow(t.Context(), `SELECT name, current_user FROM ingest.communities`)
	require.NoError(t, row.Scan(&name, &role))
	require.Equal(t, "seen", name)
	require.Equal(t, "apiary_search", role)
}

func TestEmpty_HasNoSchema(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Config(t)
	cfg.URL = config.NewSecret(pgtest.Empty(t))
	pool, err := postgres.NewPool(t.Context(), cfg, postgres.PoolOptions{})
	require.NoError(t, err)
	defer pool.Close()
	version, err := migrate.SchemaVersion(t.Context(), pool)
	require.NoError(t, err)
	require.Zero(t, version)
	require.ErrorIs(t, migrate.CheckSchema(t.Context(), pool), migrate.ErrSchemaBehind)
}

// The test is not parallel, so that its subtests take turns with one spare database.
func TestReuse_PassesOnOnlyWhatItCanReset(t *testing.T) {
	const state = `
WITH added AS (INSERT INTO ingest.communities (name) VALUES ('added') RETURNING id)
SELECT concat_ws(' ', id, (SELECT count(*) FROM ingest.communities),
    (SELECT array_agg(c ORDER BY name) FROM commitlog.consumers c)) FROM added`
	pgtest.Fresh(t)
	var want string
	require.NoError(t, pgtest.New(t).QueryRow(t.Context(), state).Scan(&want))
	use := func(statement string) (url string) {
		t.Run(statement, func(t *testing.T) {
			url = pgtest.URL(t)
			pool := pgtest.New(t)
			var got string
			require.NoError(t, pool.QueryRow(t.Context(), state).Scan(&got))
			require.Equal(t, want, got)
			_, err := pool.Exec(t.Context(), statement)
			require.NoError(t, err)
		})
		return url
	}
	for statement, reusable := range map[string]bool{
		`UPDATE commitlog.consumers SET wants_audit = true`: true,
		`ALTER TABLE ingest.events ADD CHECK (false)`:       false,
		`REVOKE ALL ON ingest.events FROM apiary_ingest`:    false,
		`ANALYZE ingest.communities`:                        false,
	} {
		used := use(statement)
		require.Equal(t, reusable, use(`SELECT`) == used, statement)
	}
}
