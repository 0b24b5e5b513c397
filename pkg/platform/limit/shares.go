package limit

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// Shares divides one pool among quota owners. A request is charged under every limit of the policy that
// applies to its quota owner, or under none.
//
// Use Acquire or TryAcquire with the policies FairQueue and Capped, and Charge and Spend with Rated.
type Shares struct {
	// ObserveWait, if set before first use, receives the time that each successful Acquire has waited at
	// the policy's last cap, if it has. It must not block.
	ObserveWait func(ctx context.Context, wait time.Duration)

	metrics *metrics

	mu    sync.Mutex
	caps  []*capState
	rates []*rateState
}

type capState struct {
	Cap
	accounts map[QuotaOwner]*account // only those that a Permit refers to
}

// account is the usage of one group under one cap.
type account struct {
	cap     *capState
	key     QuotaOwner
	permits int
	// held counts the units in use. claimed also counts the units of requests that wait at a later
	// cap, so that a group has only its share of requests in that cap's queue.
	held, claimed int64
	waiters       *Queue[*waiter] // nil until the first one
}

// Permit is the units that one request holds.
type Permit struct {
	shares *Shares
	claims []claim // in the order of the caps
}

type claim struct {
	*account
	n int64
}

// waiter is a Permit that has passed only some of its caps.
type waiter struct {
	*Permit
	quotaOwner QuotaOwner
	passed     int
	entry      *Entry[*waiter] // in the queue of claims[passed]
	ready      chan struct{}   // closed when all caps are passed
	// atLastCap is when the waiter joined the last cap's queue. It is zero if it has not.
	atLastCap time.Time
}

// NewShares returns an unused pool. name labels its metrics, and has the form "service.resource". meter
// may be nil.
func NewShares(meter metric.Meter, name string, policy Policy) *Shares {
	s := new(Shares)
	var scopes []string
	for _, c := range policy.caps {
		if c.Max > 0 {
			scopes = append(scopes, c.Per.Name)
		}
		if c.Max > 0 || c.Light > 0 {
			s.caps = append(s.caps, &capState{Cap: c, accounts: make(map[QuotaOwner]*account)})
		}
	}
	for _, r := range policy.rates {
		if r.PerSecond > 0 {
			scopes = append(scopes, r.Per.Name)
			s.rates = append(s.rates, newRateState(r))
		}
	}
	s.metrics = newMetrics(meter, name, scopes...)
	return s
}

// Acquire blocks until p holds n units. If ctx is done first, it returns the context's cause.
//
// A request passes a cap as soon as one unit is free, and overdraws the rest. Large requests therefore
// cannot starve, and n may exceed a cap.
func (s *Shares) Acquire(ctx context.Context, p QuotaOwner, n int64) (*Permit, error) {
	s.mu.Lock()
	permit := s.open(p)
	for i, c := range permit.claims {
		permit.claims[i].n = c.cap.cost(n)
	}
	passed := permit.advance(0)
	if passed == len(permit.claims) {
		s.mu.Unlock()
		s.metrics.waited(ctx, 0)
		return permit, nil
	}
	w := &waiter{Permit: permit, quotaOwner: p, passed: passed, ready: make(chan struct{})}
	w.enqueue()
	s.mu.Unlock()

	start := time.Now()
	select {
	case <-w.ready:
	case <-ctx.Done():
	}
	s.metrics.waited(ctx, time.Since(start))
	blocking := w.stop()
	if blocking == nil {
		if s.ObserveWait != nil && !w.atLastCap.IsZero() {
			s.ObserveWait(ctx, time.Since(w.atLastCap))
		}
		return permit, nil
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) { // a client that leaves was not refused
		s.metrics.refused(blocking.Per.Name)
	}
	return nil, context.Cause(ctx)
}

// TryAcquire takes n units without blocking or overdrawing. Exactly one of its results is nil.
func (s *Shares) TryAcquire(p QuotaOwner, n int64) (*Permit, *Refusal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	permit := s.open(p)
	if refusal := permit.grow(n); refusal != nil {
		permit.close(0)
		return nil, refusal
	}
	return permit, nil
}

// Open returns a Permit of no units, for work whose size is not known in advance. See Grow.
func (s *Shares) Open(p QuotaOwner) *Permit {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open(p)
}

