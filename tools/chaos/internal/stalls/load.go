package stalls

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// pause is the time between two requests of an operation. It keeps the user within the rate limits.
const pause = time.Second

// operation is a request that a client repeats, and its results. load.mu guards the results.
type operation struct {
	name string
	do   func(context.Context) error

	requests, failed, hung int
	slowest                time.Duration
	lastError              error
	// recovered is true once a request that started after load.since has succeeded.
	recovered      bool
	recoveredAfter time.Duration
}

// load repeats operations concurrently.
type load struct {
	operations []*operation
	// stop waits for the requests in progress. It is idempotent.
	stop func()

	mu    sync.Mutex
	since time.Time
}

func startLoad(ctx context.Context, operations []*operation) *load {
	running, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	l := &load{operations: operations, stop: func() {
		cancel()
		wg.Wait()
	}}
	for _, op := range operations {
		wg.Go(func() {
			for again := true; again; again = lifecycle.Sleep(running, pause) {
				l.request(ctx, op)
			}
		})
	}
	return l
}

func (l *load) request(ctx context.Context, op *operation) {
	ctx, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	start := time.Now()
	err := op.do(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	op.requests++
	op.slowest = max(op.slowest, time.Since(start))
	switch {
	case ctx.Err() != nil:
		op.hung++
	case err != nil:
		op.failed++
		op.lastError = err
	case !op.recovered && start.After(l.since):
		op.recovered = true
		op.recoveredAfter = time.Since(l.since)
	}
}

// awaitSuccess waits up to recoveryTime for a new request of every operation to succeed.
func (l *load) awaitSuccess(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, recoveryTime)
	defer cancel()
	l.mu.Lock()
	l.since = time.Now()
	for _, op := range l.operations {
		op.recovered = false
	}
	l.mu.Unlock()
	for lifecycle.Sleep(ctx, pause) {
		if l.allRecovered() {
			return true
		}
	}
	return false
}

func (l *load) allRecovered() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !slices.ContainsFunc(l.operations, func(op *operation) bool { return !op.recovered })
}

// lastErrors returns the last error of each operation that has not recovered.
func (l *load) lastErrors() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, op := range l.operations {
		if !op.recovered {
			errs = append(errs, fmt.Errorf("%s: %w", op.name, op.lastError))
		}
	}
	return errors.Join(errs...)
}
