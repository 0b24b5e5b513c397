package live

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

const (
	// sampleInterval is the time between samples of the communities' load.
	sampleInterval = time.Second
	// shrinkSamples is the number of consecutive low samples before a community shrinks to fewer
	// nodes. The hysteresis avoids needless moves.
	shrinkSamples = 30
	// maxMoves limits the planned moves per tick, because deliveries wait for them.
	maxMoves = 8192
)

// Spread limits the load that one gateway puts on one fan-out node for one community. A community
// above either limit is spread over more nodes. Zero means no limit.
type Spread struct {
	// Subscriptions is the maximum number of registrations.
	Subscriptions int
	// Deliveries is the maximum number of deliveries per second.
	Deliveries int
}

// community tracks this gateway's load on one community. Gateways need not agree on its width,
// because any node can serve it. Live.mu guards it, and is required by the methods of Live in this
// file.
type community struct {
	registrations map[*Registration]struct{}
	ranked        []*link // the candidates in order of preference; nil until needed
	unbalanced    bool    // some registrations may not be on their preferred node
	delivered     int     // since the last sample
	width         int     // number of nodes, at least 1
	lowSamples    int     // consecutive samples in which twice the load would fit on fewer nodes
}

// nodesNeeded returns the number of nodes for a load. rate is in deliveries per second.
func (s Spread) nodesNeeded(registrations, rate int) int {
	nodes := 1
	if s.Subscriptions > 0 {
		nodes = max(nodes, (registrations+s.Subscriptions-1)/s.Subscriptions)
	}
	if s.Deliveries > 0 {
		nodes = max(nodes, (rate+s.Deliveries-1)/s.Deliveries)
	}
	return nodes
}

// resize applies a sample and reports whether the width changed.
func (c *community) resize(s Spread, registrations, rate, nodes int) bool {
	if needs := min(s.nodesNeeded(registrations, rate), nodes); needs > c.width {
		c.width = needs
		c.lowSamples = 0
		return true
	}
	enough := s.nodesNeeded(2*registrations, 2*rate)
	if enough >= c.width {
		c.lowSamples = 0
		return false
	}
	c.lowSamples++
	if c.lowSamples < shrinkSamples {
		return false
	}
	c.width = enough
	c.lowSamples = 0
	return true
}

func (lv *Live) join(r *Registration) {
	c := lv.communities[r.spec.Community]
	if c == nil {
		c = &community{registrations: make(map[*Registration]struct{}), width: 1}
		lv.communities[r.spec.Community] = c
	}
	c.registrations[r] = struct{}{}
	r.community = c
}

func (lv *Live) leave(r *Registration) {
	delete(r.community.registrations, r)
	if len(r.community.registrations) == 0 {
		delete(lv.communities, r.spec.Community)
	}
	r.community = nil
}

// sampleLoad resizes the communities once per interval.
func (lv *Live) sampleLoad(ctx context.Context, now time.Time) {
	elapsed := now.Sub(lv.lastSample)
	if elapsed < sampleInterval {
		return
	}
	lv.lastSample = now
	for _, c := range lv.communities {
		rate := int(float64(c.delivered) / elapsed.Seconds())
		c.delivered = 0
		if c.resize(lv.cfg.Spread, len(c.registrations), rate, len(lv.links)) {
			c.unbalanced = true
			lv.log.LogAttrs(ctx, slog.LevelInfo, "changed the number of fan-out nodes for a community",
				slog.Int("nodes", c.width), slog.Int("subscriptions", len(c.registrations)),
				slog.Int("deliveries_per_second", rate))
		}
	}
}

// preferredLink returns the preferred link for r other than avoid, or nil. A community's
// connections are divided among the first nodes of its ranking.
func (lv *Live) preferredLink(r *Registration, avoid *link) *link {
	c := r.community
	if c.ranked == nil {
		c.ranked = lv.candidates()
		slices.SortFunc(c.ranked, func(a, b *link) int { return replicas.Compare(r.spec.Community, a.name, b.name) })
	}
	for i := range c.ranked {
		first := int(r.spec.Connection % uint64(min(c.width, len(c.ranked))))
		if l := c.ranked[(first+i)%len(c.ranked)]; l != avoid {
			return l
		}
	}
	return nil
}

// candidates returns the links whose nodes can reach NATS, or all links if none can.
func (lv *Live) candidates() []*link {
	links := slices.Collect(maps.Keys(lv.links))
	isDown := func(l *link) bool { return l.busDown }
	if connected := slices.DeleteFunc(slices.Clone(links), isDown); len(connected) > 0 {
		return connected
	}
	return links
}

// nodesChanged applies a change of the candidates to new registrations at once, and to the others
// within delay.
func (lv *Live) nodesChanged(delay time.Duration) {
	for _, c := range lv.communities {
		c.ranked = nil
	}
	if at := time.Now().Add(delay); lv.rebalanceAt.IsZero() || at.Before(lv.rebalanceAt) {
		lv.rebalanceAt = at
	}
}

// rebalance moves the registrations that are not on their preferred node.
func (lv *Live) rebalance(ctx context.Context, now time.Time) {
	all := !lv.rebalanceAt.IsZero() && !now.Before(lv.rebalanceAt)
	if all {
		lv.rebalanceAt = time.Time{}
	}
	moves := 0
	for _, c := range lv.communities {
		c.unbalanced = c.unbalanced || all
		if !c.unbalanced {
			continue
		}
		for r := range c.registrations {
			if moves == maxMoves {
				break
			}
			if to := lv.preferredLink(r, nil); r.link != nil && to != nil && to != r.link {
				lv.move(r)
				moves++
			}
		}
		c.unbalanced = moves == maxMoves
	}
	if moves > 0 {
		lv.metrics.Resumed(ctx, metrics.OutcomeRebalanced, int64(moves))
	}
}
