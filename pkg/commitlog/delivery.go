package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/panics"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/telemetry"
)

const (
	// maxBatches limits one lease. A batch can be about 1 MiB.
	maxBatches = 32
	// defaultLeaseTTL is how long a crashed replica's batches wait for another replica.
	defaultLeaseTTL = 10 * time.Second
	// shutdownGrace is how long a stopping consumer may spend on recording results.
	shutdownGrace = time.Second
)

// Every statement uses the primary keys of its tables. Statements that compare attempts have no
// effect once another replica has taken over the lease. Results are also discarded if the database
// history has changed, because the handler's writes may be lost and the batch ID may be reused.
const (
	// Matching by ctid keeps a plan that was cached for an empty table from scanning the backlog.
	sqlLease = `
WITH leased AS (
    UPDATE commitlog.deliveries SET available_at = now() + $2::interval, attempts = attempts + 1
    WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM commitlog.deliveries WHERE consumer = $1 AND available_at <= now()
        ORDER BY batch_id LIMIT $3 FOR UPDATE SKIP LOCKED))
    RETURNING batch_id, attempts, items
)
SELECT l.batch_id, l.attempts, l.items, b.created_at, CASE WHEN c.wants_audit THEN b.audit END,
    ARRAY(SELECT (partition, envelopes) FROM commitlog.messages m
        WHERE m.batch_id = l.batch_id AND c.wants_envelopes ORDER BY partition),
    ` + postgres.HistoryID + `
FROM leased l
CROSS JOIN LATERAL (SELECT * FROM commitlog.batches WHERE id = l.batch_id OFFSET 0) AS b
JOIN commitlog.consumers c ON c.name = $1
ORDER BY l.batch_id`

	sqlExtendLease = `
UPDATE commitlog.deliveries SET available_at = now() + $4::interval
WHERE consumer = $1 AND batch_id = $2 AND attempts = $3`

	sqlAck = `
DELETE FROM commitlog.deliveries
WHERE consumer = $1 AND batch_id = $2 AND attempts = $3 AND $4 = ` + postgres.HistoryID

	// The delay doubles up to 32 seconds. Its jitter separates a batch that keeps failing from the
	// batches that were leased with it.
	sqlRetry = `
UPDATE commitlog.deliveries
SET items = $4, available_at = now() + interval '250 ms' * 2 ^ least(attempts, 7) * (1 + random()) / 2
WHERE consumer = $1 AND batch_id = $2 AND attempts = $3 AND $5 = ` + postgres.HistoryID

	sqlDeadLetter = `
INSERT INTO commitlog.dead_letters (consumer, batch_id, item, error)
SELECT consumer, batch_id, $4, $5 FROM commitlog.deliveries
WHERE consumer = $1 AND batch_id = $2 AND attempts = $3 FOR UPDATE
ON CONFLICT DO NOTHING`
)

// deliver leases the oldest available batches, handles their messages and records the results.
func (c *Consumer) deliver(ctx context.Context) (more bool, err error) {
	var leased []*delivery
	ttl := cmp.Or(c.leaseTTL, defaultLeaseTTL)
	b := &pgx.Batch{}
	b.Queue(sqlLease, c.Name, ttl, maxBatches).Query(func(rows pgx.Rows) (err error) {
		leased, err = pgx.CollectRows(rows, pgx.RowToAddrOfStructByPos[delivery])
		return err
	})
	if err := c.send(ctx, b); err != nil {
		return false, fmt.Errorf("lease batches: %w", err)
	}
	if len(leased) == 0 {
		return false, nil
	}

	var extender sync.WaitGroup
	extendCtx, stopExtending := context.WithCancel(ctx)
	extender.Go(func() { c.extendLeases(extendCtx, leased, ttl) })
	handleErr := c.handle(ctx, leased)
	stopExtending()
	extender.Wait()

	if err := errors.Join(handleErr, c.recordResults(ctx, leased, handleErr != nil)); err != nil {
		return false, err
	}
	if len(leased) == maxBatches {
		return true, nil
	}
	lifecycle.Sleep(ctx, c.Linger)
	return false, nil
}

