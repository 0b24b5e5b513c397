package commit

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Store commits a batch in one transaction. *events.Store implements it.
type Store interface {
	CommitCached(ctx context.Context, batch []*policy.ValidatedEvent) (events.Result, error)
	Commit(ctx context.Context, batch []*policy.ValidatedEvent) (events.Result, error)
	TryCommit(ctx context.Context, batch []*policy.ValidatedEvent) (events.Result, error)
}

// commitFunc is a method of Store.
type commitFunc func(context.Context, []*policy.ValidatedEvent) (events.Result, error)

// Committer flushes batches of events that are stored in Postgres. It is safe for concurrent use.
type Committer struct {
	Store Store
	// Writable, if set, fails while a commit is known to be unable to finish. The batch is then
	// rejected with a retryable error.
	Writable func() error
	// OnPurgePending, if set, is called when a vanish request needs background cleanup. It must not
	// block.
	OnPurgePending func()
	// Timeout bounds one batch, retries included.
	Timeout time.Duration
	// Observe, if set, is called after each transaction.
	Observe func(ctx context.Context, events int, took time.Duration, failed bool)
	// ObserveCached is called after Observe for events that were authorized from the cache.
	ObserveCached func(ctx context.Context, events int)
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
	c.flushTraced(ctx, batch, c.Store.Commit)
}

// TryFlush is like Flush but does not wait for locks. It returns the items of communities
// whose locks were unavailable, in order and without a verdict.
func (c *Committer) TryFlush(ctx context.Context, batch []Item) (deferred []Item) {
	return c.flushTraced(ctx, batch, c.Store.TryCommit)
}

func (c *Committer) flushTraced(ctx context.Context, batch []Item, commit commitFunc) (deferred []Item) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	var links []trace.Link
	for _, it := range batch {
		if link, ok := telemetry.Link(ctx, it.ValidatedEvent().Traceparent); ok && len(links) < maxLinks {
			links = append(links, link)
		}
	}
	if len(links) > 0 {
		// A span has one parent, so the traces of the batch's other sampled events get a link.
		var span trace.Span
		ctx, span = c.Tracer.Start(trace.ContextWithSpanContext(ctx, links[0].SpanContext), "ingest.commit",
			trace.WithLinks(links[1:]...), trace.WithAttributes(attribute.Int("events", len(batch))))
		defer span.End()
	}
	if batch = c.flushCached(ctx, batch); len(batch) == 0 {
		return nil
	}
	return c.flush(ctx, batch, commit)
}

// flushCached commits the items that need no read under a lock, and returns the others in order.
func (c *Committer) flushCached(ctx context.Context, batch []Item) (rest []Item) {
	start := time.Now()
	result, err := c.call(ctx, batch, c.Store.CommitCached)
	if err != nil {
		return batch // the full path meets the same error, and retries or reports it
	}
	rest = complete(batch, result)
	if n := len(batch) - len(rest); n > 0 && c.Observe != nil {
		c.Observe(ctx, n, time.Since(start), false)
		c.ObserveCached(ctx, n)
	}
	return rest
}

func (c *Committer) call(ctx context.Context, batch []Item, commit commitFunc) (result events.Result, err error) {
	if c.Writable != nil {
		if err := c.Writable(); err != nil {
			return events.Result{}, err
		}
	}
	validated := make([]*policy.ValidatedEvent, len(batch))
	for i, it := range batch {
		validated[i] = it.ValidatedEvent()
	}
	err = lifecycle.CatchPanic(ctx, c.Log, func() (err error) {
		result, err = commit(ctx, validated)
		return err
	})
	return result, err
}

// complete gives the items their verdicts, and returns those that were skipped.
func complete(batch []Item, result events.Result) (skipped []Item) {
	for i, it := range batch {
		if result.Skipped[it.ValidatedEvent().Community] {
			skipped = append(skipped, it)
		} else {
			it.Complete(result.Verdicts[i])
		}
	}
	return skipped
}

func (c *Committer) flush(ctx context.Context, batch []Item, commit commitFunc) (deferred []Item) {
	start := time.Now()
	result, err := c.call(ctx, batch, commit)
	if c.Observe != nil {
		c.Observe(ctx, len(batch), time.Since(start), err != nil)
	}
	var rejected *txn.RejectedError
	switch {
	case err == nil:
		if result.CleanupPending && c.OnPurgePending != nil {
			c.OnPurgePending()
		}
		deferred = complete(batch, result)
	case ctx.Err() != nil, txn.IsTransient(err) && !mayPassInPart(batch, err):
		c.Log.LogAttrs(ctx, slog.LevelWarn, "failed to commit batch", slog.Int("events", len(batch)), slog.Any("error", err))
		completeAll(batch, policy.Overloaded)
	case len(batch) > 1:
		first := batch[:len(batch)/2]
		second := batch[len(batch)/2:]
		if deferred = c.flush(ctx, first, commit); len(deferred) > 0 {
			return append(deferred, second...) // they must not overtake the deferred items
		}
		return c.flush(ctx, second, commit)
	case errors.As(err, &rejected):
		completeAll(batch, rejected.Verdict)
	default:
		internal := fault.Internal(err)
		c.Log.LogAttrs(ctx, slog.LevelError, "failed to store event", slog.Any("error", internal))
		completeAll(batch, policy.Verdict{Reason: internal.Reason, Message: internal.Message})
	}
	return deferred
}

// mayPassInPart reports whether a transient error is probably caused by only some of the items: by a
// conflict that outlasted the retries, or by a community that is moving.
func mayPassInPart(batch []Item, err error) bool {
	if postgres.IsFenced(err) {
		first := batch[0].ValidatedEvent().Community
		return slices.ContainsFunc(batch, func(it Item) bool { return it.ValidatedEvent().Community != first })
	}
	return len(batch) > 1 && errors.Is(err, txn.ErrConflict)
}

func completeAll(batch []Item, v policy.Verdict) {
	for _, it := range batch {
		it.Complete(v)
	}
}
