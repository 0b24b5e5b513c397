package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// Beginner starts transactions. It is implemented by *pgxpool.Pool and *pgx.Conn.
type Beginner interface {
	BeginTx(ctx context.Context, opts pgx.TxOptions) (pgx.Tx, error)
}

const (
	maxTxAttempts    = 5
	initialTxBackoff = 5 * time.Millisecond
)

// InTx runs fn in a transaction and commits it. If fn fails, InTx rolls back and returns the error
// unchanged. Serialization failures and deadlocks are retried with backoff, for up to five attempts
// in total, so fn must have no side effects outside the transaction.
//
// If the connection breaks during the commit, the outcome is unknown. Callers must then be
// idempotent or check whether the commit took effect.
//
// The commit includes ReplicationBarrier, unless opts is read-only or has a CommitQuery.
func InTx(ctx context.Context, db Beginner, opts pgx.TxOptions, fn func(tx pgx.Tx) error) error {
	if opts.AccessMode != pgx.ReadOnly && opts.CommitQuery == "" {
		opts.CommitQuery = ReplicationBarrier + "; COMMIT"
	}
	delays := backoff.ExponentialBackOff{
		InitialInterval: initialTxBackoff, MaxInterval: time.Second, Multiplier: 3, RandomizationFactor: 0.5,
	}
	for attempt := 1; ; attempt++ {
		err := inTxOnce(ctx, db, opts, fn)
		if err == nil || !IsRetryable(err) || attempt == maxTxAttempts {
			return err
		}
		if !lifecycle.Sleep(ctx, delays.NextBackOff()) {
			return fmt.Errorf("retry transaction: %w", context.Cause(ctx))
		}
	}
}

func inTxOnce(ctx context.Context, db Beginner, opts pgx.TxOptions, fn func(tx pgx.Tx) error) error {
	tx, err := db.BeginTx(ctx, opts)
	if err != nil {
		return fmt.Errorf("begin transaction: %w", err)
	}
	// Roll back even if ctx is done, so that the connection can be reused. This is a no-op after a
	// commit.
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = tx.Rollback(ctx) // pgx closes the connection if this fails
	}()
	if err := fn(tx); err != nil {
		return err
	}
	if err := tx.Commit(ctx); err != nil {
		return fmt.Errorf("commit transaction: %w", err)
	}
	return nil
}
