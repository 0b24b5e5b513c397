package limit

import (
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// maxBuckets is the number of groups whose buckets a Rate remembers. An evicted group starts over with
// a full bucket.
const maxBuckets = 1 << 16

type rateState struct {
	Rate
	refill refillRate
	fullAt Cache[QuotaOwner, time.Time] // when each bucket will be full again
}

func newRateState(r Rate) *rateState {
	cache, _ := simplelru.NewLRU[QuotaOwner, time.Time](maxBuckets, nil) // fails only for a size below 1
	return &rateState{Rate: r, refill: newRefillRate(r.PerSecond, r.Burst), fullAt: cache}
}

// Charge takes n tokens from each of p's buckets and returns nil, or takes none and returns the first
// rate that lacks them. With n = 0, it only checks that no bucket is overdrawn.
func (s *Shares) Charge(p QuotaOwner, n int, now time.Time) *Refusal {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.rates {
		key, applies := r.Per.Key(p)
		if !applies {
			continue
		}
		fullAt, _ := r.fullAt.Get(key)
		if _, wait, ok := r.refill.allow(fullAt, n, now.Add(r.MaxDebt)); !ok {
			s.metrics.refused(r.Per.Name)
			return &Refusal{Scope: r.Per.Name, Max: int64(r.PerSecond), Wait: wait}
		}
	}
	s.spend(p, n, now)
	return nil
}

// Spend charges n tokens for work that cannot be refused, like Bucket.Spend. It returns the time until
// the debt of p's narrowest bucket is repaid.
func (s *Shares) Spend(p QuotaOwner, n int, now time.Time) (debt time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.spend(p, n, now)
}

func (s *Shares) spend(p QuotaOwner, n int, now time.Time) (debt time.Duration) {
	// In reverse, so that the narrowest bucket sets the result.
	for i := len(s.rates) - 1; i >= 0 && n > 0; i-- {
		r := s.rates[i]
		key, applies := r.Per.Key(p)
		if !applies {
			continue
		}
		fullAt, _ := r.fullAt.Get(key)
		if r.MaxDebt > 0 {
			fullAt, debt = r.refill.borrow(fullAt, n, now)
		} else {
			fullAt, debt = r.refill.spend(fullAt, n, now)
		}
		r.fullAt.Add(key, fullAt)
	}
	return debt
}
