package limit

import (
	"sync"
	"time"
)

// Bucket is a token bucket. Unlike x/time/rate, it supports a capped debt (see Spend). The zero
// value is unlimited.
type Bucket struct {
	rate refillRate

	mu     sync.Mutex
	fullAt time.Time // when the bucket will be full again
}

// NewBucket returns a full bucket that gains rate tokens per second and holds up to burst tokens
// (at least one). A rate of zero or less disables the limit.
func NewBucket(rate float64, burst int) *Bucket {
	return &Bucket{rate: newRefillRate(rate, burst)}
}

// Allow takes n tokens if they are available. Otherwise it takes none and returns the time until
// they will be. A request larger than the burst always fails; wait is then the time to fill an
// empty bucket.
func (b *Bucket) Allow(n int, now time.Time) (wait time.Duration, ok bool) {
	if b.rate.unlimited() || n <= 0 {
		return 0, true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fullAt, wait, ok = b.rate.allow(b.fullAt, n, now)
	return wait, ok
}

// RefillTime returns how long the bucket takes to become full.
func (b *Bucket) RefillTime(now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(b.fullAt.Sub(now), 0)
}

// Spend charges n tokens for work that is already done, going into debt if necessary. It returns
// the time until the debt is repaid. The debt is capped at one burst.
func (b *Bucket) Spend(n int, now time.Time) (debt time.Duration) {
	if b.rate.unlimited() || n <= 0 {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fullAt, debt = b.rate.spend(b.fullAt, n, now)
	return debt
}

// refillRate implements the generic cell rate algorithm (GCRA), in which a bucket's only state is
// the time at which it will be full. Any past time, including zero, means a full bucket.
type refillRate struct {
	perToken time.Duration // time to gain one token
	perBurst time.Duration // time to fill an empty bucket
}

func newRefillRate(rate float64, burst int) refillRate {
	if rate <= 0 {
		return refillRate{}
	}
	perToken := max(time.Duration(float64(time.Second)/rate), 1)
	return refillRate{perToken: perToken, perBurst: perToken * time.Duration(max(burst, 1))}
}

func (r refillRate) unlimited() bool { return r.perToken == 0 }

func (r refillRate) allow(fullAt time.Time, n int, now time.Time) (next time.Time, wait time.Duration, ok bool) {
	cost := r.perToken * time.Duration(n)
	refill := max(fullAt.Sub(now), 0) + cost
	switch {
	case cost > r.perBurst:
		return fullAt, r.perBurst, false
	case refill > r.perBurst:
		return fullAt, refill - r.perBurst, false
	default:
		return now.Add(refill), 0, true
	}
}

func (r refillRate) spend(fullAt time.Time, n int, now time.Time) (next time.Time, debt time.Duration) {
	refill := min(max(fullAt.Sub(now), 0)+r.perToken*time.Duration(n), 2*r.perBurst)
	return now.Add(refill), max(refill-r.perBurst, 0)
}

// borrow is like spend but does not cap the debt.
func (r refillRate) borrow(fullAt time.Time, n int, now time.Time) (next time.Time, debt time.Duration) {
	refill := max(fullAt.Sub(now), 0) + r.perToken*time.Duration(n)
	return now.Add(refill), max(refill-r.perBurst, 0)
}
