package postgres_test

import (
	"context"
	"crypto/rand"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// pool connects to a database with the given role, or the default if it is empty.
func pool(t *testing.T, url, role string) *pgxpool.Pool {
	t.Helper()
	cfg := postgres.Config{
		URL: config.NewSecret(url), Role: role, MaxConns: 4, StatementTimeout: 30 * time.Second,
		LockTimeout:    30 * time.Second,
		ConnectTimeout: 10 * time.Second,
	}
	p, err := postgres.NewPool(t.Context(), cfg, postgres.PoolOptions{})
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

func TestMigrate_AppliesEachMigrationOnce(t *testing.T) {
	t.Parallel()
	db := pgtest.Empty(t)
	p := pool(t, db, "")
	require.ErrorIs(t, postgres.CheckSchema(t.Context(), p), postgres.ErrSchemaBehind)
	list, err := postgres.Migrations(t.Context(), db) // creates the version table
	require.NoError(t, err)
	require.False(t, list[0].Applied)
	require.ErrorIs(t, postgres.CheckSchema(t.Context(), p), postgres.ErrSchemaBehind)

	for range 2 {
		require.NoError(t, postgres.Migrate(t.Context(), db))
		require.NoError(t, postgres.CheckSchema(t.Context(), p))
	}
	list, err = postgres.Migrations(t.Context(), db)
	require.NoError(t, err)
	for _, m := range list {
		require.True(t, m.Applied, m.Name)
	}
}

func TestMigrate_SerializesConcurrentRuns(t *testing.T) {
	t.Parallel()
	db := pgtest.Empty(t)
	var running sync.WaitGroup
	errs := make(chan error, 3)
	for range cap(errs) {
		running.Go(func() { errs <- postgres.Migrate(t.Context(), db) })
	}
	running.Wait()
	for range cap(errs) {
		require.NoError(t, <-errs)
	}
}

func TestMigrate_ReportsConnectionErrors(t *testing.T) {
	t.Parallel()
	err := postgres.Migrate(t.Context(), "postgres:///x?host="+url.QueryEscape(t.TempDir()))
	require.ErrorContains(t, err, "connect to postgres")
	require.True(t, postgres.IsUnavailable(err))
	require.ErrorContains(t, postgres.Migrate(t.Context(), "postgres://%"), "parse postgres url")
}

func TestMigrate_LeavesPreReleaseSchemaUntouched(t *testing.T) {
	t.Parallel()
	for _, versionTable := range []string{"goose_db_version", "apiary_migrations"} {
		t.Run(versionTable, func(t *testing.T) {
			t.Parallel()
			db := pgtest.Empty(t)
			p := pool(t, db, "")
			_, err := p.Exec(t.Context(), `
CREATE TABLE public.`+versionTable+` AS SELECT generate_series(0, 30) AS version_id, true AS is_applied;
CREATE SCHEMA ingest;
CREATE TABLE ingest.communities AS SELECT 'example' AS name`)
			require.NoError(t, err)
			dump := func() (xml string) {
				require.NoError(t, p.QueryRow(t.Context(), `SELECT database_to_xml(true, false, '')::text`).Scan(&xml))
				return xml
			}
			before := dump()
			require.Contains(t, before, "example")

			err = postgres.Migrate(t.Context(), db)
			require.ErrorIs(t, err, postgres.ErrSchemaIncompatible)
			require.Regexp(t, "apiary export .*apiary import", err.Error())
			require.ErrorIs(t, postgres.CheckSchema(t.Context(), p), postgres.ErrSchemaIncompatible)
			_, err = postgres.Migrations(t.Context(), db)
			require.ErrorIs(t, err, postgres.ErrSchemaIncompatible)
			require.Equal(t, before, dump())
		})
	}
}

// On managed Postgres, the user only owns its database and may create roles.
func TestMigrate_WorksWithoutSuperuser(t *testing.T) {
	t.Parallel()
	admin := pgtest.New(t)
	user := "migrator_" + strings.ToLower(rand.Text()[:12])
	_, err := admin.Exec(t.Context(), "CREATE ROLE "+user+" LOGIN CREATEROLE")
	require.NoError(t, err)
	t.Cleanup(func() {
		_, err := admin.Exec(context.WithoutCancel(t.Context()), "DROP ROLE "+user)
		require.NoError(t, err)
	})
	u, err := url.Parse(pgtest.Empty(t))
	require.NoError(t, err)
	_, err = admin.Exec(t.Context(),
		"ALTER DATABASE "+pgx.Identifier{strings.TrimPrefix(u.Path, "/")}.Sanitize()+" OWNER TO "+user)
	require.NoError(t, err)
	u.User = url.User(user)
	require.NoError(t, postgres.Migrate(t.Context(), u.String()))
	for _, role := range []string{"apiary_ingest", "apiary_search", "apiary_audit", "apiary_workflow", "apiary_media"} {
		require.NoError(t, postgres.CheckSchema(t.Context(), pool(t, u.String(), role)), role)
	}
	// The trigger that creates the log runs as the migrating user.
	_, err = pool(t, u.String(), "apiary_ingest").Exec(t.Context(), `INSERT INTO ingest.communities DEFAULT VALUES`)
	require.NoError(t, err)
}
