package fanout

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// pingInterval is the time between NATS pings. They share their wakeups with those of rpc.Peers.
const pingInterval = 250 * time.Millisecond

// monitorBus pings NATS until ctx is done, so that the feeds read the log instead of waiting for its messages.
func (s *Service) monitorBus(ctx context.Context) {
	interval := pingInterval
	if s.bus.InProcess() {
		interval = time.Second
	}
	for lifecycle.Sleep(ctx, lifecycle.UntilTick(interval)) {
		pingCtx, cancel := context.WithTimeout(ctx, s.cfg.BusTimeout)
		s.busUnavailable.Store(s.bus.Ping(pingCtx) != nil)
		cancel()
	}
}
