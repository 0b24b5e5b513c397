package partition

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/index"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// topic holds the state of a topic that has subscriptions.
type topic struct {
	key    topicKey
	index  *index.Index[*subscription]
	access *access.Topic
	// newest holds the highest ACL versions seen on the channel's live envelopes.
	newest access.Versions
}

// subscription is the partition's state for one handle. It can be removed in any of these states:
//
//	[waiting for feed] ──▶ [replay queued] ──▶ [replaying] ──▶ [live]
//	         └───────────────────────────────────────────────────▲
type subscription struct {
	Subscribe
	peer      *peer
	createdAt time.Time
	// from is the starting cursor. Only later events are delivered.
	from position.Cursor
	// topic, entry and grants are set by addToIndex.
	topic  *topic
	entry  *index.Entry[*subscription]
	grants []*access.Grant
	// replay is the subscription's queued or running replay, if any.
	replay  *replay
	removed bool
}

func (s *subscription) key() topicKey { return topicKey{s.Community, s.Channel} }

// peer holds the partition's state for one gateway.
type peer struct {
	link *deliver.Link
	subs map[*deliver.Handle]*subscription
	// cursor is the last watermark sent.
	cursor position.Cursor
	// caughtUp holds the resumed handles that the next watermark must list.
	caughtUp []*deliver.Handle
	// replays holds the non-empty replay queues by key.
	replays map[int64]*replayQueue
	batch   batch
}

func (p *Partition) subscribe(ctx context.Context, c *Subscribe) {
	link := c.Handle.Link()
	gw := p.peers[link]
	if gw == nil {
		gw = &peer{link: link, subs: make(map[*deliver.Handle]*subscription), replays: make(map[int64]*replayQueue)}
		p.peers[link] = gw
	}
	s := &subscription{Subscribe: *c, peer: gw, createdAt: time.Now()}
	gw.subs[c.Handle] = s
	p.subs++
	if p.isOpen() {
		p.attach(ctx, s)
		return
	}
	p.waiting = append(p.waiting, s)
	if p.feed == nil {
		p.openFeed(ctx)
	}
}

// attach acknowledges s with its starting cursor, then indexes it or queues it for replay. The feed
// must be open.
func (p *Partition) attach(ctx context.Context, s *subscription) {
	current := p.matchCursor()
	s.from = current
	if s.ResumeAfter != nil {
		s.from = position.CursorFromProto(s.ResumeAfter, current)
	}
	if s.from[position.Events].Epoch > current[position.Events].Epoch {
		p.drop(ctx, s, fault.Overloaded, "resume epoch is newer than this node's stream epoch", dropGap)
		return
	}
	s.peer.link.Attached(s.Handle, s.from)
	for stream := range current {
		if current[stream].IsAfter(s.from[stream]) {
			p.queueReplay(ctx, s)
			return
		}
	}
	p.addToIndex(s)
	if s.ResumeAfter != nil {
		s.peer.caughtUp = append(s.peer.caughtUp, s.Handle)
	}
}

// addToIndex adds s to its topic's index and acquires its grants.
func (p *Partition) addToIndex(s *subscription) {
	t := p.topics[s.key()]
	if t == nil {
		t = &topic{key: s.key(), index: index.New[*subscription](), access: access.NewTopic(s.Community, s.Channel)}
		p.topics[t.key] = t
	}
	s.topic = t
	s.entry = t.index.Add(s, s.Plan)
	s.grants = make([]*access.Grant, len(s.Keys))
	for i, k := range s.Keys {
		s.grants[i] = t.access.Acquire(k)
	}
	switch {
	case !t.access.HasUnchecked():
	case s.Channel == "":
		p.access.deferred[t] = struct{}{}
	default: // reporting a later revocation requires knowing that the key had access
		p.access.stale[t] = struct{}{}
	}
}

// remove removes s from the partition. In-flight work may still refer to s and must check
// s.removed.
func (p *Partition) remove(s *subscription) {
	if s.removed {
		return
	}
	s.removed = true
	if t := s.topic; t != nil {
		t.index.Remove(s.entry)
		for _, g := range s.grants {
			t.access.Release(g)
		}
		if t.index.Len() == 0 {
			delete(p.topics, t.key)
			delete(p.access.stale, t)
			delete(p.access.deferred, t)
		}
	}
	if s.replay != nil {
		p.leaveReplay(s)
	}
	delete(s.peer.subs, s.Handle)
	if len(s.peer.subs) == 0 {
		delete(p.peers, s.peer.link)
	}
	p.subs--
	if p.subs == 0 {
		p.idleSince = time.Now()
	}
}

// drop removes s and sends Lost to its gateway. label is the reason label for the dropped counter.
func (p *Partition) drop(ctx context.Context, s *subscription, reason fault.Reason, message, label string) {
	if s.removed {
		return
	}
	p.deps.Metrics.drop(ctx, label, 1)
	s.peer.link.Drop(s.Handle, reason, message)
	p.remove(s)
}

// dropAll drops every subscription in the partition.
func (p *Partition) dropAll(ctx context.Context, reason fault.Reason, message, label string) {
	for _, gw := range p.peers {
		for _, s := range gw.subs {
			p.drop(ctx, s, reason, message, label)
		}
	}
}

func (p *Partition) unsubscribe(h *deliver.Handle) {
	if gw := p.peers[h.Link()]; gw != nil {
		if s := gw.subs[h]; s != nil {
			p.remove(s)
		}
	}
}

func (p *Partition) detach(link *deliver.Link) {
	if gw := p.peers[link]; gw != nil {
		for _, s := range gw.subs {
			p.remove(s)
		}
	}
}

// attachWaiting attaches the subscriptions that arrived while the feed was opening.
func (p *Partition) attachWaiting(ctx context.Context) {
	waiting := p.waiting
	p.waiting = nil
	for _, s := range waiting {
		if !s.removed {
			p.attach(ctx, s)
		}
	}
}

// expireWaiting drops subscriptions that have waited for the feed longer than OpenTimeout.
func (p *Partition) expireWaiting(ctx context.Context, now time.Time) {
	kept := p.waiting[:0]
	for _, s := range p.waiting {
		switch {
		case s.removed:
		case now.Sub(s.createdAt) >= p.cfg.OpenTimeout:
			p.drop(ctx, s, fault.Overloaded, "timed out waiting for JetStream", dropOpenTimeout)
		default:
			kept = append(kept, s)
		}
	}
	clear(p.waiting[len(kept):])
	p.waiting = kept
}
