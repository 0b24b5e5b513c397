package admission

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

const (
	// minBacklog is how long requests must wait without a break. It exceeds a single slow second.
	minBacklog = 2 * time.Second
	// overloadHold is how long the gateway stays overloaded afterward. The waits end because it sheds, so
	// they would return at once if it stopped with them.
	overloadHold = 10 * time.Second
)

// Work is a kind of work that an overloaded gateway refuses.
type Work int

// The kinds of Work.
const (
	// Typing is a typing indicator.
	Typing Work = iota
	// Presence is a query for who is online, or a heartbeat that repeats a status.
	Presence
)

// ErrShed refuses Work. It must not be a rate limit: after one, Buzz's apps hold back all their requests,
// including messages and the reads of an open channel.
var ErrShed = fault.New(fault.Overloaded, "overloaded, try again later")

// backlog is a period in which some request was always in a long wait. The rule counts time and not requests,
// so that neither a burst of many requests nor a few lucky ones decide.
type backlog struct {
	start, end time.Time
	// seen is when its first wait was reported. It is not when that wait began, so a single stall, after which
	// everything is answered at once, has no length.
	seen time.Time
}

// overload holds the gateway's state. It is safe for concurrent use.
type overload struct {
	mu sync.Mutex
	// backlogs holds those of the last overloadHold, which do not overlap. A wait is reported after its end,
	// and can then join several of them.
	backlogs []backlog
	until    time.Time // the gateway is overloaded before this time
}

// observe records a long wait, and reports whether it made the gateway overloaded.
func (o *overload) observe(start, end time.Time) (began bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	joined := backlog{start: start, end: end, seen: now}
	o.backlogs = slices.DeleteFunc(o.backlogs, func(b backlog) bool {
		if b.end.Before(start) || end.Before(b.start) {
			return now.Sub(b.end) > overloadHold
		}
		joined = backlog{earlier(joined.start, b.start), later(joined.end, b.end), earlier(joined.seen, b.seen)}
		return true
	})
	o.backlogs = append(o.backlogs, joined)
	if joined.end.Sub(joined.seen) < minBacklog {
		return false
	}
	previous := o.until
	o.until = later(previous, joined.end.Add(overloadHold))
	return !now.Before(previous) && now.Before(o.until)
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// ObserveWait records that a request waited from start on, for capacity that all clients share. wait must leave
// out the time that the request takes on an idle relay, and any wait for a share of its own person or community.
// A client could lengthen those at will.
func (g *Gate) ObserveWait(ctx context.Context, start time.Time, wait time.Duration) {
	if wait > g.MaxWait && g.overload.observe(start, start.Add(wait)) {
		g.Log.LogAttrs(ctx, slog.LevelWarn,
			"overloaded, refusing typing and presence; if this lasts, add replicas of what `apiary status` names")
	}
}

// Overloaded reports whether the gateway refuses all Work.
func (g *Gate) Overloaded() bool {
	g.overload.mu.Lock()
	defer g.overload.mu.Unlock()
	return time.Now().Before(g.overload.until)
}

// Sheds reports whether the caller must answer one piece of work with ErrShed, and counts it if so.
func (g *Gate) Sheds(w Work) bool {
	if !g.Overloaded() {
		return false
	}
	g.metrics.shed[w].Add(1)
	return true
}
