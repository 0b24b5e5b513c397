package fanout

import (
	"context"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

const (
	// pingInterval is the time between successful NATS pings. They share their wakeups with those of rpc.Peers.
	pingInterval = 250 * time.Millisecond
	// pingRetryInterval is the delay after a failed one.
	pingRetryInterval = 50 * time.Millisecond
)

// monitorBus pings NATS and sends the status to gateways until ctx is done. The NATS client can
// take minutes to recover from a dead connection, so reporting it early lets gateways fail over to
// healthy replicas.
func (s *Service) monitorBus(ctx context.Context) {
	for lastSuccess := time.Now(); ctx.Err() == nil; {
		pingCtx, cancel := context.WithTimeout(ctx, s.cfg.BusTimeout)
		err := s.bus.Ping(pingCtx)
		cancel()
		delay := lifecycle.UntilTick(pingInterval)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			lastSuccess = time.Now()
			if s.links.broadcastBusStatus(false) {
				s.log.LogAttrs(ctx, slog.LevelInfo, "NATS is available again")
			}
		case time.Since(lastSuccess) >= s.cfg.BusTimeout:
			if s.links.broadcastBusStatus(true) {
				s.log.LogAttrs(ctx, slog.LevelWarn, "NATS is unavailable, notifying gateways", slog.Any(telemetry.KeyError, err))
			}
			delay = pingRetryInterval
		default:
			delay = pingRetryInterval
		}
		if !lifecycle.Sleep(ctx, delay) {
			return
		}
	}
}
