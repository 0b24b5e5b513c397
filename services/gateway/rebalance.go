package gateway

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/gateway/internal/balance"
	"github.com/apiary-relay/apiary/services/gateway/internal/session"
)

// load is what this gateway reports to the others.
func (s *Service) load() replicas.Load {
	busy := s.overload.Overloaded() || s.logins.Saturated()
	return replicas.Load{Connections: s.conns.Len(), Busy: busy, ClaimsTokens: true}
}

// rebalance moves connections to lighter gateways until ctx is done.
func (s *Service) rebalance(ctx context.Context) {
	b := balance.Balancer{Move: s.moveSessions}
	for s.cfg.RebalanceInterval > 0 && lifecycle.Sleep(ctx, s.cfg.RebalanceInterval) {
		b.Round(time.Now(), s.conns.Len(), s.replicas.Others())
	}
}

// moveSessions leaves huddle sockets alone, because their users would hear the reconnect.
func (s *Service) moveSessions(n int, openedBefore time.Time) (moved int) {
	for _, m := range s.conns.Members() {
		if sess, ok := m.(*session.Session); ok && moved < n && sess.Move(openedBefore) {
			moved++
		}
	}
	return moved
}
