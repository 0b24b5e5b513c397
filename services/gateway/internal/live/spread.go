package live

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/placement"
)

const (
	// measureEvery is the time between samples of topic load.
	measureEvery = time.Second
	// calmMeasures is the number of consecutive low samples before a topic shrinks to fewer nodes. The
	// hysteresis avoids needless replays.
	calmMeasures = 30
)

// Spread limits the load that one gateway puts on one fan-out node for one topic. A topic above
// either limit is spread over more nodes. Zero means no limit.
type Spread struct {
	// Subscriptions is the maximum number of attachments.
	Subscriptions int
	// Deliveries is the maximum number of deliveries per second.
	Deliveries int
}

type topicKey struct {
	community int64
	channel   string
}

// topic tracks this gateway's load on one topic. Gateways need not agree on its width, because any
// node can serve any partition.
type topic struct {
	// delivered is incremented by the links' receivers.
	delivered atomic.Int64

	// Owned by the loop.
	attachments int
	counted     int64 // value of delivered at the last sample
	width       int   // number of nodes, at least 1
	calm        int   // consecutive samples in which twice the load would fit on fewer nodes
}

// needs returns the number of nodes for a load. rate is in deliveries per second.
func (s Spread) needs(attachments, rate int) int {
	nodes := 1
	if s.Subscriptions > 0 {
		nodes = max(nodes, (attachments+s.Subscriptions-1)/s.Subscriptions)
	}
	if s.Deliveries > 0 {
		nodes = max(nodes, (rate+s.Deliveries-1)/s.Deliveries)
	}
	return nodes
}

// measure applies a sample and reports whether the width changed.
func (t *topic) measure(s Spread, rate, nodes int) bool {
	if needs := min(s.needs(t.attachments, rate), nodes); needs > t.width {
		t.width, t.calm = needs, 0
		return true
	}
	enough := s.needs(2*t.attachments, 2*rate)
	if enough >= t.width {
		t.calm = 0
		return false
	}
	if t.calm++; t.calm < calmMeasures {
		return false
	}
	t.width, t.calm = enough, 0
	return true
}

// join adds a to its topic and sets a.seq.
func (lv *Live) join(a *Attachment) {
	key := topicKey{a.spec.Community, a.spec.Channel}
	t := lv.book.topics[key]
	if t == nil {
		t = &topic{width: 1}
		lv.book.topics[key] = t
	}
	t.attachments++
	lv.book.joined++
	a.topic, a.number = t, lv.book.joined
}

func (lv *Live) part(a *Attachment) {
	if a.topic.attachments--; a.topic.attachments == 0 {
		delete(lv.book.topics, topicKey{a.spec.Community, a.spec.Channel})
	}
}

// measure samples all topics once per interval and queues the resized ones for rebalancing.
func (lv *Live) measure(ctx context.Context, now time.Time) {
	passed := now.Sub(lv.book.measured)
	if passed < measureEvery {
		return
	}
	lv.book.measured = now
	for key, t := range lv.book.topics {
		delivered := t.delivered.Load()
		rate := int(float64(delivered-t.counted) / passed.Seconds())
		t.counted = delivered
		if !t.measure(lv.cfg.Spread, rate, len(lv.book.names)) {
			continue
		}
		lv.log.LogAttrs(ctx, slog.LevelInfo, "changed the number of fan-out nodes for a topic", slog.Int("nodes", t.width),
			slog.Int("attachments", t.attachments), slog.Int("deliveries_per_second", rate))
		p := placement.Partition(key.community, key.channel, lv.cfg.Partitions)
		if !slices.Contains(lv.book.moves, p) {
			lv.book.moves = append(lv.book.moves, p)
		}
	}
}

// best returns the preferred link for a other than avoid, or nil. A topic's attachments are divided
// deterministically among the top width nodes of its partition's ranking.
func (lv *Live) best(a *Attachment, avoid *link) *link {
	names := lv.book.names
	if a.topic.width <= 1 && (avoid == nil || lv.book.links[avoid.name] != avoid) {
		name, ok := placement.Owner(a.partition, names)
		if !ok {
			return nil
		}
		return lv.book.links[name]
	}
	rank := lv.rank(a.partition)
	if len(rank) == 0 {
		return nil
	}
	first := int(a.number % uint64(min(a.topic.width, len(rank))))
	for i := range rank {
		if l := lv.book.links[rank[(first+i)%len(rank)]]; l != avoid {
			return l
		}
	}
	return nil
}

// rank returns the candidates in a partition's rendezvous hashing order.
func (lv *Live) rank(partition uint32) []string {
	rank, ok := lv.book.ranks[partition]
	if !ok {
		rank = placement.Rank(partition, lv.book.names)
		lv.book.ranks[partition] = rank
	}
	return rank
}
