package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

// appNamePrefix starts the application_name of the lock session. The PID and hostname follow.
const appNamePrefix = "apiary serve "

// lockKey is the advisory lock key: "serve" in ASCII.
const lockKey = 0x7365727665

const (
	// lockWait lets Postgres clean up the session of a crashed process before a restart gives up.
	lockWait          = 3 * time.Second
	lockRetryInterval = 200 * time.Millisecond
	// lockPingInterval detects a dead connection. A session that the server closes is detected
	// immediately.
	lockPingInterval = 2 * time.Second
	// lockQueryTimeout limits each connection attempt and statement.
	lockQueryTimeout = 5 * time.Second
)

// lockedError reports that another process holds the instance lock.
type lockedError struct {
	process string // such as "process 17 on hive"; empty if unknown
	session session
}

// session identifies a Postgres backend. The PID alone is not enough, because PIDs are reused.
type session struct {
	pid   int32
	since time.Time // the Unix epoch if this user cannot see it
}

func (e *lockedError) Error() string {
	holder := "another apiary serve"
	if e.process != "" {
		holder += fmt.Sprintf(" (%s, since %s)", e.process, e.session.since.UTC().Format(time.RFC3339))
	}
	return holder + " is using this database; stop it, set DATABASE_URL to another database, " +
		"or run the services as a cluster"
}

// instanceLock is an advisory lock, on a dedicated connection, that allows one all-in-one per
// database. Each all-in-one embeds its own NATS server, so clients of one would miss live events
// from another. Not safe for concurrent use.
type instanceLock struct {
	login *postgres.Login
	log   *slog.Logger
	conn  *pgx.Conn
	// session is the backend that most recently held the lock.
	session session
}

// acquireInstanceLock locks the database at url. It returns a *lockedError if the lock is still
// taken after lockWait.
func acquireInstanceLock(ctx context.Context, url config.Secret, log *slog.Logger) (*instanceLock, error) {
	l := &instanceLock{login: postgres.NewLogin(url, nil), log: log}
	for deadline := time.Now().Add(lockWait); ; {
		err := l.try(ctx)
		var locked *lockedError
		if err == nil {
			return l, nil
		}
		if !errors.As(err, &locked) || time.Now().After(deadline) || !lifecycle.Sleep(ctx, lockRetryInterval) {
			return nil, err
		}
	}
}

// try makes one attempt to take the lock on a new connection.
func (l *instanceLock) try(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lockQueryTimeout)
	defer cancel()
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	conn, err := postgres.Session{
		Name: fmt.Sprintf("%s%d on %.40s", appNamePrefix, os.Getpid(), host), Unlimited: true, HoldsLocks: true,
		// If this machine disappears, Postgres releases the lock within 30 seconds.
		Settings: postgres.Settings{"tcp_keepalives_idle": "10", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "3"},
	}.Connect(ctx, l.login.URL(ctx))
	if err != nil {
		return err
	}
	own, err := tryAdvisoryLock(ctx, conn)
	if err != nil {
		return errors.Join(err, closeSession(ctx, conn))
	}
	l.conn = conn
	l.session = own
	return nil
}

// sqlHolder finds the session that holds the lock. pg_locks splits a 64-bit key into classid and
// objid. Unprivileged users cannot see the details of other users' sessions.
const sqlHolder = `SELECT l.pid, coalesce(a.application_name, ''), coalesce(a.backend_start, 'epoch')
FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid
WHERE l.locktype = 'advisory' AND l.granted AND l.objsubid = 1
	AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
	AND l.classid::bigint = $1::bigint >> 32 AND l.objid::bigint = $1::bigint & 4294967295`

// tryAdvisoryLock takes the lock or returns a *lockedError.
func tryAdvisoryLock(ctx context.Context, conn *pgx.Conn) (own session, err error) {
	var taken bool
	if err := conn.QueryRow(ctx, `SELECT pg_try_advisory_lock($1)`, int64(lockKey)).Scan(&taken); err != nil {
		return own, fmt.Errorf("acquire instance lock: %w", err)
	}
	var holder session
	var name string
	err = conn.QueryRow(ctx, sqlHolder, int64(lockKey)).Scan(&holder.pid, &name, &holder.since)
	if err != nil && (taken || !errors.Is(err, pgx.ErrNoRows)) { // no row: the lock was just released
		return own, fmt.Errorf("find holder of instance lock: %w", err)
	}
	if taken {
		return holder, nil
	}
	process, named := strings.CutPrefix(name, appNamePrefix)
	if named {
		process = "process " + process
	}
	return own, &lockedError{process: process, session: holder}
}

// watch holds the lock until ctx is done, reacquiring it whenever the connection is lost. It
// retries while Postgres is unreachable, and returns a *lockedError if another process gets the
// lock.
func (l *instanceLock) watch(ctx context.Context) error {
	for {
		err := l.wait(ctx)
		if ctx.Err() != nil {
			return nil //nolint:nilerr //nolint:nilerr // a requested shutdown is not an error
		}
		l.log.LogAttrs(ctx, slog.LevelWarn, "instance lock lost, reacquiring", slog.Any("error", err))
		if err := l.reacquire(ctx); err != nil || ctx.Err() != nil {
			return err
		}
		l.log.LogAttrs(ctx, slog.LevelInfo, "instance lock reacquired")
	}
}

// wait returns when the session has ended or ctx is done.
func (l *instanceLock) wait(ctx context.Context) error {
	for ctx.Err() == nil {
		waitCtx, cancel := context.WithTimeout(ctx, lifecycle.OnTick(lockPingInterval))
		_, err := l.conn.WaitForNotification(waitCtx) // returns early only if the connection closes
		cancel()
		if err != nil && l.conn.IsClosed() {
			return err
		}
		if err := l.ping(ctx); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (l *instanceLock) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lockQueryTimeout)
	defer cancel()
	return l.conn.Ping(ctx)
}

// reacquire retries until it has the lock. If the lost session still holds it, reacquire terminates
// that session.
func (l *instanceLock) reacquire(ctx context.Context) error {
	for {
		_ = closeSession(ctx, l.conn) // broken anyway
		err := l.try(ctx)
		var locked *lockedError
		switch {
		case err == nil:
			return nil
		case errors.As(err, &locked) && locked.session.pid == 0: // just released; retry
		case locked != nil && locked.session == l.session:
			err = l.terminate(ctx)
		case locked != nil:
			return locked
		}
		l.log.LogAttrs(ctx, slog.LevelDebug, "failed to reacquire instance lock, retrying", slog.Any("error", err))
		if !lifecycle.Sleep(ctx, lockRetryInterval) {
			return nil
		}
	}
}

// terminate kills the backend of the lost session.
func (l *instanceLock) terminate(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lockQueryTimeout)
	defer cancel()
	conn, err := postgres.Session{Name: "apiary"}.Connect(ctx, l.login.URL(ctx))
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = $1 AND backend_start = $2`,
		l.session.pid, l.session.since)
	return errors.Join(err, closeSession(ctx, conn))
}

// close releases the lock.
func (l *instanceLock) close(ctx context.Context) error { return closeSession(ctx, l.conn) }

// closeSession closes conn gracefully, even if ctx is done.
func closeSession(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockQueryTimeout)
	defer cancel()
	err := conn.Close(ctx)
	select {
	case <-conn.PgConn().CleanupDone():
	case <-ctx.Done():
	}
	return err
}
