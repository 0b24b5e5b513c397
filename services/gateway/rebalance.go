package gateway

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/gateway/internal/balance"
	"github.com/apiary-relay/apiary/services/gateway/internal/protocol"
)

const (
	// evacuationDelay gives the load balancer time to notice that a gateway has withdrawn, in seconds.
	evacuationDelay = 10
	// evacuationWindow is the time over which its connections then close, in seconds. Their clients are not served
	// meanwhile, so it does not grow with their number.
	evacuationWindow = 10
)

// load is what this gateway reports to the others. It is busy during an outage, because a client that is
// moved could not log in again.
func (s *Service) load(deps Deps) replicas.Load {
	canServe := deps.Ingest.CanWork() && deps.Fanout.CanWork() && deps.Search.CanWork()
	busy := s.overload.Overloaded() || s.logins.Saturated() || !canServe
	return replicas.Load{Connections: s.conns.Len(), Busy: busy}
}

// rebalance moves connections to lighter gateways until ctx is done.
func (s *Service) rebalance(ctx context.Context) {
	b := balance.Balancer{Move: s.moveSockets}
	for s.cfg.RebalanceInterval > 0 && lifecycle.Sleep(ctx, lifecycle.OnTick(s.cfg.RebalanceInterval)) {
		b.Round(time.Now(), s.conns.Len(), s.replicas.Others())
	}
}

// evacuate asks the clients to reconnect while this gateway is broken and another is not, until ctx is done.
// Most load balancers keep the open connections of a server that fails its readiness check.
func (s *Service) evacuate(ctx context.Context) {
	seconds := 0
	for lifecycle.Sleep(ctx, lifecycle.UntilTick(time.Second)) {
		// A draining gateway yields too, but has its own schedule.
		if !s.replicas.Yields() || s.replicas.Condition() != lifecycle.Broken {
			if seconds > 0 {
				s.server.SetKeepAlivesEnabled(true)
			}
			seconds = 0
			continue
		}
		seconds++
		if seconds == 1 {
			s.log.WarnContext(ctx, "withdrawing from the load balancer, because only other gateways can serve chat")
			s.server.SetKeepAlivesEnabled(false)
		}
		if members := s.conns.Members(); seconds > evacuationDelay && len(members) > 0 {
			rounds := 1 + max(evacuationDelay+evacuationWindow-seconds, 0)
			for _, m := range members[:max(len(members)/rounds, 1)] {
				m.Restart(time.Time{})
			}
		}
	}
}

// moveSockets leaves huddle sockets alone, because their users would hear the reconnect.
func (s *Service) moveSockets(n int, openedBefore time.Time) (moved int) {
	for _, m := range s.conns.Members() {
		if socket, ok := m.(*protocol.Socket); ok && moved < n && socket.Move(openedBefore) {
			moved++
		}
	}
	return moved
}
