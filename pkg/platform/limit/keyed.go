package limit

import (
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// Keyed is an LRU cache of token buckets that share one rate and burst size. An evicted key starts
// over with a full bucket, so the cache should be large enough to keep a key until it has refilled.
type Keyed[K comparable] struct {
	rate refillRate

	mu     sync.Mutex
	fullAt Cache[K, time.Time] // when each bucket will be full again
}

// NewKeyed returns a cache of up to maxKeys buckets (at least one). See NewBucket for rate and
// burst.
func NewKeyed[K comparable](rate float64, burst, maxKeys int) *Keyed[K] {
	cache, _ := simplelru.NewLRU[K, time.Time](max(maxKeys, 1), nil) // fails only for a size below 1
	return &Keyed[K]{rate: newRefillRate(rate, burst), fullAt: cache}
}

// Allow is like Bucket.Allow for the bucket of key.
func (k *Keyed[K]) Allow(key K, n int, now time.Time) (wait time.Duration, ok bool) {
	if k.rate.unlimited() || n <= 0 {
		return 0, true
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	fullAt, _ := k.fullAt.Get(key)
	if fullAt, wait, ok = k.rate.allow(fullAt, n, now); ok {
		k.fullAt.Add(key, fullAt)
	}
	return wait, ok
}

// Spend is like Bucket.Spend for the bucket of key.
func (k *Keyed[K]) Spend(key K, n int, now time.Time) (debt time.Duration) {
	if k.rate.unlimited() || n <= 0 {
		return 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	fullAt, _ := k.fullAt.Get(key)
	fullAt, debt = k.rate.spend(fullAt, n, now)
	k.fullAt.Add(key, fullAt)
	return debt
}

// Len returns the number of cached buckets.
func (k *Keyed[K]) Len() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.fullAt.Len()
}
