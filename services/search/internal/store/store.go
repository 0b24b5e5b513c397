package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/postgres"
)

// maxAttempts limits how often a read is tried. Retries cover stale pooled connections after a
// server restart and deadlocks with schema changes.
const maxAttempts = 3

// Store runs statements on a connection pool. It is safe for concurrent use.
type Store struct {
	pool                         *pgxpool.Pool
	acquireTimeout, queryTimeout time.Duration
	// bulk limits the connections used by potentially slow reads. The remainder is reserved for host
	// lookups and access checks.
	bulk *semaphore.Weighted
}

// Bulk reads leave reservedConns connections free in pools of at least minConnsToReserve.
const (
	reservedConns     = 2
	minConnsToReserve = 4
)

// New returns a Store that uses pool. acquireTimeout limits the wait for a connection, and
// queryTimeout limits each read once it has one.
func New(pool *pgxpool.Pool, acquireTimeout, queryTimeout time.Duration) *Store {
	bulkConns := int64(pool.Config().MaxConns)
	if bulkConns >= minConnsToReserve {
		bulkConns -= reservedConns
	}
	return &Store{
		pool: pool, acquireTimeout: acquireTimeout, queryTimeout: queryTimeout, bulk: semaphore.NewWeighted(bulkConns),
	}
}

// session holds values cached per connection.
type session struct {
	databaseID uint64
}

// sessionKey is the session's key in the connection's custom data.
const sessionKey = "apiary.search.session"

// prepareSession configures the planner for the statements in package plan. It forces generic plans
// with nested loops over indexes, because statistics for a new partition are unreliable. It also
// disables parallel workers and JIT compilation.
const prepareSession = `SELECT system_identifier,
    set_config('plan_cache_mode', 'force_generic_plan', false),
    set_config('enable_seqscan', 'off', false),
    set_config('enable_bitmapscan', 'off', false),
    set_config('enable_hashjoin', 'off', false),
    set_config('enable_mergejoin', 'off', false),
    set_config('enable_memoize', 'off', false),
    set_config('enable_incremental_sort', 'off', false),
    set_config('max_parallel_workers_per_gather', '0', false),
    set_config('jit', 'off', false)
FROM pg_catalog.pg_control_system()`

// sessionOf returns the connection's session, preparing it if the connection is new.
func sessionOf(ctx context.Context, conn *pgx.Conn) (session, error) {
	data := conn.PgConn().CustomData()
	if s, ok := data[sessionKey].(session); ok {
		return s, nil
	}
	rows, err := conn.Query(ctx, prepareSession, pgx.QueryExecModeExec)
	if err != nil {
		return session{}, fmt.Errorf("prepare session: %w", err)
	}
	id, err := pgx.CollectExactlyOneRow(rows, func(row pgx.CollectableRow) (int64, error) {
		var id int64
		return id, row.Scan(&id, nil, nil, nil, nil, nil, nil, nil, nil, nil)
	})
	if err != nil {
		return session{}, fmt.Errorf("prepare session: %w", err)
	}
	s := session{databaseID: uint64(id)}
	data[sessionKey] = s
	return s, nil
}

// read runs fn on a pooled connection, retrying after a broken connection or a deadlock. fn must be
// idempotent. Errors are classified by toFault.
func (s *Store) read(ctx context.Context, fn func(ctx context.Context, conn *pgx.Conn, session session) error) error {
	var err error
	for attempt := 1; ; attempt++ {
		var acquired bool
		acquired, err = s.readOnce(ctx, fn)
		broken := postgres.IsUnavailable(err)
		retryable := broken || postgres.IsRetryable(err)
		if err == nil || !acquired || attempt == maxAttempts || ctx.Err() != nil || postgres.IsTimeout(err) || !retryable {
			break
		}
		if broken && attempt == maxAttempts-1 {
			s.pool.Reset() // other pooled connections are probably stale too
		}
	}
	if err != nil {
		return toFault(ctx, err)
	}
	return nil
}

var errAcquireTimeout = errors.New("timed out waiting for a database connection")

// readBulk is like read but does not use the reserved connections.
func (s *Store) readBulk(ctx context.Context, fn func(context.Context, *pgx.Conn, session) error) error {
	acquireCtx, cancel := context.WithTimeoutCause(ctx, s.acquireTimeout, errAcquireTimeout)
	defer cancel()
	if err := s.bulk.Acquire(acquireCtx, 1); err != nil {
		return toFault(ctx, fmt.Errorf("acquire query slot: %w", context.Cause(acquireCtx)))
	}
	defer s.bulk.Release(1)
	return s.read(ctx, fn)
}

// readOnce makes one attempt and reports whether it acquired a connection.
func (s *Store) readOnce(
	ctx context.Context, fn func(context.Context, *pgx.Conn, session) error,
) (acquired bool, err error) {
	acquireCtx, cancel := context.WithTimeoutCause(ctx, s.acquireTimeout, errAcquireTimeout)
	defer cancel()
	conn, err := s.pool.Acquire(acquireCtx)
	if err != nil {
		if errors.Is(context.Cause(acquireCtx), errAcquireTimeout) {
			return false, fmt.Errorf("%w: %w", errAcquireTimeout, err)
		}
		return false, fmt.Errorf("acquire connection: %w", err)
	}
	defer conn.Release()

	// Honor the caller's deadline but not its cancellation (see the package comment).
	end := time.Now().Add(s.queryTimeout)
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(end) {
		end = deadline
	}
	queryCtx, stop := context.WithDeadline(context.WithoutCancel(ctx), end)
	defer stop()
	session, err := sessionOf(queryCtx, conn.Conn())
	if err != nil {
		return true, err
	}
	if err := fn(queryCtx, conn.Conn(), session); err != nil {
		recoverConn(queryCtx, conn.Conn())
		return true, err
	}
	return true, nil
}

// recoverConn rolls back any open transaction so that the pool can reuse the connection.
func recoverConn(ctx context.Context, conn *pgx.Conn) {
	if !conn.IsClosed() && conn.PgConn().TxStatus() != 'I' {
		_, _ = conn.Exec(ctx, "ROLLBACK") // if this fails too, the pool closes the connection
	}
}

// toFault maps a database error to a fault reason without exposing its text to clients.
func toFault(ctx context.Context, err error) error {
	var known *fault.Error
	switch {
	case errors.As(err, &known):
		return known
	case errors.Is(err, errAcquireTimeout):
		return fault.Wrap(fault.Overloaded, "", err)
	case errors.Is(ctx.Err(), context.Canceled):
		return fault.Wrap(fault.Canceled, "", err)
	case postgres.IsTimeout(err):
		return fault.Wrap(fault.Timeout, "query timed out", err)
	case postgres.IsUnavailable(err), postgres.IsRetryable(err):
		return fault.Wrap(fault.Overloaded, "", err)
	default:
		return err // the gRPC interceptor logs it and returns Internal
	}
}
