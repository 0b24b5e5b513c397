// Package index maintains the full-text index (NIP-50).
//
// A commit log consumer, shared by all replicas, indexes new events and applies purges. A periodic
// reconciler, on one replica at a time, adds missing documents and removes those of deleted events.
// Both are idempotent. A stale document never exposes a deleted event, because queries read their
// results from the events table.
package index

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

const (
	// linger lets a trickle of events share one indexing transaction.
	linger = 100 * time.Millisecond

	pageEvents    = 100
	pageDocuments = 1000

	reconcileInterval = 6 * time.Hour
	// reconcileRetry applies after a failure, or if another replica was already reconciling.
	reconcileRetry = 10 * time.Minute
)

// Index runs the consumer and the reconciler.
type Index struct {
	consumer *commitlog.Consumer
	store    *store.Store
	log      *slog.Logger
	added    metric.Int64Counter
	gap      chan struct{} // requests an early reconciliation
}

// New returns an Index. db must be the pool that s uses. b may be nil; see commitlog.Consumer.
func New(db *pgxpool.Pool, b *bus.Bus, s *store.Store, log *slog.Logger, meter metric.Meter) (*Index, error) {
	added, err := meter.Int64Counter("apiary_search_indexed_documents",
		metric.WithDescription("Documents submitted to the full-text index, including duplicates."))
	if err != nil {
		return nil, err
	}
	x := &Index{store: s, log: log, added: added, gap: make(chan struct{}, 1)}
	x.consumer = &commitlog.Consumer{
		Name: "search", DB: db, Bus: b, Log: log, Linger: linger,
		Handle: x.handle, Purge: x.purge, OnGap: x.onGap,
	}
	return x, nil
}

// Run maintains the index until ctx is done. It implements lifecycle.Service.
func (x *Index) Run(ctx context.Context, ready func()) error {
	var reconciler sync.WaitGroup
	defer reconciler.Wait()
	reconciler.Go(func() { x.reconcileLoop(ctx) })
	return x.consumer.Run(ctx, ready)
}

func (x *Index) handle(ctx context.Context, messages []*commitlog.Message) error {
	var docs []store.Document
	for _, m := range messages {
		header := m.Envelope.GetHeader()
		if !fulltext.IsIndexed(nostr.Kind(header.GetKind())) {
			continue
		}
		doc, err := document(tenant.ID(header.GetCommunity()), m.Envelope.GetRaw())
		if err != nil {
			m.DeadLetter(err)
			continue
		}
		docs = append(docs, doc)
	}
	if err := x.store.Index(ctx, docs); err != nil {
		return err
	}
	x.added.Add(ctx, int64(len(docs)))
	return nil
}

func (x *Index) purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	deleted, err := x.store.PurgeDocuments(ctx, p, pageDocuments)
	return deleted == 0, err
}

func (x *Index) onGap(context.Context, int64) error {
	select {
	case x.gap <- struct{}{}:
	default:
	}
	return nil
}

func document(community tenant.ID, raw []byte) (store.Document, error) {
	e, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil {
		return store.Document{}, fmt.Errorf("decode event: %w", err)
	}
	return store.Document{
		Community: community, ID: e.ID, PubKey: e.PubKey, CreatedAt: e.CreatedAt, Kind: e.Kind, Text: fulltext.Extract(e),
	}, nil
}

func (x *Index) reconcileLoop(ctx context.Context) {
	for ctx.Err() == nil {
		ran, err := x.store.TryReconcile(ctx, x.reconcile)
		if err != nil && ctx.Err() == nil {
			x.log.LogAttrs(ctx, slog.LevelWarn, "index reconciliation failed", slog.Any(telemetry.KeyError, err))
		}
		delay := reconcileInterval
		if !ran || err != nil {
			delay = reconcileRetry
		}
		select {
		case <-time.After(delay):
		case <-x.gap:
		case <-ctx.Done():
		}
	}
}

// reconcile scans all events and documents once. It keeps no state between runs.
func (x *Index) reconcile(ctx context.Context, r *store.Reconciler) error {
	for community := tenant.ID(0); ; {
		var err error
		if community, err = r.NextCommunity(ctx, community); err != nil || community == 0 {
			return err
		}
		for _, kind := range fulltext.Kinds() {
			err := scan(ctx, pageEvents, func(after store.ScanCursor) (store.ScanCursor, int, error) {
				last, scanned, added, err := r.Backfill(ctx, community, kind, after, pageEvents, document)
				x.added.Add(ctx, int64(added))
				return last, scanned, err
			})
			if err != nil {
				return err
			}
		}
		err = scan(ctx, pageDocuments, func(after store.ScanCursor) (store.ScanCursor, int, error) {
			return r.Sweep(ctx, community, after, pageDocuments)
		})
		if err != nil {
			return err
		}
	}
}

// scan calls page until it returns fewer than pageSize rows. To limit database load, it sleeps
// after each page for as long as the page took.
func scan(ctx context.Context, pageSize int, page func(store.ScanCursor) (store.ScanCursor, int, error)) error {
	for after := store.ScanStart(); ; {
		start := time.Now()
		last, scanned, err := page(after)
		if err != nil || scanned < pageSize {
			return err
		}
		after = last
		if !lifecycle.Sleep(ctx, time.Since(start)) {
			return context.Cause(ctx)
		}
	}
}