// Grow adds n units to p, under the rules of TryAcquire. After a refusal, p is unchanged.
func (p *Permit) Grow(n int64) *Refusal {
	p.shares.mu.Lock()
	defer p.shares.mu.Unlock()
	return p.grow(n)
}

// Release returns p's units. It does nothing if p is nil or already released.
func (p *Permit) Release() {
	if p == nil {
		return
	}
	p.shares.mu.Lock()
	defer p.shares.mu.Unlock()
	for _, c := range p.claims {
		c.held -= c.n
	}
	p.close(len(p.claims))
}

// stop cancels the wait. Unless w has passed all caps, it undoes w and returns the cap that blocked
// it.
func (w *waiter) stop() *capState {
	w.shares.mu.Lock()
	defer w.shares.mu.Unlock()
	if w.passed == len(w.claims) {
		return nil
	}
	blocked := w.claims[w.passed]
	blocked.waiters.Remove(w.entry)
	w.close(w.passed)
	return blocked.cap
}

// The remaining methods require Shares.mu.

// open returns a Permit of no units in each of p's accounts.
func (s *Shares) open(p QuotaOwner) *Permit {
	permit := &Permit{shares: s, claims: make([]claim, 0, len(s.caps))}
	for _, c := range s.caps {
		key, applies := c.Per.Key(p)
		if !applies {
			continue
		}
		a := c.accounts[key]
		if a == nil {
			a = &account{cap: c, key: key}
			c.accounts[key] = a
		}
		a.permits++
		permit.claims = append(permit.claims, claim{account: a})
	}
	return permit
}

// close undoes open and the given number of claims, and serves the waiters that then fit.
func (p *Permit) close(passed int) {
	for _, c := range p.claims[:passed] {
		c.claimed -= c.n
	}
	// The last cap goes first, because its waiters are ahead of those that an earlier cap lets through.
	for _, claim := range slices.Backward(p.claims) {
		a := claim.account
		a.serveWaiters()
		a.permits--
		if a.permits == 0 {
			delete(a.cap.accounts, a.key)
		}
	}
	p.claims = nil
}

func (p *Permit) grow(n int64) *Refusal {
	for _, c := range p.claims {
		if cost := c.cap.cost(n); !p.fits(c.account, cost) {
			p.shares.metrics.refused(c.cap.Per.Name)
			return &Refusal{Scope: c.cap.Per.Name, Max: c.cap.Max, Reserved: c.claimed+cost <= c.cap.Max}
		}
	}
	for i, c := range p.claims {
		cost := c.cap.cost(n)
		p.claims[i].n += cost
		c.claimed += cost
		c.held += cost
	}
	return nil
}

// fits reports whether a has room for n more units of p.
func (p *Permit) fits(a *account, n int64) bool {
	free := a.cap.Max - a.claimed - n
	return a.cap.Max == 0 || free >= a.cap.Reserve || free >= 0 && p.isLight(n)
}

func (p *Permit) isLight(n int64) (light bool) {
	for _, c := range p.claims {
		if c.cap.Light == 0 {
			continue
		}
		if c.held+n > c.cap.Light {
			return false
		}
		light = true
	}
	return light
}

// advance passes the caps that have room, starting at claims[passed], and returns the new number of
// passed caps. After the last cap, p holds its units.
func (p *Permit) advance(passed int) int {
	for ; passed < len(p.claims); passed++ {
		c := p.claims[passed]
		if !p.fits(c.account, 1) {
			return passed
		}
		c.claimed += c.n
	}
	for _, c := range p.claims {
		c.held += c.n
	}
	return passed
}

func (w *waiter) enqueue() {
	a := w.claims[w.passed].account
	if a.waiters == nil {
		a.waiters = new(Queue[*waiter])
	}
	w.entry = a.waiters.Push(w, w.quotaOwner.path()...)
	if w.passed == len(w.claims)-1 {
		w.atLastCap = time.Now()
	}
}

func (a *account) serveWaiters() {
	for a.waiters != nil && a.claimed < a.cap.Max {
		next := a.waiters.Peek(func(w *waiter) bool { return w.fits(a, 1) })
		if next == nil {
			return
		}
		w := a.waiters.Pop(next)
		w.passed = w.advance(w.passed)
		if w.passed == len(w.claims) {
			close(w.ready)
		} else {
			w.enqueue()
		}
	}
}
