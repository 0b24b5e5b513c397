package rpc

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// demotionDelay is how long a replica stays live although another is in a better condition. Replicas notice
// the start and the end of a shared outage at different times, and that must move no work.
const demotionDelay = 2 * time.Second

// healthStatuses encodes each condition as a status of gRPC's health protocol, so that one stream carries it.
var healthStatuses = []healthpb.HealthCheckResponse_ServingStatus{
	lifecycle.Healthy:     healthpb.HealthCheckResponse_SERVING,
	lifecycle.Degraded:    healthpb.HealthCheckResponse_UNKNOWN,
	lifecycle.Broken:      healthpb.HealthCheckResponse_SERVICE_UNKNOWN,
	lifecycle.Unavailable: healthpb.HealthCheckResponse_NOT_SERVING,
}

func conditionOf(resp *healthpb.HealthCheckResponse) lifecycle.Condition {
	if i := slices.Index(healthStatuses, resp.GetStatus()); i >= 0 {
		return lifecycle.Condition(i)
	}
	return lifecycle.Unavailable
}

// SetCondition tells the server's callers how well it can work. The default is lifecycle.Healthy. The server
// rejects no call for its condition, so an operator can still diagnose it.
func (s *Server) SetCondition(c lifecycle.Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c != s.condition {
		s.condition = c
		s.health.SetServingStatus("", healthStatuses[c]) // has no effect during a drain
	}
}

// isAvailable reports whether q could be live. The caller must hold Peers.mu.
func (q *peer) isAvailable() bool { return q.condition != lifecycle.Unavailable && q.retiring == nil }

// chooseLocked returns the peers that should be live, in any order.
func (p *Peers) chooseLocked() (live []Peer) {
	best := lifecycle.Broken
	for _, q := range p.peers {
		if q.isAvailable() {
			best = min(best, q.condition)
		}
	}
	for _, q := range p.peers {
		_, wasLive := p.Get(q.name)
		switch {
		case !q.isAvailable() || q.condition == best || !wasLive:
			q.demoteAt = time.Time{}
		case q.demoteAt.IsZero():
			q.demoteAt = time.Now().Add(demotionDelay)
			time.AfterFunc(demotionDelay, func() {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.publishLocked()
			})
		}
		if q.isAvailable() && q.condition == best || time.Now().Before(q.demoteAt) {
			live = append(live, q.snapshot())
		}
	}
	if len(live) == 0 && p.fallback != nil && p.fallback.isAvailable() {
		live = append(live, p.fallback.snapshot())
	}
	return live
}

// snapshot requires Peers.mu.
func (q *peer) snapshot() Peer {
	return Peer{Name: q.name, Conn: q.conn, Waits: &q.waits, condition: q.condition}
}

// CanWork reports whether a live replica has all that it cannot work without.
func (p *Peers) CanWork() bool {
	return slices.ContainsFunc(p.Live(), func(q Peer) bool { return q.condition < lifecycle.Broken })
}

// Check returns nil if an available replica responds within PingTimeout. A broken replica counts, because the
// caller's own replicas all share that fault. So does a slow one from which anything arrives.
func (p *Peers) Check(ctx context.Context) error {
	p.mu.Lock()
	peers := slices.Collect(maps.Values(p.peers))
	if _, isLive := p.Get(p.cfg.Fallback); isLive && p.fallback != nil {
		peers = append(peers, p.fallback)
	}
	p.mu.Unlock()
	if len(peers) == 0 {
		return fmt.Errorf("no replica found; check --%s.targets and DNS", p.deps.Service)
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.PingTimeout)
	defer cancel()
	live := p.Live()
	results := make(chan error, len(peers))
	for _, q := range peers {
		go func() {
			// One ping is usually enough.
			if len(live) > 0 && q.name != live[0].Name && !lifecycle.Sleep(ctx, p.cfg.PingInterval) {
				results <- ctx.Err()
				return
			}
			results <- q.ping(ctx)
		}()
	}
	var err error
	for range peers {
		if err = <-results; err == nil {
			return nil
		}
	}
	return fmt.Errorf("no healthy replica in --%s.targets: %w", p.deps.Service, err)
}

func (q *peer) ping(ctx context.Context) error {
	reads := q.link.reads.Load()
	err := q.checkServing(ctx)
	_, isLive := q.owner.Get(q.name)
	isSlow := isLive && status.Code(err) == codes.DeadlineExceeded && q.link.reads.Load() != reads
	if err != nil && !isSlow {
		return fmt.Errorf("%s: %w", q.name, err)
	}
	return nil
}
