package live

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

const (
	// sampleInterval is the time between samples of the gateway's rank.
	sampleInterval = time.Second
	// partsPerReplica makes a community take no more than a quarter of a replica's even share of the
	// connections, until it is on all replicas. Hashing would divide larger parts too unevenly.
	partsPerReplica = 4
	// maxMoves limits the planned moves per tick, because deliveries wait for them.
	maxMoves = 8192
	// rankSettleTime outlasts the reconnects after a gateway's failure, to which moves must not add.
	rankSettleTime = 5 * time.Minute
)

// community holds this gateway's registrations in one community. Any replica can serve it, so gateways
// that disagree on its width only divide it less evenly. Live.mu guards it, and is required
// by the methods of Live in this file.
type community struct {
	id            tenant.ID
	registrations map[*Registration]struct{}
	connections   map[uint64]*connection // by Spec.Connection
	joined        uint64                 // the number of connections so far
	ranked        []*link                // the candidates in order of preference; nil until needed
	unbalanced    bool                   // some registrations may not be on their connection's replica
}

// connection is a client that has registrations. They share a replica, because only then does a new
// subscription wait until the one that it replaces has received everything before it.
type connection struct {
	turn          uint64 // community.joined when it joined
	community     *community
	link          *link // nil until needed
	registrations int
	delivered     int // since its replica became saturated
}

func (lv *Live) join(r *Registration) {
	c := lv.communities[r.spec.Community]
	if c == nil {
		c = &community{
			id: r.spec.Community, registrations: make(map[*Registration]struct{}),
			connections: make(map[uint64]*connection),
		}
		lv.communities[c.id] = c
	}
	conn := c.connections[r.spec.Connection]
	if conn == nil {
		conn = &connection{turn: c.joined, community: c}
		c.connections[r.spec.Connection] = conn
		c.joined++
		lv.connections++
	}
	c.registrations[r] = struct{}{}
	conn.registrations++
	r.connection = conn
}

func (lv *Live) leave(r *Registration) {
	conn := r.connection
	c := conn.community
	r.connection = nil
	delete(c.registrations, r)
	conn.registrations--
	if conn.registrations == 0 {
		delete(c.connections, r.spec.Connection)
		lv.connections--
	}
	if len(c.connections) == 0 {
		delete(lv.communities, c.id)
	}
}

// sampleRank applies a new rank to new connections at once, and to the others once it has lasted for rankSettleTime.
func (lv *Live) sampleRank(now time.Time) {
	if now.Sub(lv.lastSample) < sampleInterval-tick/2 { // ticks are not exact
		return
	}
	lv.lastSample = now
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

// preferredLink returns the link of conn, and chooses one if it has none that may get registrations. If that
// is avoid, it returns the next in the community's ranking. It returns nil if there is no such link.
func (lv *Live) preferredLink(conn *connection, avoid *link) *link {
	if len(lv.links) == 0 {
		return nil
	}
	c := conn.community
	if c.ranked == nil {
		c.ranked = slices.Collect(maps.Keys(lv.links))
		slices.SortFunc(c.ranked, func(a, b *link) int { return replicas.Compare(c.id, a.name, b.name) })
	}
	if _, ok := lv.links[conn.link]; !ok {
		width := widthOf(len(c.connections), lv.connections, len(c.ranked))
		conn.link = c.ranked[replicaIndex(conn.turn, width, lv.rank, lv.gateways)]
	}
	switch {
	case conn.link != avoid:
		return conn.link
	case len(c.ranked) == 1:
		return nil
	}
	return c.ranked[(slices.Index(c.ranked, avoid)+1)%len(c.ranked)]
}

// widthOf returns the number of replicas for a community that has some of a gateway's total connections. A
// small community stays on one, because each replica that serves it reads all of its events.
func widthOf(connections, total, available int) int {
	byShare := (partsPerReplica*available*connections + total - 1) / total
	return min(byShare, connections, available)
}

// replicaIndex divides the connections of all gateways evenly among width replicas. Each gateway
// uses as few replicas as possible, because an event costs a message for each pair. For example,
// with two gateways and four replicas, the gateway of rank 0 uses replicas 0 and 1.
func replicaIndex(turn uint64, width, rank, gateways int) int {
	return (rank*width + int(turn%uint64(width))) / gateways
}

// replicasChanged applies a change of the candidates to new connections at once, and to the others
// within delay.
func (lv *Live) replicasChanged(delay time.Duration) {
	for _, c := range lv.communities {
		c.ranked = nil
	}
	if at := time.Now().Add(delay); lv.rebalanceAt.IsZero() || at.Before(lv.rebalanceAt) {
		lv.rebalanceAt = at
	}
	lv.ticker.Hurry()
}

// rebalance places all connections anew if that is due, and moves the registrations that are not on their
// connection's replica.
func (lv *Live) rebalance(ctx context.Context, now time.Time) {
	if !lv.rebalanceAt.IsZero() && !now.Before(lv.rebalanceAt) {
		lv.rebalanceAt = time.Time{}
		for _, c := range lv.communities {
			c.unbalanced = true
			for _, conn := range c.connections {
				conn.link = nil
			}
		}
	}
	moves := 0
	for _, c := range lv.communities {
		if !c.unbalanced {
			continue
		}
		for r := range c.registrations {
			if moves == maxMoves {
				break
			}
			if to := lv.preferredLink(r.connection, nil); r.link != nil && to != nil && to != r.link {
				lv.move(r)
				moves++
			}
		}
		c.unbalanced = moves == maxMoves
	}
	if moves > 0 {
		lv.ticker.Hurry() // more can remain
		lv.metrics.Resumed(ctx, metrics.OutcomeRebalanced, int64(moves))
	}
}
