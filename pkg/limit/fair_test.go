package limit

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func ignoreWait(context.Context, time.Duration) {}

func TestFairSemaphore_RoundRobinAtEachLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewFairSemaphore(1, ignoreWait)
		require.NoError(t, s.Acquire(t.Context(), 1))
		var order []string
		// Each name is a community, a client and a request number.
		for _, name := range []string{"Ax1", "Ax2", "Ax3", "Ay1", "Bx1", "Bx2"} {
			go func() {
				if s.Acquire(t.Context(), 1, name[0], name[1]) == nil {
					order = append(order, name)
					s.Release(1)
				}
			}()
			synctest.Wait()
		}
		require.Empty(t, order)
		s.Release(1)
		synctest.Wait()
		require.Equal(t, []string{"Ax1", "Bx1", "Ay1", "Bx2", "Ax2", "Ax3"}, order)
	})
}

func TestFairSemaphore_Overdraft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewFairSemaphore(2, ignoreWait)
		require.NoError(t, s.Acquire(t.Context(), 1))
		require.NoError(t, s.Acquire(t.Context(), 5))
		acquired := make(chan error, 3)
		for range 3 {
			go func() { acquired <- s.Acquire(t.Context(), 1) }()
		}
		s.Release(1)
		synctest.Wait()
		require.Empty(t, acquired, "the semaphore is still overdrawn")
		s.Release(5)
		synctest.Wait()
		require.Len(t, acquired, 2)
	})
}

func TestFairSemaphore_ReportsWaitTimeAndCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waits []time.Duration
		s := NewFairSemaphore(1, func(_ context.Context, d time.Duration) { waits = append(waits, d) })
		require.NoError(t, s.Acquire(t.Context(), 1))
		time.AfterFunc(3*time.Second, func() { s.Release(1) })

		cause := errors.New("gave up")
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, cause)
		defer cancel()
		require.ErrorIs(t, s.Acquire(ctx, 1, "A", "x"), cause)
		require.NoError(t, s.Acquire(t.Context(), 1, "A", "x"))
		require.Equal(t, []time.Duration{0, time.Second, 2 * time.Second}, waits)
	})
}

// Timeouts and releases fall on the same instants, so grants race with cancellations.
func TestFairSemaphore_CancellationLeaksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots = 3
		s := NewFairSemaphore(slots, ignoreWait)
		var running atomic.Int32
		var wg sync.WaitGroup
		for i := range 500 {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%50)*time.Second)
				defer cancel()
				if s.Acquire(ctx, 1, i%3, i%7) != nil {
					return
				}
				defer s.Release(1)
				if n := running.Add(1); n > slots {
					t.Errorf("%d slots in use, want at most %d", n, slots)
				}
				<-time.After(time.Second)
				running.Add(-1)
			})
		}
		wg.Wait()
		require.Equal(t, slots, s.free)
		require.Empty(t, s.root.children)
	})
}
