package postgres_test

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func host(t *testing.T, url string) string {
	t.Helper()
	cfg, err := pgx.ParseConfig(url)
	require.NoError(t, err)
	return cfg.Host
}

func TestNewPool_ConnectsOnlyToPrimary(t *testing.T) {
	t.Parallel()
	primary := pgtest.StartServer(t, local.Config{})
	standby := pgtest.StartServer(t, local.Config{PrimaryURL: primary})
	require.ErrorContains(t, pool(t, standby, "").Ping(t.Context()), "standby")
	for _, attrs := range []string{"any", "primary", "read-write"} {
		url := fmt.Sprintf("user=postgres host=%s,%s target_session_attrs=%s", host(t, standby), host(t, primary), attrs)
		p, err := postgres.NewPool(t.Context(), config.MustDefault(postgres.Config{URL: config.NewSecret(url)}),
			postgres.PoolOptions{ReadOnly: true})
		require.NoError(t, err)
		t.Cleanup(p.Close)
		var recovering, readOnly bool
		require.NoError(t, p.QueryRow(t.Context(),
			`SELECT pg_is_in_recovery(), current_setting('transaction_read_only')::boolean`).Scan(&recovering, &readOnly), attrs)
		require.False(t, recovering, attrs)
		require.True(t, readOnly, attrs)
	}
}

func TestRoleScript_AllowsOwnerWithoutCreateRole(t *testing.T) {
	t.Parallel()
	server := pgtest.StartServer(t, local.Config{Throwaway: true})
	admin := pool(t, server, "")
	_, err := admin.Exec(t.Context(), `CREATE USER app; ALTER DATABASE apiary OWNER TO app`)
	require.NoError(t, err)
	url := server + "&user=app"
	require.ErrorContains(t, migrate.Up(t.Context(), url), "apiary migrate roles")

	cfg := config.MustDefault(postgres.Config{})
	for range 2 {
		_, err = admin.Exec(t.Context(), cfg.RoleScript("app"))
		require.NoError(t, err)
	}
	require.NoError(t, migrate.Up(t.Context(), url))
	for _, role := range postgres.Roles() {
		require.NoError(t, migrate.CheckSchema(t.Context(), pool(t, url, role)), role)
	}

	_, err = admin.Exec(t.Context(), `ALTER ROLE apiary_search LOGIN`)
	require.NoError(t, err)
	url = server + "&user=apiary_search"
	require.NoError(t, pool(t, url, "apiary_search").Ping(t.Context()))
	require.True(t, postgres.IsDenied(pool(t, url, "apiary_ingest").Ping(t.Context())))
}

func TestInTx_FailsWithoutSynchronousStandby(t *testing.T) {
	t.Parallel()
	pgtest.Isolate(t)
	p := pgtest.NewAs(t, "apiary_media")
	run := pgtest.LoseStandby(t)
	commit := func(opts pgx.TxOptions) (bool, error) {
		return run(func() error { return postgres.InTx(t.Context(), p, opts, func(pgx.Tx) error { return nil }) })
	}
	waited, err := commit(pgx.TxOptions{})
	require.True(t, waited, "a transaction that changes nothing must wait too")
	require.True(t, postgres.IsUnavailable(err), "a canceled wait must fail, got %v", err)

	waited, err = commit(pgx.TxOptions{AccessMode: pgx.ReadOnly})
	require.NoError(t, err)
	require.False(t, waited)
}

func TestAwaitReplication_DetectsEpochChange(t *testing.T) {
	t.Parallel()
	p := pgtest.New(t)
	epoch, err := postgres.ReadEpoch(t.Context(), p)
	require.NoError(t, err)
	require.NoError(t, postgres.AwaitReplication(t.Context(), p, epoch))
	_, err = p.Exec(t.Context(), `VACUUM FULL public.apiary_migrations`) // a new file, as after a restore
	require.NoError(t, err)
	err = postgres.AwaitReplication(t.Context(), p, epoch)
	require.ErrorIs(t, err, postgres.ErrEpochChanged)
	require.True(t, postgres.IsUnavailable(err))
}
