package verify

import (
	"context"
	"sync"

	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// queue is a bounded job queue that is round-robin across clients.
type queue struct {
	slots  chan struct{} // semaphore that limits the queue's length
	queued chan struct{} // one token per available job; sends never block

	mu   sync.Mutex
	jobs limit.Queue[*Job] // guarded by mu
}

func newQueue(size int) *queue {
	return &queue{slots: make(chan struct{}, size), queued: make(chan struct{}, size)}
}

// add blocks until there is capacity for j or ctx is done.
func (q *queue) add(ctx context.Context, j *Job) error {
	select {
	case q.slots <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	q.mu.Lock()
	q.jobs.Push(j, j.Submission.Client())
	q.mu.Unlock()
	q.queued <- struct{}{}
	return nil
}

// take returns the next job. The caller must first receive a token from queued.
func (q *queue) take() *Job {
	q.mu.Lock()
	j := q.jobs.Pop(q.jobs.Peek(nil))
	q.mu.Unlock()
	<-q.slots
	return j
}
