package txn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Transaction control statements. Callers queue them in a pgx.Batch with other statements, which saves
// the two round trips that pgx.Tx would add.
var (
	Begin = stmt.Exec0(`BEGIN ISOLATION LEVEL READ COMMITTED`)

	Commit = stmt.Exec0(`COMMIT`)
)

// Retries are brief because every batch queued behind the caller waits for them.
const (
	maxAttempts     = 5
	initialBackoff  = 2 * time.Millisecond
	rollbackTimeout = time.Second
)

// DB runs transactions on a connection pool. It is safe for concurrent use.
type DB struct {
	// Pool must connect as apiary_ingest or as the schema owner.
	Pool *pgxpool.Pool
}

// Retry calls WithConn up to five times. It retries after a conflict with another transaction, and
// once after a broken connection. fn must be idempotent, because a commit can succeed even though
// its connection breaks.
func (db DB) Retry(ctx context.Context, fn func(*pgx.Conn) error) error {
	delay := backoff.ExponentialBackOff{
		InitialInterval: initialBackoff, MaxInterval: time.Second, Multiplier: 3, RandomizationFactor: 0.5,
	}
	reconnected := false
	for attempt := 1; ; attempt++ {
		err := db.WithConn(ctx, fn)
		switch {
		case err == nil, ctx.Err() != nil, attempt == maxAttempts:
			return err
		case postgres.IsRetryable(err), errors.Is(err, ErrConflict):
		case postgres.IsUnavailable(err) && !postgres.IsReadOnly(err) && !reconnected:
			reconnected = true
			db.Pool.Reset() // the pool's other connections are probably broken too
		default:
			return err
		}
		if !lifecycle.Sleep(ctx, delay.NextBackOff()) {
			return fmt.Errorf("retry transaction: %w", err)
		}
	}
}

var sqlRollback = stmt.Exec0(`ROLLBACK`)

// WithConn runs fn on a pooled connection and rolls back any transaction that fn leaves open.
func (db DB) WithConn(ctx context.Context, fn func(*pgx.Conn) error) error {
	conn, err := db.Pool.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("acquire connection: %w", err)
	}
	defer conn.Release()
	err = fn(conn.Conn())
	if conn.Conn().PgConn().TxStatus() != 'I' && !conn.Conn().IsClosed() {
		// Roll back even if ctx is done. The pool discards the connection if this fails.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
		defer cancel()
		if _, rollbackErr := sqlRollback().Exec(ctx, conn); rollbackErr != nil {
			return errors.Join(err, fmt.Errorf("roll back: %w", rollbackErr))
		}
	}
	return err
}

// InTx runs fn in a transaction, with the retries of Retry. It takes no lock. To change a community,
// use events.Store.Transact instead.
func (db DB) InTx(ctx context.Context, fn func(*pgx.Conn) error) error {
	return db.Retry(ctx, func(conn *pgx.Conn) error {
		if _, err := Begin().Exec(ctx, conn); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		if err := fn(conn); err != nil {
			return err
		}
		if _, err := Commit().Exec(ctx, conn); err != nil {
			return fmt.Errorf("commit: %w", err)
		}
		return nil
	})
}

// Epoch returns the current postgres.Epoch, with the retries of Retry.
func (db DB) Epoch(ctx context.Context) (epoch int64, err error) {
	err = db.Retry(ctx, func(conn *pgx.Conn) (err error) {
		epoch, err = postgres.ReadEpoch(ctx, conn)
		return err
	})
	return epoch, err
}

// Prune runs a DELETE statement and returns the number of deleted rows. op describes the operation
// in errors.
func (db DB) Prune(ctx context.Context, op string, statement stmt.Command) (int, error) {
	tag, err := statement.Exec(ctx, db.Pool)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", op, err)
	}
	return int(tag.RowsAffected()), nil
}
