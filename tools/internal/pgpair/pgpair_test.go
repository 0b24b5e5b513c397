//go:build integration

package pgpair_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/internal/pgpair"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
)

func TestPgBouncer_KeepsRoleAndTimeoutsAcrossFailover(t *testing.T) {
	prereq.Program(t, "pgbouncer")
	ctx := t.Context()
	dir, err := os.MkdirTemp("/tmp", "pgpair-") //nolint:usetesting // must be short and open to the Postgres user
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o711))
	pair, err := pgpair.Start(ctx, local.Config{DataDir: dir})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pair.Stop(context.WithoutCancel(ctx))) })
	require.NoError(t, migrate.Up(ctx, pair.URL(pgpair.Owner)))
	spec, err := pair.PgBouncer(filepath.Join(dir, "pgbouncer.log"))
	require.NoError(t, err)
	supervisor := supervise.Open(supervise.Config{Log: slog.New(slog.DiscardHandler), Changed: func() {}})
	t.Cleanup(supervisor.Close)
	require.NoError(t, supervisor.Start(ctx, spec))

	const role = "apiary_ingest"
	open := func(login string, timeout time.Duration) *pgxpool.Pool {
		cfg := config.MustDefault(postgres.Config{})
		cfg.URL, cfg.Role, cfg.StatementTimeout = config.NewSecret(pair.PooledURL(login)), role, timeout
		pool, err := postgres.NewPool(ctx, cfg, postgres.PoolOptions{})
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		return pool
	}
	pool := open(role, 10*time.Second)
	check := func() (history int64) {
		var user, timeout string
		require.Eventually(t, func() bool {
			return pool.QueryRow(ctx, `SELECT current_user, current_setting('statement_timeout'), `+postgres.Epoch).
				Scan(&user, &timeout, &history) == nil
		}, time.Minute, 10*time.Millisecond)
		require.Equal(t, role, user)
		require.Equal(t, "10s", timeout)
		return history
	}
	before := check()
	require.ErrorContains(t, open(pgpair.Owner, 10*time.Second).Ping(ctx), "connect as apiary_ingest instead of apiary")
	require.ErrorContains(t, open(role, time.Second).Ping(ctx),
		`ALTER ROLE "apiary_ingest" SET statement_timeout = '1000';`)
	require.ErrorIs(t, migrate.Up(ctx, pair.PooledURL(pgpair.Owner)), postgres.ErrPooled)
	require.Equal(t, before, check())

	require.NoError(t, pair.Crash(ctx))
	require.NoError(t, pair.Failover(ctx))
	require.NotEqual(t, before, check())
}
