package limit

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// ErrTooLarge is returned by Budget.Acquire for a request larger than the budget.
var ErrTooLarge = errors.New("request exceeds the budget size")

// Budget is a weighted semaphore that tracks its usage. Waiters are served in FIFO order, so small
// requests cannot starve a large one.
type Budget struct {
	size int64
	sem  *semaphore.Weighted
	used atomic.Int64
}

// NewBudget returns a budget of size units. A size of 0 or less has no limit.
func NewBudget(size int64) *Budget {
	return &Budget{size: size, sem: semaphore.NewWeighted(max(size, 0))}
}

// TryAcquire takes n units without blocking and reports whether it succeeded.
func (b *Budget) TryAcquire(n int64) bool {
	if b.size > 0 && !b.sem.TryAcquire(n) {
		return false
	}
	b.used.Add(n)
	return true
}

// Acquire blocks until it has taken n units or ctx is done. It returns ErrTooLarge immediately if n
// exceeds the budget size.
func (b *Budget) Acquire(ctx context.Context, n int64) error {
	if b.size > 0 {
		if n > b.size {
			return fmt.Errorf("acquire %d of %d: %w", n, b.size, ErrTooLarge)
		}
		if err := b.sem.Acquire(ctx, n); err != nil {
			return fmt.Errorf("acquire %d of %d: %w", n, b.size, err)
		}
	}
	b.used.Add(n)
	return nil
}

// Release returns n previously acquired units.
func (b *Budget) Release(n int64) {
	b.used.Add(-n)
	if b.size > 0 {
		b.sem.Release(n)
	}
}

// Used returns the number of units in use.
func (b *Budget) Used() int64 { return b.used.Load() }
