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
	// sampleInterval is the time between samples of topic load.
	sampleInterval = time.Second
	// shrinkSamples is the number of consecutive low samples before a topic shrinks to fewer nodes.
	// The hysteresis avoids needless replays.
	shrinkSamples = 30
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
	attachments   int
	lastDelivered int64 // value of delivered at the last sample
	width         int   // number of nodes, at least 1
	lowSamples    int   // consecutive samples in which twice the load would fit on fewer nodes
}

// nodesNeeded returns the number of nodes for a load. rate is in deliveries per second.
func (s Spread) nodesNeeded(attachments, rate int) int {
	nodes := 1
	if s.Subscriptions > 0 {
		nodes = max(nodes, (attachments+s.Subscriptions-1)/s.Subscriptions)
	}
	if s.Deliveries > 0 {
		nodes = max(nodes, (rate+s.Deliveries-1)/s.Deliveries)
	}
	return nodes
}

// resize applies a sample and reports whether the width changed.
func (t *topic) resize(s Spread, rate, nodes int) bool {
	if needs := min(s.nodesNeeded(t.attachments, rate), nodes); needs > t.width {
		t.width = needs
		t.lowSamples = 0
		return true
	}
	enough := s.nodesNeeded(2*t.attachments, 2*rate)
	if enough >= t.width {
		t.lowSamples = 0
		return false
	}
	t.lowSamples++
	if t.lowSamples < shrinkSamples {
		return false
	}
	t.width = enough
	t.lowSamples = 0
	return true
}

// joinTopic adds a to its topic and sets a.seq.
func (lv *Live) joinTopic(a *Attachment) {
	key := topicKey{a.spec.Community, a.spec.Channel}
	t := lv.state.topics[key]
	if t == nil {
		t = &topic{width: 1}
		lv.state.topics[key] = t
	}
	t.attachments++
	lv.state.lastSeq++
	a.topic = t
	a.seq = lv.state.lastSeq
}

func (lv *Live) leaveTopic(a *Attachment) {
	a.topic.attachments--
	if a.topic.attachments == 0 {
		delete(lv.state.topics, topicKey{a.spec.Community, a.spec.Channel})
	}
}

// sampleTopics samples all topics once per interval and queues the resized ones for rebalancing.
func (lv *Live) sampleTopics(ctx context.Context, now time.Time) {
	elapsed := now.Sub(lv.state.lastSample)
	if elapsed < sampleInterval {
		return
	}
	lv.state.lastSample = now
	for key, t := range lv.state.topics {
		delivered := t.delivered.Load()
		rate := int(float64(delivered-t.lastDelivered) / elapsed.Seconds())
		t.lastDelivered = delivered
		if !t.resize(lv.cfg.Spread, rate, len(lv.state.candidates)) {
			continue
		}
		lv.log.LogAttrs(ctx, slog.LevelInfo, "changed the number of fan-out nodes for a topic", slog.Int("nodes", t.width),
			slog.Int("attachments", t.attachments), slog.Int("deliveries_per_second", rate))
		p := placement.Partition(key.community, key.channel, lv.cfg.Partitions)
		if !slices.Contains(lv.state.rebalanceQueue, p) {
			lv.state.rebalanceQueue = append(lv.state.rebalanceQueue, p)
		}
	}
}

// preferredLink returns the preferred link for a other than avoid, or nil. A topic's attachments
// are divided deterministically among the top width nodes of its partition's ranking.
func (lv *Live) preferredLink(a *Attachment, avoid *link) *link {
	names := lv.state.candidates
	if a.topic.width <= 1 && (avoid == nil || lv.state.links[avoid.name] != avoid) {
		name, ok := placement.Owner(a.partition, names)
		if !ok {
			return nil
		}
		return lv.state.links[name]
	}
	rank := lv.rank(a.partition)
	if len(rank) == 0 {
		return nil
	}
	first := int(a.seq % uint64(min(a.topic.width, len(rank))))
	for i := range rank {
		if l := lv.state.links[rank[(first+i)%len(rank)]]; l != avoid {
			return l
		}
	}
	return nil
}

// rank returns the candidates in a partition's rendezvous hashing order.
func (lv *Live) rank(partition uint32) []string {
	rank, ok := lv.state.ranks[partition]
	if !ok {
		rank = placement.Rank(partition, lv.state.candidates)
		lv.state.ranks[partition] = rank
	}
	return rank
}
