// Package commit implements group commit. It queues verified events, forms batches of independent
// events, and isolates the events that make a batch fail.
//
// Events accumulate while the previous batch commits. There are no timers, so batches grow with
// load and an idle relay commits each event immediately. Every queued item gets exactly one
// verdict.
package commit

import (
	"context"

	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// Item is an event waiting to be committed.
type Item interface {
	// Candidate returns the event. It always returns the same value.
	Candidate() *policy.Candidate
	// Complete delivers the verdict. It must not block.
	Complete(v policy.Verdict)
}

// Queue collects items and passes them to a flush function, one batch at a time.
type Queue struct {
	in      chan Item
	limits  func() Limits
	flush   func(ctx context.Context, batch []Item)
	waiting []Item // owned by the Run goroutine
}

// NewQueue returns a queue that holds up to size new items and size deferred items. It calls limits
// before each batch. flush must complete every item. Its context is not canceled at shutdown, so an
// in-flight batch can finish.
func NewQueue(size int, limits func() Limits, flush func(ctx context.Context, batch []Item)) *Queue {
	return &Queue{in: make(chan Item, max(size, 1)), limits: limits, flush: flush}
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

// Run flushes batches until ctx is done, then finishes the current batch and rejects the remaining
// items. Do not call Submit after ctx is done.
func (q *Queue) Run(ctx context.Context, ready func()) error {
	ready()
	for q.gather(ctx) {
		batch, rest := pick(q.waiting, q.limits())
		q.waiting = rest
		q.flush(context.WithoutCancel(ctx), batch)
	}
	q.rejectRemaining()
	return nil
}

// gather waits until there is at least one item and collects all that are available. It returns
// false if ctx is done.
func (q *Queue) gather(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	if len(q.waiting) == 0 {
		select {
		case it := <-q.in:
			q.waiting = append(q.waiting, it)
		case <-ctx.Done():
			return false
		}
	}
	for len(q.waiting) < cap(q.in) {
		select {
		case it := <-q.in:
			q.waiting = append(q.waiting, it)
		default:
			return true
		}
	}
	return true
}

func (q *Queue) rejectRemaining() {
	for _, it := range q.waiting {
		it.Complete(policy.Draining)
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
