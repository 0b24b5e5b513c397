package commit

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Store commits a batch in one transaction.
type Store interface {
	Commit(ctx context.Context, batch []*policy.Candidate) (events.Result, error)
}

// Committer flushes batches of events that are stored in Postgres.
type Committer struct {
	Store Store
	// Publish receives the outbox row of each commit. It must not block.
	Publish func(ctx context.Context, row *outbox.Row)
	// OnPurgePending, if set, is called when a vanish request needs background cleanup. It must not
	// block.
	OnPurgePending func()
	// Timeout bounds one batch, retries included.
	Timeout time.Duration
	// Observe, if set, is called after each transaction.
	Observe func(ctx context.Context, events int, took time.Duration, failed bool)
	// Tracer creates a span for each batch with sampled events, linked to their spans.
	Tracer trace.Tracer
	// Log should be sampled, because an outage fails every batch.
	Log *slog.Logger
}

// maxLinks bounds the links of one span.
const maxLinks = 32

// Flush commits a batch and gives each item its verdict. If the transaction fails for any reason
// other than an outage, Flush bisects the batch so that only the offending events are rejected.
func (c *Committer) Flush(ctx context.Context, batch []Item) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	var links []trace.Link
	for _, it := range batch {
		if link, ok := telemetry.Link(ctx, it.Candidate().Traceparent); ok && len(links) < maxLinks {
			links = append(links, link)
		}
	}
	if len(links) > 0 {
		var span trace.Span
		ctx, span = c.Tracer.Start(ctx, "ingest.commit", trace.WithNewRoot(), trace.WithLinks(links...),
			trace.WithAttributes(attribute.Int("events", len(batch))))
		defer span.End()
	}
	c.flush(ctx, batch)
}

func (c *Committer) flush(ctx context.Context, batch []Item) {
	candidates := make([]*policy.Candidate, len(batch))
	for i, it := range batch {
		candidates[i] = it.Candidate()
	}
	start := time.Now()
	result, err := c.Store.Commit(ctx, candidates)
	if c.Observe != nil {
		c.Observe(ctx, len(batch), time.Since(start), err != nil)
	}
	var rejected *txn.RejectedError
	switch {
	case err == nil:
		if result.Row != nil {
			c.Publish(ctx, result.Row)
		}
		if result.CleanupPending && c.OnPurgePending != nil {
			c.OnPurgePending()
		}
		for i, it := range batch {
			it.Complete(result.Verdicts[i])
		}
	// A conflict that outlasts the retries is probably caused by one event, so it splits the batch.
	case ctx.Err() != nil, txn.IsTransient(err) && (len(batch) == 1 || !errors.Is(err, txn.ErrConflict)):
		c.Log.LogAttrs(ctx, slog.LevelWarn, "failed to commit batch", slog.Int("events", len(batch)), slog.Any("error", err))
		completeAll(batch, policy.Overloaded)
	case len(batch) > 1:
		c.flush(ctx, batch[:len(batch)/2])
		c.flush(ctx, batch[len(batch)/2:])
	case errors.As(err, &rejected):
		completeAll(batch, rejected.Verdict)
	default:
		internal := fault.Internal(err)
		c.Log.LogAttrs(ctx, slog.LevelError, "failed to store event", slog.Any("error", internal))
		completeAll(batch, policy.Verdict{Reason: internal.Reason, Message: internal.Message})
	}
}

func completeAll(batch []Item, v policy.Verdict) {
	for _, it := range batch {
		it.Complete(v)
	}
}
