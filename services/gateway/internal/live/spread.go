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
	// replicas. The hysteresis avoids needless moves.
	shrinkSamples = 30
	// maxMoves limits the planned moves per tick, because deliveries wait for them.
	maxMoves = 8192
	// rankSettleTime outlasts the reconnects after a gateway's failure, to which moves must not add.
	rankSettleTime = 5 * time.Minute
)

// Spread is the load of one community on one gateway for which the community gets one fanout replica. A
// community above either limit is spread over more replicas. Zero means no limit.
type Spread struct {
	// Subscriptions is the maximum number of registrations.
	Subscriptions int
	// Deliveries is the maximum number of deliveries per second.
	Deliveries int
}

// community tracks this gateway's load on one community. Any replica can serve it, so gateways
// that disagree on its width only divide it less evenly. Live.mu guards it, and is required
// by the methods of Live in this file.
type community struct {
	registrations map[*Registration]struct{}
	ranked        []*link // the candidates in order of preference; nil until needed
	unbalanced    bool    // some registrations may not be on their preferred replica
	delivered     int     // since the last sample
	hot           bool    // the deliveries alone have needed several replicas since it last shrank
	width         int     // number of replicas, at least 1
	lowSamples    int     // consecutive samples in which twice the load would fit on fewer replicas
}

// replicasNeeded returns the number of replicas for a load. rate is in deliveries per second.
func (s Spread) replicasNeeded(registrations, rate int) int {
	count := 1
	if s.Subscriptions > 0 {
		count = max(count, (registrations+s.Subscriptions-1)/s.Subscriptions)
	}
	if s.Deliveries > 0 {
		count = max(count, (rate+s.Deliveries-1)/s.Deliveries)
	}
	return count
}

// resize applies a sample and reports whether the placement changed.
func (c *community) resize(s Spread, registrations, rate, count int) bool {
	hot := min(s.replicasNeeded(0, rate), count) > 1
	if needs := min(s.replicasNeeded(registrations, rate), count); needs > c.width || hot && !c.hot {
		c.width = max(c.width, needs)
		c.hot = c.hot || hot
		c.lowSamples = 0
		return true
	}
	enough := s.replicasNeeded(2*registrations, 2*rate)
	if enough >= c.width {
		c.lowSamples = 0
		return false
	}
	c.lowSamples++
	if c.lowSamples < shrinkSamples {
		return false
	}
	c.width = enough
	c.hot = s.replicasNeeded(0, 2*rate) > 1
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
	lv.sampleRank(now)
	for _, c := range lv.communities {
		rate := int(float64(c.delivered) / elapsed.Seconds())
		c.delivered = 0
		if c.resize(lv.cfg.Spread, len(c.registrations), rate, len(lv.links)) {
			c.unbalanced = true
			lv.log.LogAttrs(ctx, slog.LevelInfo, "changed the number of fanout replicas for a community",
				slog.Int("replicas", c.width), slog.Int("subscriptions", len(c.registrations)),
				slog.Int("deliveries_per_second", rate))
		}
	}
}

// sampleRank applies a new rank to new registrations at once, and to the others once it has lasted for rankSettleTime.
func (lv *Live) sampleRank(now time.Time) {
	rank, gateways := lv.cfg.Gateways.Rank()
	switch {
	case rank != lv.rank || gateways != lv.gateways:
		lv.rank = rank
		lv.gateways = gateways
		lv.rankSettlesAt = now.Add(rankSettleTime)
	case !lv.rankSettlesAt.IsZero() && !now.Before(lv.rankSettlesAt):
		lv.rankSettlesAt = time.Time{}
		lv.replicasChanged(0)
	}
}

// preferredLink returns the preferred link for r other than avoid, or nil. A community's
// connections are divided among the first replicas of its ranking.
func (lv *Live) preferredLink(r *Registration, avoid *link) *link {
	c := r.community
	if c.ranked == nil {
		c.ranked = slices.Collect(maps.Keys(lv.links))
		slices.SortFunc(c.ranked, func(a, b *link) int { return replicas.Compare(r.spec.Community, a.name, b.name) })
	}
	width := min(c.width, len(c.ranked))
	first := replicaIndex(r.spec.Connection, width, lv.rank, lv.gateways)
	if c.hot { // this gateway may have most of the load, so it uses all the replicas
		first = replicaIndex(r.spec.Connection, width, 0, 1)
	}
	for i := range c.ranked {
		if l := c.ranked[(first+i)%len(c.ranked)]; l != avoid {
			return l
		}
	}
	return nil
}

// replicaIndex divides the connections of all gateways evenly among width replicas. Each gateway
// uses as few replicas as possible, because an event costs a message for each pair. For example,
// with two gateways and four replicas, the gateway of rank 0 uses replicas 0 and 1.
func replicaIndex(connection uint64, width, rank, gateways int) int {
	if width == 0 {
		return 0
	}
	return (rank*width + int(connection%uint64(width))) / gateways
}

// replicasChanged applies a change of the candidates to new registrations at once, and to the others
// within delay.
func (lv *Live) replicasChanged(delay time.Duration) {
	for _, c := range lv.communities {
		c.ranked = nil
	}
	if at := time.Now().Add(delay); lv.rebalanceAt.IsZero() || at.Before(lv.rebalanceAt) {
		lv.rebalanceAt = at
	}
}

// rebalance moves the registrations that are not on their preferred replica.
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
