// Package commit implements group commit. It queues verified events, forms batches of independent
// events, and isolates the events that make a batch fail.
//
// Events accumulate while the previous batch commits. Commits use no timers, so batches grow with
// load and an idle relay commits each event immediately. Every queued item gets exactly one
// verdict.
package commit

import (
	"context"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Item is an event waiting to be committed.
type Item interface {
	// ValidatedEvent returns the event. It always returns the same value.
	ValidatedEvent() *policy.ValidatedEvent
	// Complete delivers the verdict. It must not block.
	Complete(v policy.Verdict)
}

// Queue collects items and flushes them one batch at a time. Communities share batches unless they
// are isolated; see Isolate.
type Queue struct {
	in     chan Item
	limits func() Limits
	flush  func(ctx context.Context, batch []Item)
	// flushShared flushes a shared batch and returns the items that it deferred.
	flushShared func(ctx context.Context, batch []Item) []Item
	lanes       int
	finished    chan tenant.ID // communities whose isolated batch has ended
	// interval limits the rate of shared batches, unless there is a backlog.
	interval time.Duration

	// The remaining fields are owned by the Run goroutine.
	waiting  []Item               // for the next shared batches
	isolated map[tenant.ID][]Item // waiting items of each community that has or awaits a lane
	needLane []tenant.ID          // oldest first
	running  int                  // lanes in use
}

// NewQueue returns a queue that holds up to size new items and size deferred items. It calls limits
// before each batch. flush must complete every item. Its context is not canceled at shutdown, so an
// in-flight batch can finish.
func NewQueue(size int, limits func() Limits, flush func(ctx context.Context, batch []Item)) *Queue {
	return &Queue{
		in: make(chan Item, max(size, 1)), limits: limits, flush: flush,
		finished: make(chan tenant.ID), isolated: make(map[tenant.ID][]Item),
		flushShared: func(ctx context.Context, batch []Item) []Item {
			flush(ctx, batch)
			return nil
		},
	}
}

// Isolate keeps slow work out of the shared batches. It must be called before Run.
//
// Shared batches then go to tryFlush, which returns the items that would have to wait for a lock. A
// community with such an item, or with a command, deletion or vanish request, gets its next batch to
// itself. Up to lanes of those batches run alongside the shared one. A community is never in two
// batches at a time, which preserves the order of its events.
func (q *Queue) Isolate(lanes int, tryFlush func(ctx context.Context, batch []Item) (deferred []Item)) {
	q.lanes = max(lanes, 1)
	q.flushShared = tryFlush
}

// Submit queues an item, blocking while the queue is full. If ctx is done first, the item is not
// queued and Submit returns the cause.
func (q *Queue) Submit(ctx context.Context, it Item) error {
	select {
	case q.in <- it:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Run flushes batches until ctx is done, then finishes the current batches and rejects the
// remaining items. Do not call Submit after ctx is done.
func (q *Queue) Run(ctx context.Context, ready func()) error {
	ready()
	flushCtx := context.WithoutCancel(ctx)
	// Copies of one event need a batch each. Pausing during such a backlog would let a client fill the queue.
	backlog := false
	for q.gather(ctx) {
		q.startLanes(flushCtx)
		if len(q.waiting) == 0 {
			continue
		}
		next := time.Now().Add(q.interval)
		if !backlog {
			q.linger(ctx)
		}
		q.flushWaiting(flushCtx)
		q.startLanes(flushCtx)
		backlog = len(q.waiting) > 0
		if !backlog {
			lifecycle.Sleep(ctx, time.Until(next))
		}
	}
	for ; q.running > 0; q.running-- {
		<-q.finished
	}
	q.rejectRemaining()
	return nil
}

// linger collects items for an interval if all waiting ones are batched. The typing from all gateways then forms
// one batch, which wakes every fanout and gateway only once.
func (q *Queue) linger(ctx context.Context) {
	if !slices.ContainsFunc(q.waiting, func(it Item) bool { return !it.ValidatedEvent().Batched }) {
		lifecycle.Sleep(ctx, q.interval)
		q.gather(ctx)
	}
}

func (q *Queue) flushWaiting(ctx context.Context) {
	batch, rest := pick(q.waiting, q.limits())
	deferred := q.flushShared(ctx, batch)
	q.waiting = slices.Insert(rest, 0, deferred...)
	for _, it := range deferred {
		q.isolate(it.ValidatedEvent().Community)
	}
}

func (q *Queue) startLanes(ctx context.Context) {
	for ; q.running < q.lanes && len(q.needLane) > 0; q.running++ {
		community := q.needLane[0]
		batch, rest := pick(q.isolated[community], q.limits())
		q.needLane = q.needLane[1:]
		q.isolated[community] = yield(batch, rest)
		go func() {
			q.flush(ctx, batch)
			q.finished <- community
		}()
	}
}

// yield moves the waiting items of the clients whose commands or deletions are in batch behind the
// others. Those take a batch each, so one client's backlog would otherwise hold up a whole channel.
func yield(batch, waiting []Item) []Item {
	served := map[policy.Client]bool{}
	for _, it := range batch {
		if ve := it.ValidatedEvent(); ve.Command != nil || ve.Deletion != nil {
			served[ve.Client()] = true
		}
	}
	var later []Item
	waiting = slices.DeleteFunc(waiting, func(it Item) bool {
		if !served[it.ValidatedEvent().Client()] {
			return false
		}
		later = append(later, it)
		return true
	})
	return append(waiting, later...)
}

// gather collects new items and finished lanes. It waits for one if there is nothing to flush. It
// returns false if ctx is done.
func (q *Queue) gather(ctx context.Context) bool {
	free := cap(q.in) - len(q.waiting)
	for _, items := range q.isolated {
		free -= len(items)
	}
	if len(q.waiting) == 0 {
		in := q.in
		if free <= 0 {
			in = nil
		}
		select {
		case it := <-in:
			q.add(it)
			free--
		case community := <-q.finished:
			q.releaseLane(community)
		case <-ctx.Done():
		}
	}
	for range min(free, len(q.in)) {
		q.add(<-q.in)
	}
	for {
		select {
		case community := <-q.finished:
			q.releaseLane(community)
		default:
			return ctx.Err() == nil
		}
	}
}

func (q *Queue) add(it Item) {
	ve := it.ValidatedEvent()
	if q.lanes > 0 && (ve.Deletion != nil || ve.Command != nil || ve.Vanish != nil) {
		q.isolate(ve.Community)
	}
	if items, ok := q.isolated[ve.Community]; ok {
		q.isolated[ve.Community] = append(items, it)
	} else {
		q.waiting = append(q.waiting, it)
	}
}

// isolate takes a community out of the shared batches and queues it for a lane. It is idempotent.
func (q *Queue) isolate(community tenant.ID) {
	if _, ok := q.isolated[community]; ok {
		return
	}
	var items []Item
	q.waiting = slices.DeleteFunc(q.waiting, func(it Item) bool {
		if it.ValidatedEvent().Community != community {
			return false
		}
		items = append(items, it)
		return true
	})
	q.isolated[community] = items
	q.needLane = append(q.needLane, community)
}

// releaseLane requeues a community's remaining items, which may isolate it again.
func (q *Queue) releaseLane(community tenant.ID) {
	q.running--
	items := q.isolated[community]
	delete(q.isolated, community)
	for _, it := range items {
		q.add(it)
	}
}

func (q *Queue) rejectRemaining() {
	completeAll(q.waiting, policy.Draining)
	for _, items := range q.isolated {
		completeAll(items, policy.Draining)
	}
	q.waiting = nil
	for {
		select {
		case it := <-q.in:
			it.Complete(policy.Draining)
		default:
			return
		}
	}
}
