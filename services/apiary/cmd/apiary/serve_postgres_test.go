//go:build integration

package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
)

// sessionPooler runs PgBouncer in session mode in front of a private server, and returns its URL. Like
// the proxies of hosted databases, it keeps sessions but hands out its own cancel keys.
func sessionPooler(t *testing.T, server string) string {
	t.Helper()
	program := prereq.Program(t, "pgbouncer")
	cfg, err := pgx.ParseConfig(server)
	require.NoError(t, err)
	ini := filepath.Join(cfg.Host, "pgbouncer.ini")
	require.NoError(t, os.WriteFile(ini, fmt.Appendf(nil, `[databases]
* = host='%[1]s' user=postgres
[pgbouncer]
unix_socket_dir = %[1]s
listen_port = 6432
auth_type = any
pool_mode = session
default_pool_size = 60
`, cfg.Host), 0o644))
	cmd := exec.CommandContext(t.Context(), program, ini)
	if os.Geteuid() == 0 { // PgBouncer refuses to run as root
		var owner syscall.Stat_t
		require.NoError(t, syscall.Stat(cfg.Host, &owner))
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}}
	}
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	require.Eventually(t, func() bool {
		_, err := os.Stat(filepath.Join(cfg.Host, ".s.PGSQL.6432"))
		return err == nil
	}, time.Minute, 10*time.Millisecond)
	return server + "&port=6432"
}

// serveChannel starts the all-in-one on a database, and has a user create a channel.
func serveChannel(t *testing.T, database, name string) (s *server, relay *sdk.Client, channel string) {
	t.Helper()
	s = serve(t, home(t), "--postgres.url", database)
	relay = sdk.New(sdk.Config{URL: s.url, Key: nostrtest.Key("alice")})
	t.Cleanup(relay.Close)
	created, err := relay.Publish(t.Context(), sdk.CreateChannel(sdk.ChannelOptions{Name: name}))
	require.NoError(t, err)
	return s, relay, created.Channel
}

func execSQL(t *testing.T, database string, statements ...string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	for _, statement := range statements {
		_, err = conn.Exec(t.Context(), strings.ReplaceAll(statement, "THIS", conn.Config().Database))
		require.NoError(t, err)
	}
}

func TestPostgres_SessionPoolerNeedsNoSetup(t *testing.T) {
	t.Parallel()
	_, relay, channel := serveChannel(t, sessionPooler(t, pgtest.StartServer(t, local.Config{Throwaway: true})), "team")
	_, err := relay.History(t.Context(), channel, sdk.Page{Limit: 1})
	require.NoError(t, err)
}

func TestPostgres_NamesIgnoreCaseInAnyLocale(t *testing.T) {
	t.Parallel()
	_, relay, _ := serveChannel(t, pgtest.Empty(t, "LOCALE 'C'"), "Офис")
	found, err := api.ListChannels.Call(t.Context(), relay, api.ChannelQuery{Paging: api.Paging{Search: "офис"}})
	require.NoError(t, err)
	require.Len(t, found.Channels, 1)
	require.Equal(t, "Офис", found.Channels[0].Name)
}

func TestPostgres_ConcurrentWebhooksIgnoreTheDefaultIsolation(t *testing.T) {
	t.Parallel()
	execSQL(t, pgtest.URL(t), `ALTER DATABASE THIS SET default_transaction_isolation = 'repeatable read'`)
	s, relay, channel := serveChannel(t, pgtest.URL(t), "alerts")
	hook, err := api.CreateWebhook.Call(t.Context(), relay, api.WebhookRequest{Channel: channel, Name: "Alerts"})
	require.NoError(t, err)
	address := "http" + strings.TrimPrefix(s.url, "ws") + "/webhooks/" + hook.ID.String() + "/" + hook.Secret
	sender := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	statuses := make([]int, 50)
	var calls errgroup.Group
	calls.SetLimit(10)
	for i := range statuses {
		body := strings.NewReader(fmt.Sprintf(`{"text":"alert %d"}`, i))
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address, body)
		require.NoError(t, err)
		calls.Go(func() error {
			resp, err := sender.Do(req)
			if err != nil {
				return err
			}
			statuses[i] = resp.StatusCode
			return resp.Body.Close()
		})
	}
	require.NoError(t, calls.Wait())
	require.Equal(t, []int{http.StatusOK}, slices.Compact(statuses))
}

func TestPostgres_PoolsFitASmallServer(t *testing.T) {
	t.Parallel()
	server := pgtest.StartServer(t, local.Config{Throwaway: true, MaxConns: 25}) // three are for superusers
	execSQL(t, server, `CREATE USER app CREATEROLE`, `ALTER DATABASE THIS OWNER TO app`)
	s, _, channel := serveChannel(t, server+"&user=app", "busy")
	var people errgroup.Group
	for i := range 20 {
		people.Go(func() error {
			relay := sdk.New(sdk.Config{URL: s.url, Key: nostrtest.Key(strconv.Itoa(i))})
			defer relay.Close()
			_, writeErr := relay.Publish(t.Context(), sdk.NewMessage(channel, "hello"))
			_, readErr := relay.History(t.Context(), channel, sdk.Page{Limit: 5})
			return errors.Join(writeErr, readErr)
		})
	}
	require.NoError(t, people.Wait())
	require.Contains(t, s.stderr.String(), "lowered --postgres.max-conns")
	require.NotContains(t, s.stderr.String(), "53300") // too_many_connections
}

func TestPostgres_MigrateChecksTheConnectionLimit(t *testing.T) {
	t.Parallel()
	database := pgtest.Empty(t)
	execSQL(t, database, `ALTER DATABASE THIS CONNECTION LIMIT 22`)
	_, stderr, code := apiary(t, home(t), "migrate", "up", "--connections=23", "--postgres.url", database)
	require.NotZero(t, code)
	require.Contains(t, stderr, "can open 23 connections, but the database allows 22")
}

// The chart's Job relies on this exit code.
func TestPostgres_MigrateReportsARefusalAsRejected(t *testing.T) {
	t.Parallel()
	database := pgtest.Empty(t)
	execSQL(t, database, `CREATE SCHEMA ingest CREATE TABLE communities ()`)
	_, stderr, code := apiary(t, home(t), "migrate", "up", "--postgres.url", database)
	require.Equal(t, 6, code, stderr)
	require.Contains(t, stderr, "was not changed")
}
