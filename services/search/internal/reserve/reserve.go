// Package reserve provides extra request slots of which one community gets few. They take the queries
// that find the regular slots full, so that a busy community cannot get those of the others rejected.
package reserve

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Slots is safe for concurrent use.
type Slots struct {
	size        int64
	all         *semaphore.Weighted
	byCommunity *limit.KeyedSemaphore[tenant.ID]
	closed      atomic.Bool
}

// New returns size slots, of which a community may hold a quarter. size may be 0.
func New(size int64) *Slots {
	return &Slots{
		size: size, all: semaphore.NewWeighted(size), byCommunity: limit.NewKeyedSemaphore[tenant.ID](max(size/4, 1)),
	}
}

// TryAcquire takes a slot for the community in ctx without blocking.
func (s *Slots) TryAcquire(ctx context.Context) (release func(), ok bool) {
	community, _ := tenant.From(ctx)
	if s.closed.Load() || !s.byCommunity.TryAcquire(community, 1) {
		return nil, false
	}
	if !s.all.TryAcquire(1) {
		s.byCommunity.Release(community, 1)
		return nil, false
	}
	return func() {
		s.all.Release(1)
		s.byCommunity.Release(community, 1)
	}, true
}

// Close makes later calls to TryAcquire fail.
func (s *Slots) Close() { s.closed.Store(true) }

// Wait blocks until every slot is released or ctx is done. Call it once, after Close.
func (s *Slots) Wait(ctx context.Context) error { return s.all.Acquire(ctx, s.size) }
