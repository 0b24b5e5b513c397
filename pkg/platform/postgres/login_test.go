package postgres_test

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// fromFile returns a configuration whose URL came from the file at path, and a function that rewrites the file.
func fromFile(t *testing.T, url string) (cfg postgres.Config, path string, write func(string)) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "url")
	write = func(url string) { require.NoError(t, os.WriteFile(path, []byte(url+"\n"), 0o600)) }
	write(url)
	_, err := config.Parse("test", &cfg, nil, config.Options{Environ: []string{"DATABASE_URL_FILE=" + path}})
	require.NoError(t, err)
	return cfg, path, write
}

func TestNewPool_LogsInWithTheFilesCurrentPassword(t *testing.T) {
	t.Parallel()
	server := pgtest.StartServer(t, local.Config{Throwaway: true})
	admin := pool(t, server, "")
	exec := func(sql string) {
		_, err := admin.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	var rules string
	require.NoError(t, admin.QueryRow(t.Context(), `SHOW hba_file`).Scan(&rules))
	require.NoError(t, os.WriteFile(rules, []byte("local all postgres trust\nlocal all all scram-sha-256\n"), 0o600))
	exec(`CREATE USER app PASSWORD 'first'; CREATE USER other PASSWORD 'third'; SELECT pg_reload_conf()`)
	wrong := pool(t, server+"&user=app&password=wrong", "").Config()
	isRefused := func() bool { return postgres.Probe(t.Context(), wrong) != nil }
	require.Eventually(t, isRefused, time.Minute, 10*time.Millisecond)

	cfg, _, write := fromFile(t, server+"&user=app&password=first")
	p, err := postgres.NewPool(t.Context(), cfg, postgres.PoolOptions{})
	require.NoError(t, err)
	defer p.Close()
	require.NoError(t, p.Ping(t.Context()))

	exec(`ALTER USER app PASSWORD 'second'`)
	p.Reset()
	require.ErrorContains(t, p.Ping(t.Context()), "password authentication failed")
	write(server + "&user=app&password=second")
	require.NoError(t, postgres.Probe(t.Context(), p.Config()))
	require.NoError(t, p.Ping(t.Context()))

	write("postgres://other:third@elsewhere.invalid/elsewhere")
	p.Reset()
	var user, database string
	require.NoError(t, p.QueryRow(t.Context(), `SELECT session_user, current_database()`).Scan(&user, &database))
	require.Equal(t, "other", user)
	require.Equal(t, "apiary", database)
}

func TestLogin_KeepsTheLastGoodPair(t *testing.T) {
	t.Parallel()
	for content, reason := range map[string]string{
		"":                                 "has no password",
		"postgres://app":                   "has no password",
		"postgres://app:hunter2@db:port/x": "must hold a URL",
		"deleted":                          "no such file",
	} {
		cfg, path, write := fromFile(t, "postgres://first:1@db/apiary")
		var log bytes.Buffer
		login := postgres.NewLogin(cfg.URL, slog.New(slog.NewTextHandler(&log, nil)))
		write("postgres://second:hunter2@db/apiary")
		good := login.URL(t.Context())
		require.Contains(t, good, "user=second")

		write(content)
		if content == "deleted" {
			require.NoError(t, os.Remove(path))
		}
		require.Equal(t, good, login.URL(t.Context()), content)
		require.Contains(t, log.String(), reason)
		require.NotContains(t, log.String(), "hunter2")
	}
}

func TestLogin_URLChangesOnlyTheUserAndThePassword(t *testing.T) {
	t.Parallel()
	for _, original := range []string{
		"postgres://app:old@db/apiary", "postgresql://app:o?d@db/apiary?", "postgres://db?dbname=apiary&password=old",
		"host=db dbname=apiary user=app password=old",
	} {
		cfg, _, write := fromFile(t, original)
		login := postgres.NewLogin(cfg.URL, nil)
		write("postgres://next:a%20%2B%26%27%5C%40@elsewhere/elsewhere")
		got, err := pgx.ParseConfig(login.URL(t.Context()))
		require.NoError(t, err, original)
		require.Equal(t, []string{"next", `a +&'\@`, "db", "apiary"},
			[]string{got.User, got.Password, got.Host, got.Database}, original)
	}
}
