package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

// sqlPass moves a cursor past entries that had no effect. Losing that in a crash only repeats the read,
// so the commit does not wait for the disk.
var sqlPass = stmt.Exec1[string](`SELECT commitlog.advance($1), set_config('synchronous_commit', 'off', true)`)

// process handles b and moves the cursor. If an entry breaks the handler, it repeats each half of
// the batch, in order, until that entry is alone and can be set aside.
func (c *Consumer) process(ctx context.Context, b *Batch) (more bool, err error) {
	whole := *b // the handler may shorten b
	err = c.handle(ctx, b)
	if !blamesEntry(err) || len(whole.Messages) == 0 {
		return b.more, err
	}
	for _, m := range whole.Messages {
		m.err = nil // discard the results of the failed call
	}
	if len(whole.entries) == 1 {
		whole.entries[0].err = err
		return c.process(ctx, newBatch(whole.span, whole.entries, whole.more))
	}
	first, second := whole.split(len(whole.entries) / 2)
	upto := first.span.Upto
	if _, err := c.process(ctx, first); err != nil {
		return false, err
	}
	if first.span.Upto != upto { // the handler shortened it, so second does not start at the cursor
		return true, nil
	}
	return c.process(ctx, second)
}

func blamesEntry(err error) bool {
	state := sqlState(err)
	return errors.Is(err, lifecycle.ErrPanicked) || strings.HasPrefix(state, "22") || strings.HasPrefix(state, "54")
}

func (c *Consumer) handle(ctx context.Context, b *Batch) error {
	ctx = tenant.With(ctx, b.Community)
	if c.Handle != nil && (len(b.Messages) > 0 || b.Gap) {
		start := time.Now()
		err := lifecycle.CatchPanic(ctx, c.Log, func() error { return c.Handle(ctx, b) })
		c.recordSpans(ctx, b.Messages, start, err)
		if err != nil {
			return fmt.Errorf("handle %d messages: %w", len(b.Messages), err)
		}
	}
	if !b.moved {
		if err := c.exec(ctx, sqlPass(b.Move())); err != nil {
			return fmt.Errorf("move cursor: %w", err)
		}
	}
	if b.Gap {
		c.Log.LogAttrs(ctx, slog.LevelError, "log entries expired before the consumer processed them",
			slog.String("consumer", c.Name), slog.Int64("entries", b.span.Dropped))
	}
	for _, dead := range b.deadLetters() {
		c.Log.LogAttrs(ctx, slog.LevelError, "message dead-lettered",
			slog.String("consumer", c.Name), slog.Int64("seq", dead.Seq), slog.String("error", dead.Error))
	}
	return nil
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
		if cmp.Or(m.err, batchErr) != nil {
			span.SetStatus(codes.Error, "")
		}
		span.End()
	}
}
