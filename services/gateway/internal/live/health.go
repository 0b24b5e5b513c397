package live

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// awayGrace is how long a node must be disconnected from the bus before it is evacuated. If the bus
// itself is down, all nodes report that within this time and nothing migrates.
const awayGrace = 100 * time.Millisecond

const (
	// maxSilence is how long a node may send nothing before it is considered frozen or unreachable.
	maxSilence = 1500 * time.Millisecond
	// maxDoze is the gap between ticks that indicates that this process itself was stalled.
	maxDoze = 500 * time.Millisecond
)

// endSilent closes links whose heartbeats have stopped. After a stall of this process, it first
// allows a full timeout for buffered messages to be read.
func (lv *Live) endSilent(now time.Time) {
	if now.Sub(lv.book.ticked) > maxDoze {
		lv.book.awake = now
	}
	lv.book.ticked = now
	for _, l := range lv.book.links {
		heard := l.heard.Load()
		if heard != 0 && now.Sub(time.Unix(0, heard)) > maxSilence && now.Sub(lv.book.awake) > maxSilence {
			l.cancel(errSilent)
		}
	}
}

// rename selects the nodes that are connected to the bus, or all nodes if none is.
func (lv *Live) rename() {
	lv.book.names = lv.book.names[:0]
	every := len(lv.book.away) == len(lv.book.links)
	for name, l := range lv.book.links {
		if _, away := lv.book.away[l]; every || !away {
			lv.book.names = append(lv.book.names, name)
		}
	}
	slices.Sort(lv.book.names)
	clear(lv.book.ranks)
}

// onBus records a change in a node's bus connection. After a reconnect and the warmup, attachments
// migrate back.
func (lv *Live) onBus(ctx context.Context, l *link, away bool) {
	if lv.book.links[l.name] != l {
		return // the node is leaving
	}
	if _, was := lv.book.away[l]; was == away {
		return
	}
	lv.log.LogAttrs(ctx, slog.LevelInfo, "fan-out node's NATS connection changed", slog.String(telemetry.KeyPeer, l.name),
		slog.Bool("connected", !away))
	if away {
		lv.book.away[l] = time.Now()
		lv.rename()
		return
	}
	delete(lv.book.away, l)
	lv.rename()
	lv.book.settle[l] = time.Now().Add(lv.cfg.SettleTime)
}

// evacuate migrates all attachments off nodes that have lost the bus, unless every node has. The
// old bindings remain until the new ones are confirmed.
func (lv *Live) evacuate(ctx context.Context, now time.Time) {
	if len(lv.book.away) == len(lv.book.links) {
		return
	}
	var resumed int64
	for l, since := range lv.book.away {
		if now.Sub(since) < awayGrace {
			continue
		}
		for _, s := range l.seats {
			if lv.evacuateSeat(s) {
				resumed++
			}
		}
	}
	if resumed > 0 {
		lv.book.moveEnd = now.Add(moveTimeout)
		lv.m.Resumed(ctx, metrics.OutcomeNodeAway, resumed)
	}
}

// evacuateSeat reports whether it started moving the binding's attachment to another node.
func (lv *Live) evacuateSeat(s *seat) bool {
	a := s.att
	switch {
	case s == a.next: // cancel a migration to this node
		a.next = nil
		lv.moved(a)
		lv.leave(s)
		if a.cur == nil {
			lv.place(a)
		}
		return false
	case s != a.cur || a.next != nil:
		return false
	}
	to := lv.best(a, nil)
	if to == nil || to == s.link {
		return false
	}
	if !a.trouble.IsZero() { // unconfirmed, so there is no progress to keep
		lv.leave(s)
		a.cur = lv.subscribe(a, to)
		return true
	}
	s.settle()
	a.next = lv.subscribe(a, to)
	lv.book.moving[a] = struct{}{}
	return true
}
