package serve

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// advisoryLocks selects only this test's locks, because other tests share the server.
const advisoryLocks = `pg_locks WHERE locktype = 'advisory'
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`

// logRecorder is a slog.Handler that sends each message to a channel.
type logRecorder struct {
	slog.Handler
	to chan string
}

func (m logRecorder) Enabled(context.Context, slog.Level) bool { return true }

func (m logRecorder) Handle(_ context.Context, r slog.Record) error {
	m.to <- r.Message
	return nil
}

// acquireAndWatch takes the lock and runs watch. The channels receive its log logRecorder and
// result.
func acquireAndWatch(t *testing.T, url string) (c *instanceLock, logged chan string, ended chan error) {
	t.Helper()
	logged, ended = make(chan string, 100), make(chan error, 1)
	c, err := acquireInstanceLock(t.Context(), config.NewSecret(url), slog.New(logRecorder{slog.DiscardHandler, logged}))
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		ended <- c.watch(ctx)
	}()
	t.Cleanup(func() {
		stop()
		<-done
		require.NoError(t, c.close(context.WithoutCancel(t.Context())))
	})
	return c, logged, ended
}

func connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close(context.WithoutCancel(t.Context()))) })
	return conn
}

func TestInstanceLock_IsExclusive(t *testing.T) {
	url := config.NewSecret(pgtest.Empty(t))
	log := slog.New(slog.DiscardHandler)
	first, err := acquireInstanceLock(t.Context(), url, log)
	require.NoError(t, err)

	_, err = acquireInstanceLock(t.Context(), url, log)
	var locked *lockedError
	require.ErrorAs(t, err, &locked)
	require.Regexp(t, `^another apiary serve \(process \d+ on \S+, since 20\S+Z\) is using this database; `, err.Error())
	require.ErrorContains(t, err, "stop it, set DATABASE_URL to another database")
	require.Equal(t, first.session, locked.session)

	require.NoError(t, first.close(t.Context()))
	second, err := acquireInstanceLock(t.Context(), url, log)
	require.NoError(t, err)
	require.NoError(t, second.close(t.Context()))
}

func TestInstanceLock_ReacquiresAfterDisconnect(t *testing.T) {
	url := pgtest.Empty(t)
	_, logged, _ := acquireAndWatch(t, url)
	_, err := connect(t, url).Exec(t.Context(),
		`SELECT pg_terminate_backend(pid) FROM `+advisoryLocks)
	require.NoError(t, err)
	require.Equal(t, "instance lock lost, reacquiring", <-logged)
	next := <-logged
	for next == "failed to reacquire instance lock, retrying" { // the old backend is still exiting
		next = <-logged
	}
	require.Equal(t, "instance lock reacquired", next)

	_, err = acquireInstanceLock(t.Context(), config.NewSecret(url), slog.New(slog.DiscardHandler))
	require.ErrorAs(t, err, new(*lockedError))
}

func TestInstanceLock_TerminatesStaleSession(t *testing.T) {
	url := pgtest.Empty(t)
	c, err := acquireInstanceLock(t.Context(), config.NewSecret(url), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	stale := c.conn // simulate a connection that only the server considers alive
	c.conn = connect(t, url)
	before := c.session
	require.NoError(t, c.reacquire(t.Context()))
	require.NotEqual(t, before, c.session)
	require.Error(t, stale.Ping(t.Context()), "the stale session must be terminated")
	require.NoError(t, c.close(t.Context()))
}

func TestInstanceLock_WatchFailsAfterTakeover(t *testing.T) {
	url := pgtest.Empty(t)
	c, _, ended := acquireAndWatch(t, url)
	other := connect(t, url)
	waiting := make(chan error, 1)
	go func() {
		_, err := other.Exec(t.Context(), `SELECT pg_advisory_lock(`+strconv.Itoa(lockKey)+`)`)
		waiting <- err
	}()
	admin := connect(t, url)
	for queued := false; !queued; { // a queued waiter gets the lock before watch can retry
		require.NoError(t, admin.QueryRow(t.Context(),
			`SELECT EXISTS (SELECT FROM `+advisoryLocks+` AND NOT granted)`).Scan(&queued))
	}
	_, err := admin.Exec(t.Context(), `SELECT pg_terminate_backend($1)`, c.session.pid)
	require.NoError(t, err)
	require.NoError(t, <-waiting)
	require.ErrorAs(t, <-ended, new(*lockedError))
}

func TestInstanceLock_LogsInAsTheFilesCurrentUser(t *testing.T) {
	url := pgtest.Empty(t)
	path := filepath.Join(t.TempDir(), "url")
	require.NoError(t, os.WriteFile(path, []byte(url), 0o600))
	var cfg postgres.Config
	_, err := config.Parse("test", &cfg, nil, config.Options{Environ: []string{"DATABASE_URL_FILE=" + path}})
	require.NoError(t, err)
	lock, err := acquireInstanceLock(t.Context(), cfg.URL, slog.New(slog.DiscardHandler))
	require.NoError(t, err)

	require.NoError(t, os.WriteFile(path, []byte("postgres://rotated:secret@db/apiary"), 0o600))
	require.ErrorContains(t, lock.try(t.Context()), `role "rotated" does not exist`)
	require.NoError(t, lock.close(t.Context()))
}