func (c *Consumer) handle(ctx context.Context, leased []*delivery) error {
	var messages []*Message
	for _, d := range leased {
		d.decode()
		messages = append(messages, d.messages...)
	}
	if messages = slices.DeleteFunc(messages, func(m *Message) bool { return m.dead }); len(messages) == 0 {
		return nil
	}
	if err := c.isolatePanics(ctx, messages); err != nil {
		return fmt.Errorf("handle %d messages: %w", len(messages), err)
	}
	return nil
}

// isolatePanics calls Handle. After a panic it repeats each half of the messages, in order, and
// dead-letters a message only if it panics on its own.
func (c *Consumer) isolatePanics(ctx context.Context, messages []*Message) error {
	start := time.Now()
	err := panics.Catch(ctx, c.Log, func() error { return c.Handle(ctx, messages) })
	c.recordSpans(ctx, messages, start, err)
	if !errors.Is(err, panics.ErrRecovered) {
		return err
	}
	if len(messages) == 1 {
		messages[0].DeadLetter(err)
		return nil
	}
	for _, m := range messages {
		// Discard the results of the interrupted call.
		m.err = nil
		m.dead = false
	}
	half := len(messages) / 2
	if err := c.isolatePanics(ctx, messages[:half]); err != nil {
		return err
	}
	return c.isolatePanics(ctx, messages[half:])
}

// recordSpans adds a span for a call to Handle to the trace of each sampled event.
func (c *Consumer) recordSpans(ctx context.Context, messages []*Message, start time.Time, batchErr error) {
	for _, m := range messages {
		parent := m.Envelope.GetHeader().GetTraceparent()
		if parent == "" || c.Tracer == nil {
			continue
		}
		_, span := c.Tracer.Start(telemetry.WithTraceParent(ctx, parent), c.Name+".consume",
			trace.WithSpanKind(trace.SpanKindConsumer), trace.WithTimestamp(start))
		if err := cmp.Or(m.err, batchErr); err != nil {
			span.SetStatus(codes.Error, err.Error())
		}
		span.End()
	}
}

// extendLeases renews leases until ctx is done.
func (c *Consumer) extendLeases(ctx context.Context, leased []*delivery, ttl time.Duration) {
	for lifecycle.Sleep(ctx, ttl/3) {
		b := &pgx.Batch{}
		for _, d := range leased {
			b.Queue(sqlExtendLease, c.Name, d.BatchID, d.Attempt, ttl)
		}
		_ = c.send(ctx, b) // at worst, the lease expires and another replica repeats the work
	}
}

// recordResults acknowledges, reschedules or dead-letters each message.
func (c *Consumer) recordResults(ctx context.Context, leased []*delivery, retryAll bool) error {
	stopping := ctx.Err() != nil
	if stopping {
		// Hand the batches over now, so that other replicas need not wait for the lease to expire.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), shutdownGrace)
		defer cancel()
	}
	b := &pgx.Batch{}
	var retryErr error
	for _, d := range leased {
		var retry []int32
		for _, m := range d.messages {
			switch {
			case m.dead:
				c.Log.LogAttrs(ctx, slog.LevelError, "message dead-lettered",
					slog.String("consumer", c.Name), slog.Int64("batch", d.BatchID), slog.Any("error", m.err))
				// The error may contain client input. Quoting escapes the bytes that Postgres rejects.
				b.Queue(sqlDeadLetter, c.Name, d.BatchID, d.Attempt, m.item, fmt.Sprintf("%.500q", m.err))
			case retryAll || m.err != nil:
				retry = append(retry, m.item)
				retryErr = m.err
			}
		}
		if len(retry) > 0 {
			b.Queue(sqlRetry, c.Name, d.BatchID, d.Attempt, retry, d.History)
		} else {
			b.Queue(sqlAck, c.Name, d.BatchID, d.Attempt, d.History)
		}
	}
	if retryErr != nil && !stopping {
		c.Log.LogAttrs(ctx, slog.LevelWarn, "message processing failed, retrying",
			slog.String("consumer", c.Name), slog.Any("error", retryErr))
	}
	if err := c.send(ctx, b); err != nil {
		return fmt.Errorf("acknowledge batches: %w", err)
	}
	return nil
}
