package conn

import (
	"sync"
	"time"
)

// pacing says when deliveries to a connection wait to share a write. The connection is busy once it is more than
// burst deliveries ahead of one per spacing. A delivery then waits for up to wait.
type pacing struct {
	spacing, wait time.Duration
	burst         int
}

var (
	eventPacing    = pacing{spacing: 25 * time.Millisecond, burst: 8, wait: 20 * time.Millisecond}
	reactionPacing = pacing{spacing: 100 * time.Millisecond, burst: 10, wait: 250 * time.Millisecond}
)

// pace tells whether a connection is busy. It is a leaky bucket that overflows, so that a pause of twice
// the spacing ends a busy period of any length. It is safe for concurrent use.
type pace struct {
	mu      sync.Mutex
	emptyAt time.Duration
}

// wait counts a delivery, and returns how long it may wait. now is the time since any fixed moment.
func (p *pace) wait(rule pacing, now time.Duration) time.Duration {
	capacity := time.Duration(rule.burst) * rule.spacing
	p.mu.Lock()
	defer p.mu.Unlock()
	level := min(max(p.emptyAt-now, 0), capacity) + rule.spacing
	p.emptyAt = now + level
	if level > capacity {
		return rule.wait
	}
	return 0
}
