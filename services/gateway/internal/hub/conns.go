package hub

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Member is an open connection.
type Member interface {
	// Restart closes the connection with status 1012 once its in-flight requests have been answered,
	// or at the deadline if that is not zero. It does not block.
	Restart(deadline time.Time)
	// Kill closes the connection immediately.
	Kill()
}

// Conns is the set of open connections. It is safe for concurrent use.
type Conns struct {
	mu       sync.Mutex
	draining bool
	reserved int // slots in use, including those of members
	members  map[Member]struct{}
	empty    chan struct{} // closed when draining and reserved is 0
}

// NewConns returns an empty set.
func NewConns() *Conns {
	return &Conns{members: make(map[Member]struct{}), empty: make(chan struct{})}
}

// Reserve acquires a slot before the upgrade. It returns false during a drain. Otherwise the caller must
// call Release.
func (c *Conns) Reserve() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining {
		return false
	}
	c.reserved++
	return true
}

// Release frees a slot.
func (c *Conns) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reserved--
	c.checkEmptyLocked()
}

// Join adds a connection that has a slot. It returns false if a drain started after Reserve, in
// which case the caller must restart the connection.
func (c *Conns) Join(m Member) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining {
		return false
	}
	c.members[m] = struct{}{}
	return true
}

// Leave removes a connection without freeing its slot.
func (c *Conns) Leave(m Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.members, m)
}

// Len returns the number of slots in use.
func (c *Conns) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reserved
}

// Members returns a snapshot of the open connections.
func (c *Conns) Members() []Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.members))
}

// Refuse makes all later calls to Reserve and Join fail.
func (c *Conns) Refuse() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.draining {
		c.draining = true
		c.checkEmptyLocked()
	}
}

func (c *Conns) checkEmptyLocked() {
	if !c.draining || c.reserved > 0 {
		return
	}
	select {
	case <-c.empty:
	default:
		close(c.empty)
	}
}

// Empty returns a channel that is closed after Refuse, once all slots are free.
func (c *Conns) Empty() <-chan struct{} { return c.empty }

// minPause is the shortest wait during a drain. Connections that are due sooner restart together.
const minPause = 50 * time.Millisecond

// Drain refuses new connections and restarts the open ones in random order, spread over window to
// avoid a reconnect storm. It returns when all have closed or ctx is done. deadline is passed to
// Member.Restart.
func (c *Conns) Drain(ctx context.Context, window time.Duration, deadline time.Time) {
	c.Refuse()
	all := c.Members()
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	begin := time.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for i, m := range all {
		step := window / time.Duration(len(all))
		due := step*time.Duration(i) + rand.N(step+1) //nolint:gosec // jitter
		if pause := due - time.Since(begin); pause >= minPause {
			timer.Reset(pause)
			select {
			case <-timer.C:
			case <-ctx.Done():
				return
			}
		}
		m.Restart(deadline)
	}
	select {
	case <-c.empty:
	case <-ctx.Done():
	}
}
