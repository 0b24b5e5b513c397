package agent

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
)

// maxIdleAgents is the number of agent processes kept between turns.
const maxIdleAgents = 8

// pool keeps one agent process per recently active channel. Channels do not share a process, so a
// crash or a forced stop affects only one turn. It is safe for concurrent use.
type pool struct {
	cfg ProcessConfig
	log *slog.Logger

	mu   sync.Mutex
	idle []*agent // least recently used first
}

// get takes the channel's agent or an unused one out of the pool, or starts a new one.
func (p *pool) get(ctx context.Context, channel string) (a *agent, err error) {
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, (*agent).hasExited)
	if i := slices.IndexFunc(p.idle, func(a *agent) bool { return a.channel == channel || a.channel == "" }); i >= 0 {
		a = p.idle[i]
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	p.mu.Unlock()
	if a == nil {
		if a, err = startAgent(ctx, p.cfg, p.log); err != nil {
			return nil, fmt.Errorf("start agent: %w", err)
		}
	}
	a.channel = channel
	return a, nil
}

func (p *pool) put(a *agent) {
	var evicted *agent
	p.mu.Lock()
	if p.idle = append(p.idle, a); len(p.idle) > maxIdleAgents {
		evicted = p.idle[0]
		p.idle = p.idle[1:]
	}
	p.mu.Unlock()
	if evicted != nil {
		evicted.stop()
	}
}

// close stops all agents. None may be in use.
func (p *pool) close() {
	var stopping sync.WaitGroup
	for _, a := range p.idle {
		stopping.Go(a.stop)
	}
	stopping.Wait()
}
