// Package index maintains the full-text index (NIP-50).
//
// A commit log consumer indexes new events and edits. A periodic job removes the text of deleted
// events and runs requested rebuilds. All replicas share both kinds of work. A stale document never
// exposes a deleted event, because queries read their results from the events table.
package index

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

const (
	// linger lets a trickle of events share one indexing transaction.
	linger = 100 * time.Millisecond

	// maxCatchUp is how long a search waits for the index.
	maxCatchUp = 500 * time.Millisecond

	// pollInterval is how often an idle replica checks for deletions and rebuilds.
	pollInterval = 2500 * time.Millisecond

	// PageEvents is the maximum number of deletions, and of rebuilt events, in one Step.
	PageEvents = 250

	pageDocuments = 1000
)

// Index runs the consumer and the periodic job.
type Index struct {
	consumer *commitlog.Consumer
	waiters  chan commitlog.Waiter
	store    *store.Store
	log      *slog.Logger
	meter    metric.Meter
	added    metric.Int64Counter
	removed  metric.Int64Counter
}

// New returns an Index. db must be the pool that s uses. b may be nil; see commitlog.Consumer.
func New(
	db *pgxpool.Pool, b *bus.Bus, set *replicas.Set, s *store.Store, log *slog.Logger, meter metric.Meter,
) (*Index, error) {
	added, err := meter.Int64Counter("apiary_search_indexed_documents",
		metric.WithDescription("Documents submitted to the full-text index."))
	if err != nil {
		return nil, err
	}
	removed, err := meter.Int64Counter("apiary_search_removed_documents",
		metric.WithDescription("Deleted events and edits whose text was removed from the full-text index."))
	if err != nil {
		return nil, err
	}
	x := &Index{waiters: make(chan commitlog.Waiter), store: s, log: log, meter: meter, added: added, removed: removed}
	x.consumer = &commitlog.Consumer{
		Name: "search", DB: db, Bus: b, Replicas: set, Log: log, Linger: linger, Waiters: x.waiters,
		Kinds: append(fulltext.Kinds(), nostr.KindMessageEdit), Handle: x.handle, Purge: x.purge,
	}
	return x, nil
}

// Run maintains the index until ctx is done. It implements lifecycle.Service.
func (x *Index) Run(ctx context.Context, ready func()) error {
	var loop sync.WaitGroup
	defer loop.Wait()
	loop.Go(func() {
		job := lifecycle.Job{Name: "index", Interval: pollInterval, BacksOff: true, Step: lifecycle.Paced(x.Step)}
		lifecycle.RunJobs(ctx, "search", x.log, x.meter, x.consumer.Replicas.Divide(job)...)
	})
	return x.consumer.Run(ctx, ready)
}

// CatchUp indexes a community's new events now, because a busy community wakes the consumer only once a
// second. It gives up after maxCatchUp, and does nothing if x is nil or another replica has the community.
func (x *Index) CatchUp(ctx context.Context, community tenant.ID) {
	if x == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxCatchUp)
	defer cancel()
	done := make(chan struct{})
	select {
	case x.waiters <- commitlog.Waiter{Community: community, Done: done}:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (x *Index) handle(ctx context.Context, b *commitlog.Batch) error {
	if b.Gap {
		if err := x.store.RequestRebuild(ctx, b.Community); err != nil {
			return err
		}
	}
	var events []*nostr.Event
	for _, m := range b.Messages {
		if m.Removed {
			continue
		}
		e, err := wire.DecodeEvent(m.Envelope.GetRaw(), wire.Limits{})
		if err != nil {
			m.DeadLetter(fmt.Errorf("decode event: %w", err))
			continue
		}
		events = append(events, e)
	}
	if err := x.store.Index(ctx, b.Community, b.Move(), events...); err != nil {
		return err
	}
	x.added.Add(ctx, int64(len(events)))
	return nil
}

func (x *Index) purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	if p.PubKey != nil {
		return true, nil // ingest deletes a vanished user's events, which removes their documents
	}
	deleted, err := x.store.PurgeDocuments(ctx, p.Community, pageDocuments)
	return deleted == 0, err
}

// Step applies a page of deletions and of a rebuild, and reports whether there was any work.
func (x *Index) Step(ctx context.Context) (worked bool, err error) {
	if pending, err := x.store.NeedsMaintenance(ctx); err != nil || !pending {
		return false, err
	}
	removed, err := x.store.ApplyDeletions(ctx, PageEvents)
	if err != nil {
		return false, fmt.Errorf("apply deletions: %w", err)
	}
	x.removed.Add(ctx, int64(removed))
	if worked, err = x.store.RebuildStep(ctx, PageEvents); err != nil {
		return false, fmt.Errorf("rebuild: %w", err)
	}
	return worked || removed > 0, nil
}
