package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// maxAttempts limits how often a read is tried. Retries cover stale pooled connections after a
// server restart and deadlocks with schema changes.
const maxAttempts = 3

// Store runs statements on a connection pool. It is safe for concurrent use.
type Store struct {
	// Budget is the highest budget of plan.Plan.Walk. Set it before using the Store.
	Budget int64
	// WalkTimeout is the time after which a walk for events starts again with a lower budget. Set it before
	// using the Store.
	WalkTimeout time.Duration

	pool                         *pgxpool.Pool
	acquireTimeout, queryTimeout time.Duration
	// bulk limits the connections used by potentially slow reads. The remainder is reserved for host
	// lookups and access checks. Communities wait in a fair queue.
	bulk *limit.Shares
	// slow limits the part of bulk that searches and long walks use.
	slow *limit.Shares
	// replica is nil if all reads use pool.
	replica *Replica
}

// Bulk reads leave reservedConns connections free in pools of at least minConnsToReserve.
const (
	reservedConns     = 2
	minConnsToReserve = 4
)

// slowShare limits slow work to 1/slowShare of the connections for bulk reads.
const slowShare = 3

// walkShare limits a long walk to 1/walkShare of the query timeout, which is 2.5 seconds by default.
const walkShare = 6

// New returns a Store that uses pool. acquireTimeout limits the wait for a connection, and
// queryTimeout limits each read once it has one. meter may be nil.
func New(pool *pgxpool.Pool, acquireTimeout, queryTimeout time.Duration, meter metric.Meter) *Store {
	bulkConns := int(pool.Config().MaxConns)
	if bulkConns >= minConnsToReserve {
		bulkConns -= reservedConns
	}
	bulk := limit.NewShares(meter, "search.connections", limit.FairQueue(bulkConns))
	bulk.ObserveWait = rpc.NoteWait
	slowConns := int64(max(bulkConns/slowShare, 1))
	return &Store{
		Budget: plan.FullBudget, pool: pool, acquireTimeout: acquireTimeout, queryTimeout: queryTimeout, bulk: bulk,
		WalkTimeout: queryTimeout / walkShare,
		slow: limit.NewShares(meter, "search.slow-reads", limit.Capped(
			limit.Cap{Per: limit.PerPerson, Max: max(slowConns/2, 1)},
			limit.Cap{Per: limit.Total, Max: slowConns},
		)),
	}
}

// read runs fn on a pooled connection, retrying after a broken connection or a deadlock. fn must be
// idempotent. Errors are classified by toFault.
func (s *Store) read(ctx context.Context, fn func(ctx context.Context, conn *pgx.Conn) error) error {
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
func (s *Store) readBulk(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return s.withSlot(ctx, s.bulk, nostr.PubKey{}, func() error { return s.read(ctx, fn) })
}

// asSlowWork calls fn, which may keep one connection busy for seconds, within the share of such work. Waiting
// for that share is no sign of overload, because other reads do not wait with it.
func (s *Store) asSlowWork(ctx context.Context, reader nostr.PubKey, fn func() error) error {
	return s.withSlot(ctx, s.slow, reader, fn)
}

func (s *Store) withSlot(ctx context.Context, slots *limit.Shares, reader nostr.PubKey, fn func() error) error {
	acquireCtx, cancel := context.WithTimeoutCause(ctx, s.acquireTimeout, errAcquireTimeout)
	defer cancel()
	community, _ := tenant.From(ctx)
	slot, err := slots.Acquire(acquireCtx, limit.QuotaOwner{Community: community, Person: reader}, 1)
	if err != nil {
		return toFault(ctx, fmt.Errorf("acquire query slot: %w", err))
	}
	defer slot.Release()
	return fn()
}

// readOnce makes one attempt and reports whether it acquired a connection.
func (s *Store) readOnce(
	ctx context.Context, fn func(context.Context, *pgx.Conn) error,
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
	if err := fn(queryCtx, conn.Conn()); err != nil {
		recoverConn(queryCtx, conn.Conn())
		return true, err
	}
	return true, nil
}

var sqlRollback = stmt.Exec0(`ROLLBACK`)

// recoverConn rolls back any open transaction so that the pool can reuse the connection.
func recoverConn(ctx context.Context, conn *pgx.Conn) {
	if !conn.IsClosed() && inTransaction(conn) {
		_, _ = sqlRollback().Exec(ctx, conn) // if this fails too, the pool closes the connection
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
