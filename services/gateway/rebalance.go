package gateway

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/gateway/internal/balance"
	"github.com/apiary-relay/apiary/services/gateway/internal/protocol"
)

// load is what this gateway reports to the others.
func (s *Service) load() replicas.Load {
	busy := s.overload.Overloaded() || s.logins.Saturated()
	return replicas.Load{Connections: s.conns.Len(), Busy: busy}
}

// rebalance moves connections to lighter gateways until ctx is done.
func (s *Service) rebalance(ctx context.Context) {
	b := balance.Balancer{Move: s.moveSockets}
	for s.cfg.RebalanceInterval > 0 && lifecycle.Sleep(ctx, s.cfg.RebalanceInterval) {
		b.Round(time.Now(), s.conns.Len(), s.replicas.Others())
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
