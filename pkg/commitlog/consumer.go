package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/panics"
)

const (
	// pollInterval is how often an idle consumer checks for work without a NATS notification.
	pollInterval = time.Second
	// maxBackoff limits the delay after consecutive failures.
	maxBackoff = 5 * time.Second
	// queryTimeout limits each bookkeeping transaction.
	queryTimeout = 10 * time.Second
)

const (
	// sqlBegin starts a bookkeeping transaction. It overrides read-only pools.
	sqlBegin = `BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE`

	// sqlConfigure makes the transaction commit asynchronously, because losing it only causes a
	// redelivery. It reuses plans, because planning takes longer than the statements do. It forces
	// index scans because the tables are usually empty when plans are cached, but large after an outage.
	sqlConfigure = `
SELECT set_config('synchronous_commit', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true),
    set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('jit', 'off', true)`
)

// Consumer is one replica of a durable consumer. Its three callbacks run on separate goroutines,
// and each is called serially. Do not change its fields after calling Run.
type Consumer struct {
	// Name is the consumer's row in commitlog.consumers.
	Name string
	// DB is a pool on the primary that uses the role apiary_<Name>.
	DB *pgxpool.Pool
	// Bus wakes the consumer when events are committed. If it is nil, the consumer only polls.
	Bus *bus.Bus
	// Log is required.
	Log *slog.Logger
	// Tracer, if set, continues the traces of sampled events.
	Tracer trace.Tracer
	// Linger is how long to wait after catching up, to trade latency for larger batches.
	Linger time.Duration

	// Handle processes the messages of up to 32 transactions, oldest first. If it returns nil, each
	// message is acknowledged unless its Retry or DeadLetter method was called. If it returns an
	// error, all remaining messages are retried. The lease is extended for as long as Handle runs, so
	// Handle must set its own timeouts. It is nil for a consumer that only takes purges.
	//
	// If Handle panics, it is called again with fewer messages, and those that panic on their own are
	// dead-lettered. Panics in goroutines that Handle starts are not recovered.
	Handle func(ctx context.Context, messages []*Message) error
	// Purge deletes part of the service's data for p and reports whether all of it is gone. Each call
	// has 20 seconds, and calls repeat until one returns true. A purge starts only after the consumer
	// has finished all earlier batches. It is required.
	Purge func(ctx context.Context, p Purge) (done bool, err error)
	// OnGap is called at least once after batches exceeded the log's maximum retention before the
	// consumer processed them. It is optional.
	OnGap func(ctx context.Context, droppedBatches int64) error

	leaseTTL time.Duration // overrides defaultLeaseTTL in tests
}

// Run consumes until ctx is done, and then returns nil. It logs and retries all failures, including
// panics in Purge and OnGap. It implements lifecycle.Service.
func (c *Consumer) Run(ctx context.Context, ready func()) error {
	var loops sync.WaitGroup
	if c.Handle != nil {
		wake := make(chan struct{}, 1)
		if c.Bus != nil {
			loops.Go(func() { c.listen(ctx, wake) })
		}
		loops.Go(func() { c.poll(ctx, wake, c.deliver) })
	}
	loops.Go(func() { c.poll(ctx, nil, c.purge) })
	loops.Go(func() { c.poll(ctx, nil, c.checkGap) })
	ready()
	loops.Wait()
	return nil
}

func (c *Consumer) listen(ctx context.Context, wake chan<- struct{}) {
	signal := func(context.Context) {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
	err := c.Bus.Listen(ctx, subject.Committed, func(ctx context.Context, _ bus.Msg) { signal(ctx) }, signal)
	if ctx.Err() == nil {
		c.Log.LogAttrs(ctx, slog.LevelWarn, "commit notifications unavailable, polling only", slog.Any("error", err))
	}
}

// poll calls step until ctx is done. It waits between calls unless step reports more work.
func (c *Consumer) poll(ctx context.Context, wake <-chan struct{}, step func(context.Context) (more bool, err error)) {
	retry := backoff.NewExponentialBackOff()
	retry.MaxInterval = maxBackoff
	for ctx.Err() == nil {
		var more bool
		err := panics.Catch(ctx, c.Log, func() (err error) {
			more, err = step(ctx)
			return err
		})
		if err != nil && ctx.Err() == nil {
			c.Log.LogAttrs(ctx, slog.LevelWarn, "commit log consumer failed, retrying",
				slog.String("consumer", c.Name), slog.Any("error", err))
			lifecycle.Sleep(ctx, retry.NextBackOff())
			continue
		}
		retry.Reset()
		if !more {
			select {
			case <-wake:
			case <-time.After(pollInterval):
			case <-ctx.Done():
			}
		}
	}
}

// checkGap reports dropped batches to OnGap and then clears the count.
func (c *Consumer) checkGap(ctx context.Context) (more bool, err error) {
	var dropped int64
	err = c.queryRow(ctx, `SELECT dropped_batches FROM commitlog.consumers WHERE name = $1`, []any{c.Name}, &dropped)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return false, fmt.Errorf("consumer is not in commitlog.consumers, or the role is not apiary_%s", c.Name)
	case err != nil:
		return false, fmt.Errorf("check for dropped batches: %w", err)
	case dropped == 0:
		return false, nil
	}
	c.Log.LogAttrs(ctx, slog.LevelError, "batches expired before the consumer processed them",
		slog.String("consumer", c.Name), slog.Int64("batches", dropped))
	if c.OnGap != nil {
		if err := c.OnGap(ctx, dropped); err != nil {
			return false, fmt.Errorf("handle gap: %w", err)
		}
	}
	// If more batches were dropped in the meantime, the new total is reported next time.
	b := &pgx.Batch{}
	b.Queue(`UPDATE commitlog.consumers SET dropped_batches = 0 WHERE name = $1 AND dropped_batches = $2`, c.Name, dropped)
	return false, c.send(ctx, b)
}

// send runs b in a bookkeeping transaction, in one round trip. If a statement fails, the pool
// discards the connection, which rolls back the transaction.
func (c *Consumer) send(ctx context.Context, b *pgx.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	tx := &pgx.Batch{}
	tx.Queue(sqlBegin)
	tx.Queue(sqlConfigure)
	tx.QueuedQueries = append(tx.QueuedQueries, b.QueuedQueries...)
	tx.Queue(`COMMIT`)
	return c.DB.SendBatch(ctx, tx).Close()
}

// queryRow scans one row in a bookkeeping transaction. It returns pgx.ErrNoRows if there is none.
func (c *Consumer) queryRow(ctx context.Context, sql string, args []any, dest ...any) error {
	var scanErr error
	b := &pgx.Batch{}
	b.Queue(sql, args...).QueryRow(func(row pgx.Row) error {
		// Failing the batch on ErrNoRows would evict the prepared statement on every idle poll.
		scanErr = row.Scan(dest...)
		return nil
	})
	return cmp.Or(c.send(ctx, b), scanErr)
}
