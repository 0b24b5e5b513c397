package lifecycle

import (
	"context"
	"time"
)

// Sleep waits for d and returns true, or returns false as soon as ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// UntilTick returns the time until the wall clock is next a multiple of period, which must be positive.
// Timers that use it share their wakeups, and so do the processes that they send messages to. It skips a
// tick that is under a millisecond away, because a timer can fire just before the tick that it was set for.
func UntilTick(period time.Duration) time.Duration {
	left := period - time.Duration(time.Now().UnixNano())%period
	if left < time.Millisecond {
		left += period
	}
	return left
}

// OnTick shortens d, so that a timer ends on a whole second and shares that wakeup with others. An idle process
// spends most of its CPU time on waking up. It returns d if no whole second lies within it.
func OnTick(d time.Duration) time.Duration {
	if first := UntilTick(time.Second); first <= d {
		return first + (d - first).Truncate(time.Second)
	}
	return d
}
