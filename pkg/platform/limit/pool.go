package limit

import (
	"slices"
	"sync"

	"go.opentelemetry.io/otel/metric"
)

// PreemptivePool is a non-blocking semaphore for slots that clients can hold for a long time. One
// client may use all slots, but when none is free, a lighter user preempts the heaviest user.
// Locking everyone out therefore takes as many identities as there are slots.
//
// A holder's load is the number of slots that its community holds, plus the number that its address
// holds. Operations take time linear in the size, so keep pools small.
type PreemptivePool struct {
	size    int
	metrics *metrics

	mu      sync.Mutex
	holders []*holder   // oldest first
	held    map[any]int // slots per key; has no zero entries
}

type holder struct {
	keys    [2]any
	preempt func()
}

// NewPreemptivePool returns a pool of size slots. meter and name are as for NewShares. A preemption counts as a
// refusal.
func NewPreemptivePool(meter metric.Meter, name string, size int) *PreemptivePool {
	return &PreemptivePool{size: size, metrics: newMetrics(meter, name, Total.Name), held: make(map[any]int)}
}

// Acquire takes a slot. It fails if the pool is full and no holder has a higher load than the
// quota owner would.
//
// preempt is called if the slot is given to another caller, and never after release has returned.
// It must abort the holder's work without blocking or using the pool.
func (p *PreemptivePool) Acquire(quotaOwner QuotaOwner, preempt func()) (release func(), ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := &holder{[2]any{quotaOwner.Community, quotaOwner.Network}, preempt}
	p.holders = append(p.holders, h)
	for _, key := range h.keys {
		p.held[key]++
	}
	if len(p.holders) > p.size {
		p.metrics.refused(Total.Name)
		heaviest := slices.MaxFunc(p.holders, p.compareLoad)
		if p.compareLoad(heaviest, h) == 0 {
			p.remove(h)
			return nil, false
		}
		p.remove(heaviest)
		heaviest.preempt()
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.remove(h)
	}, true
}

func (p *PreemptivePool) compareLoad(a, b *holder) int { return p.load(a) - p.load(b) }

func (p *PreemptivePool) load(h *holder) (n int) {
	for _, key := range h.keys {
		n += p.held[key]
	}
	return n
}

func (p *PreemptivePool) remove(h *holder) {
	i := slices.Index(p.holders, h)
	if i < 0 {
		return // preempted
	}
	p.holders = slices.Delete(p.holders, i, i+1)
	for _, key := range h.keys {
		p.held[key]--
		if p.held[key] == 0 {
			delete(p.held, key)
		}
	}
}
