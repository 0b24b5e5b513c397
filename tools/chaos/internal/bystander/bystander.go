// Package bystander uses a relay while a suite attacks, freezes or moves it. It repeats the suite's
// operations, and records their failures and latencies.
package bystander

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

// Deadline is how long the relay may take to answer. See the section "Deadlines" of the limits page.
const Deadline = 30 * time.Second

// Operation is a request that a bystander repeats. Its calls do not overlap.
type Operation struct {
	Name string
	Do   func(context.Context) error
}

// Config configures a Bystander.
type Config struct {
	// Pause is the time between two requests of an operation.
	Pause time.Duration
	// Timeout limits each request. Zero means no limit.
	Timeout time.Duration
	// OnError, if set, receives the error of each request that failed or hung. Calls can be concurrent.
	OnError func(error)
}

// Stats holds the results of one operation.
type Stats struct {
	Name string
	// Latencies has an entry for every request, whatever its outcome.
	Latencies []time.Duration
	// Hung counts the requests that had no answer within the timeout. Failed counts the other errors.
	Failed, Hung int
	LastError    error
	// Recovered is true once a request that started after the latest call of AwaitSuccess has succeeded.
	// RecoveredAfter is the time from that call to that success.
	Recovered      bool
	RecoveredAfter time.Duration
}

// Bystander repeats operations concurrently.
type Bystander struct {
	cfg         Config
	running     sync.WaitGroup
	stop, abort context.CancelFunc

	mu    sync.Mutex
	stats []Stats
	since time.Time
}

// Start makes the first request of each operation at once, and repeats it until ctx is done. The caller must
// call Stop or Abort.
func Start(ctx context.Context, cfg Config, operations ...Operation) *Bystander {
	ctx, abort := context.WithCancel(ctx)
	repeating, stop := context.WithCancel(ctx)
	b := &Bystander{cfg: cfg, stop: stop, abort: abort, stats: make([]Stats, len(operations))}
	for i, op := range operations {
		b.stats[i].Name = op.Name
		b.running.Go(func() {
			for again := true; again; again = lifecycle.Sleep(repeating, cfg.Pause) {
				if err := b.request(ctx, op, &b.stats[i]); err != nil && cfg.OnError != nil {
					cfg.OnError(fmt.Errorf("%s: %w", op.Name, err))
				}
			}
		})
	}
	return b
}

func (b *Bystander) request(ctx context.Context, op Operation, s *Stats) error {
	if b.cfg.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.cfg.Timeout)
		defer cancel()
	}
	start := time.Now()
	err := op.Do(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	s.Latencies = append(s.Latencies, time.Since(start))
	switch {
	case ctx.Err() != nil:
		s.Hung++
		return cmp.Or(err, ctx.Err())
	case err != nil:
		s.Failed++
		s.LastError = err
	case !s.Recovered && !start.Before(b.since):
		s.Recovered = true
		s.RecoveredAfter = time.Since(b.since)
	}
	return err
}

// AwaitSuccess waits until a new request of every operation has succeeded. After the timeout, its error
// names an operation that has had no success.
func (b *Bystander) AwaitSuccess(ctx context.Context, timeout time.Duration) error {
	b.mu.Lock()
	b.since = time.Now()
	for i := range b.stats {
		b.stats[i].Recovered = false
	}
	b.mu.Unlock()
	return wait.For(ctx, b.cfg.Pause, timeout, b.checkRecovered)
}

func (b *Bystander) checkRecovered() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.IndexFunc(b.stats, func(s Stats) bool { return !s.Recovered }); i >= 0 {
		return fmt.Errorf("%s: %w", b.stats[i].Name, cmp.Or(b.stats[i].LastError, context.DeadlineExceeded))
	}
	return nil
}

// Stop waits for the requests in progress, and returns the results in the order of the operations. It is
// idempotent.
func (b *Bystander) Stop() []Stats {
	b.stop()
	b.running.Wait()
	b.abort()
	return b.stats
}

// Abort cancels the requests in progress, and waits for them.
func (b *Bystander) Abort() {
	b.abort()
	b.running.Wait()
}
