package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// alterDatabase runs ALTER DATABASE with the given clause.
func alterDatabase(t *testing.T, url, clause string) {
	t.Helper()
	p := pool(t, url, "")
	_, err := p.Exec(t.Context(), `ALTER DATABASE `+p.Config().ConnConfig.Database+` `+clause)
	require.NoError(t, err)
}

func TestSession_RefusesOtherEncodings(t *testing.T) {
	t.Parallel()
	url := pgtest.Empty(t, "ENCODING 'LATIN1' LOCALE 'C'")
	require.ErrorContains(t, migrate.Up(t.Context(), url), "has the encoding LATIN1")
	require.ErrorContains(t, pool(t, url, "").Ping(t.Context()), "has the encoding LATIN1")
}

func TestSession_RejectsUnknownPoolMode(t *testing.T) {
	t.Parallel()
	_, err := postgres.Session{}.Config("postgres://db/apiary?pool_mode=statement")
	require.ErrorContains(t, err, "must be session or transaction")
}

// A trigger records the settings with which each table is created.
func TestMigrate_OverridesTheDatabasesTimeouts(t *testing.T) {
	t.Parallel()
	url := pgtest.Empty(t)
	alterDatabase(t, url, `SET statement_timeout = '5s'`)
	p := pool(t, url, "")
	_, err := p.Exec(t.Context(), `
CREATE TABLE public.seen (timeouts text);
CREATE FUNCTION public.record() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO public.seen VALUES (current_setting('statement_timeout') || ' ' || current_setting('lock_timeout'));
END $$;
CREATE EVENT TRIGGER record ON ddl_command_start WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION public.record()`)
	require.NoError(t, err)
	require.NoError(t, migrate.Up(t.Context(), url))
	var seen []string
	require.NoError(t, p.QueryRow(t.Context(), `SELECT array_agg(DISTINCT timeouts) FROM public.seen`).Scan(&seen))
	require.Equal(t, []string{"0 500ms"}, seen)
}

func TestMigrate_SaysThatTheUserMustOwnTheDatabase(t *testing.T) {
	t.Parallel()
	server := pgtest.StartServer(t, local.Config{Throwaway: true})
	_, err := pool(t, server, "").Exec(t.Context(), `CREATE USER app CREATEROLE; GRANT ALL ON DATABASE apiary TO app`)
	require.NoError(t, err)
	_, err = migrate.List(t.Context(), server+"&user=app")
	require.ErrorContains(t, err, "the user app must own the database")
}

func TestNewPool_OverridesTheDatabasesIsolation(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	alterDatabase(t, url, `SET default_transaction_isolation = 'repeatable read'`)
	for _, role := range postgres.Roles() {
		var level string
		require.NoError(t, pool(t, url, role).QueryRow(t.Context(), `SHOW transaction_isolation`).Scan(&level))
		require.Equal(t, "read committed", level, role)
	}
}

func TestConnectionLimit_IsTheLowestLimit(t *testing.T) {
	t.Parallel()
	url := pgtest.Empty(t)
	alterDatabase(t, url, `CONNECTION LIMIT 22`)
	limit, err := postgres.ConnectionLimit(t.Context(), url)
	require.NoError(t, err)
	require.Equal(t, 22, limit)
}
