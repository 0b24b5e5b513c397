package live

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

const (
	// idle is the utilization below which a replica takes work from a saturated one.
	idle = clusterstatus.Saturated / 2
	// restTime is how long a replica that has given up work takes none from others. Work that saturates any
	// replica would otherwise move back and forth.
	restTime = 5 * time.Minute
)

// load is what a gateway knows about a replica's CPU use. Live.mu guards it, and is required by the
// methods of Live in this file.
type load struct {
	reported    bool
	utilization float64
	saturated   bool // in the previous report, and no work has moved since
	relievedAt  time.Time
}

// onLoad handles a replica's report. It takes two in a row to move work: the others have then reported on the
// same time, so a peak that reaches all of them moves nothing.
func (lv *Live) onLoad(ctx context.Context, l *link, utilization float64) {
	wasSaturated := l.load.saturated
	l.load.reported = true
	l.load.utilization = utilization
	l.load.saturated = utilization >= clusterstatus.Saturated
	switch {
	case !l.load.saturated:
	case !wasSaturated:
		for _, conn := range lv.connectionsOf(l) {
			conn.delivered = 0
		}
	default:
		if to := lv.idlest(); to != nil {
			lv.relieve(ctx, l, to)
		}
	}
}

// idlest returns the link that should take work from a saturated replica, or nil.
func (lv *Live) idlest() *link {
	var best *link
	for l := range lv.links {
		isIdle := l.load.reported && l.load.utilization < idle && time.Since(l.load.relievedAt) > restTime
		if isIdle && (best == nil || l.load.utilization < best.load.utilization) {
			best = l
		}
	}
	return best
}

func (lv *Live) connectionsOf(l *link) []*connection {
	var found []*connection
	for _, c := range lv.communities {
		for _, conn := range c.connections {
			if conn.link == l {
				found = append(found, conn)
			}
		}
	}
	return found
}

// relieve gives to the share of from's work that makes the two equally busy. Every gateway gets the same
// reports, and moves that share of its own connections.
func (lv *Live) relieve(ctx context.Context, from, to *link) {
	excess := (from.load.utilization - to.load.utilization) / 2
	chosen := chooseShare(lv.connectionsOf(from), excess/from.load.utilization)
	from.load.saturated = false
	if len(chosen) == 0 {
		return
	}
	for _, conn := range chosen {
		conn.link = to
		conn.community.unbalanced = true
	}
	lv.ticker.Hurry()
	from.load.relievedAt = time.Now()
	to.load.utilization += excess // until its next report
	lv.log.LogAttrs(ctx, slog.LevelInfo, "moving connections off a saturated fanout replica",
		slog.String(telemetry.KeyPeer, from.name), slog.String("to", to.name), slog.Int("connections", len(chosen)))
}

// chooseShare returns connections that together cause about the given share of the work. It takes them
// community by community, the busiest first, so that few communities move and fewer are split. The share is
// at most half, so a connection that is alone stays.
func chooseShare(connections []*connection, share float64) (chosen []*connection) {
	work := make(map[*community]float64)
	total := 0.0
	for _, conn := range connections {
		work[conn.community] += conn.work()
		total += conn.work()
	}
	slices.SortFunc(connections, func(a, b *connection) int {
		return cmp.Or(cmp.Compare(work[b.community], work[a.community]),
			cmp.Compare(a.community.id, b.community.id), cmp.Compare(a.turn, b.turn))
	})
	missing := share * total
	for _, conn := range connections {
		if missing < share*total/10 {
			break // the rest could take many quiet connections
		}
		if conn.work() < 2*missing { // taking it gets closer to the share
			chosen = append(chosen, conn)
			missing -= conn.work()
		}
	}
	return chosen
}

// work estimates what conn costs its replica. A subscription costs something even without deliveries.
func (conn *connection) work() float64 { return float64(conn.registrations + conn.delivered) }
