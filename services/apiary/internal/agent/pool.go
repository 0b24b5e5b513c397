package agent

import (
	"slices"
	"sync"

	"github.com/apiary-relay/apiary/pkg/api"
)

// pool keeps the processes of recently active threads between turns. It is safe for concurrent use.
type pool struct {
	limit int

	mu   sync.Mutex
	idle []*process // least recently used first
}

// take removes the process of a turn's thread, and returns it if the turn may continue its session. It may
// not if it lost a channel, because the model could repeat what it has read there to a wider audience.
func (p *pool) take(turn *api.Turn) *process {
	found := p.remove(func(c *process) bool { return c.last.Channel == turn.Channel && c.last.Thread == turn.Thread })
	if found == nil {
		return nil
	}
	lost := func(channel string) bool { return !slices.Contains(turn.Channels, channel) }
	if found.hasExited() || slices.ContainsFunc(found.last.Channels, lost) {
		found.stop()
		return nil
	}
	return found
}

// put keeps a process that has run a turn, and stops the least recently used one if there are too many.
func (p *pool) put(c *process) {
	p.mu.Lock()
	p.idle = append(p.idle, c)
	p.mu.Unlock()
	if evicted := p.remove(func(*process) bool { return len(p.idle) > p.limit }); evicted != nil {
		evicted.stop()
	}
}

// remove returns the first process that matches, or nil. It calls match with p.mu held.
func (p *pool) remove(match func(*process) bool) *process {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.idle, match)
	if i < 0 {
		return nil
	}
	found := p.idle[i]
	p.idle = slices.Delete(p.idle, i, i+1)
	return found
}

// close stops all processes. None may be in use.
func (p *pool) close() {
	var stopping sync.WaitGroup
	for _, c := range p.idle {
		stopping.Go(c.stop)
	}
	stopping.Wait()
}
