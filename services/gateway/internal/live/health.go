package live

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// busDownGrace is how long a node must be disconnected from the bus before it is evacuated. If the
// bus itself is down, all nodes report that within this time and nothing migrates.
const busDownGrace = 100 * time.Millisecond

const (
	// heartbeatTimeout is how long a node may send nothing before it is considered frozen or
	// unreachable.
	heartbeatTimeout = 1500 * time.Millisecond
	// stallThreshold is the gap between ticks that indicates that this process itself was stalled.
	stallThreshold = 500 * time.Millisecond
)

// checkHeartbeats closes links whose heartbeats have stopped. After a stall of this process, it
// first allows a full timeout for buffered messages to be read.
func (lv *Live) checkHeartbeats(now time.Time) {
	if now.Sub(lv.state.lastTick) > stallThreshold {
		lv.state.runningSince = now
	}
	lv.state.lastTick = now
	for _, l := range lv.state.links {
		lastReceived := l.lastReceived.Load()
		if lastReceived != 0 && now.Sub(time.Unix(0, lastReceived)) > heartbeatTimeout &&
			now.Sub(lv.state.runningSince) > heartbeatTimeout {
			l.cancel(errHeartbeat)
		}
	}
}

// updateCandidates selects the nodes that are connected to the bus, or all nodes if none is.
func (lv *Live) updateCandidates() {
	lv.state.candidates = lv.state.candidates[:0]
	allDown := len(lv.state.busDown) == len(lv.state.links)
	for name, l := range lv.state.links {
		if _, busDown := lv.state.busDown[l]; allDown || !busDown {
			lv.state.candidates = append(lv.state.candidates, name)
		}
	}
	slices.Sort(lv.state.candidates)
	clear(lv.state.ranks)
}

// onBus records a change in a node's bus connection. After a reconnect and the warmup, attachments
// migrate back.
func (lv *Live) onBus(ctx context.Context, l *link, busDown bool) {
	if lv.state.links[l.name] != l {
		return // the node is leaving
	}
	if _, was := lv.state.busDown[l]; was == busDown {
		return
	}
	lv.log.LogAttrs(ctx, slog.LevelInfo, "fan-out node's NATS connection changed", slog.String(telemetry.KeyPeer, l.name),
		slog.Bool("connected", !busDown))
	if busDown {
		lv.state.busDown[l] = time.Now()
		lv.updateCandidates()
		return
	}
	delete(lv.state.busDown, l)
	lv.updateCandidates()
	lv.state.warming[l] = time.Now().Add(lv.cfg.Warmup)
}

// evacuate migrates all attachments off nodes that have lost the bus, unless every node has. The
// old bindings remain until the new ones are confirmed.
func (lv *Live) evacuate(ctx context.Context, now time.Time) {
	if len(lv.state.busDown) == len(lv.state.links) {
		return
	}
	var resumed int64
	for l, since := range lv.state.busDown {
		if now.Sub(since) < busDownGrace {
			continue
		}
		for _, b := range l.bindings {
			if lv.evacuateBinding(b) {
				resumed++
			}
		}
	}
	if resumed > 0 {
		lv.state.migrationDeadline = now.Add(migrationTimeout)
		lv.metrics.Resumed(ctx, metrics.OutcomeBusUnavailable, resumed)
	}
}

// evacuateBinding reports whether it started moving the binding's attachment to another node.
func (lv *Live) evacuateBinding(b *binding) bool {
	a := b.att
	switch {
	case b == a.next: // cancel a migration to this node
		a.next = nil
		lv.endMigration(a)
		lv.unbind(b)
		if a.cur == nil {
			lv.assign(a)
		}
		return false
	case b != a.cur || a.next != nil:
		return false
	}
	to := lv.preferredLink(a, nil)
	if to == nil || to == b.link {
		return false
	}
	if !a.waitingSince.IsZero() { // unconfirmed, so there is no progress to keep
		lv.unbind(b)
		a.cur = lv.subscribe(a, to)
		return true
	}
	b.syncPosition()
	a.next = lv.subscribe(a, to)
	lv.state.migrating[a] = struct{}{}
	return true
}
