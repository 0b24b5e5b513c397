package feed

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/index"
)

// Subscribe describes a new subscription.
type Subscribe struct {
	// Handle identifies the subscription, its community and its gateway.
	Handle *deliver.Handle
	// Topics holds the filters of each channel, and under "" those of the global topic.
	Topics map[string]index.Plan
	// Readable holds the channels that the principal could read when it subscribed.
	Readable map[string]bool
	// Keys are the principal's public keys. There must be at least one.
	Keys []nostr.PubKey
	// After is where delivery starts.
	After *commonv1.Position
	// Moved is true if another replica served the subscription before.
	Moved bool
}

// subscription is the feed's state for one handle. It can be removed in either state:
//
//	[catching up] ──reaches the feed's position──▶ [caught up]
type subscription struct {
	handle    *deliver.Handle
	peer      *peer
	keys      []nostr.PubKey
	members   []member
	lastEvent uint64 // the feed.events that it last received, because two topics can match one event
	removed   bool
	caughtUp  bool

	// Used while it is catching up.
	moved        bool
	position     position
	order        uint64 // the lowest is the next to catch up
	waitingSince time.Time
}

// topic holds the subscriptions to one channel, or to the global topic.
type topic struct {
	index   *index.Index[*member]
	access  *access.Topic
	members map[*member]struct{}
	// channelID is the surrogate key in the topic's latest event, or 0.
	channelID int64
	// swept holds the versions at which all members were last checked for revocation. It is nil if
	// some never were.
	swept *access.Versions
}

// member is a subscription's part in one topic.
type member struct {
	sub         *subscription
	topic       *topic
	entry       *index.Entry[*member]
	permissions []*access.Permission // parallel to sub.keys
	// readable is true once the principal is known to have had access. Only then is a denial reported,
	// because it would otherwise reveal that a hidden channel exists.
	readable bool
}

// peer holds the feed's state for one gateway.
type peer struct {
	link      *deliver.Link
	subs      map[*deliver.Handle]*subscription
	watermark position          // the last one sent
	handles   []*deliver.Handle // recipients of the event being dispatched
}

// subscribe adds a subscription. It returns nil if the gateway has withdrawn it in the meantime.
func (f *feed) subscribe(c *Subscribe) *subscription {
	link := c.Handle.Link()
	if !link.Attached(c.Handle) {
		return nil
	}
	if len(f.peers) == 0 {
		// Nothing has followed the log since the subscription's query.
		f.position = positionOf(c.After)
		f.behind = true
	}
	gw := f.peers[link]
	if gw == nil {
		gw = &peer{link: link, subs: make(map[*deliver.Handle]*subscription)}
		f.peers[link] = gw
	}
	s := &subscription{
		handle: c.Handle, peer: gw, keys: c.Keys, members: make([]member, 0, len(c.Topics)),
		moved: c.Moved, position: positionOf(c.After),
	}
	gw.subs[c.Handle] = s
	f.set.subscriptions.Add(1)
	f.unchecked[s] = struct{}{}
	f.catchingUp[s] = struct{}{}
	f.set.catchingUp.Add(1)
	f.requeue(s)
	for channel, plan := range c.Topics {
		t := f.topic(channel)
		s.members = append(s.members, member{
			sub: s, topic: t, permissions: t.access.Acquire(s.keys), readable: channel == "" || c.Readable[channel],
		})
		m := &s.members[len(s.members)-1]
		m.entry = t.index.Add(m, plan)
		t.members[m] = struct{}{}
		t.swept = nil
	}
	return s
}

// topic returns a channel's topic, creating it if necessary.
func (f *feed) topic(channel string) *topic {
	t := f.topics[channel]
	if t == nil {
		t = &topic{
			index: index.New[*member](), access: access.NewTopic(f.community, channel), members: make(map[*member]struct{}),
		}
		f.topics[channel] = t
	}
	return t
}

// identify files t under a channel's surrogate key, or under none if that is 0.
func (f *feed) identify(t *topic, channelID int64) {
	if t.channelID == channelID {
		return
	}
	delete(f.channels, t.channelID)
	t.channelID = channelID
	if channelID != 0 {
		f.channels[channelID] = t
	}
}

func (f *feed) unsubscribe(h *deliver.Handle) {
	if gw := f.peers[h.Link()]; gw != nil && gw.subs[h] != nil {
		f.remove(gw.subs[h])
	}
}

// remove removes s from the feed. The event being dispatched may still refer to it.
func (f *feed) remove(s *subscription) {
	s.removed = true
	for i := range s.members {
		m := &s.members[i]
		t := m.topic
		t.index.Remove(m.entry)
		t.access.Release(m.permissions)
		delete(t.members, m)
		if len(t.members) == 0 {
			delete(f.topics, t.access.Channel)
			f.identify(t, 0)
		}
	}
	if !s.caughtUp {
		f.stopCatchingUp(s)
	}
	delete(f.unchecked, s)
	delete(s.peer.subs, s.handle)
	if len(s.peer.subs) == 0 {
		delete(f.peers, s.peer.link)
	}
	f.set.subscriptions.Add(-1)
}

func (f *feed) stopCatchingUp(s *subscription) {
	delete(f.catchingUp, s)
	f.set.catchingUp.Add(-1)
}

// drop removes s and sends Lost to its gateway. label is the reason label for the dropped counter.
func (f *feed) drop(ctx context.Context, s *subscription, reason fault.Reason, message, label string) {
	if s.removed {
		return
	}
	f.set.Metrics.drop(ctx, label, 1)
	s.peer.link.Drop(s.handle, reason, message)
	f.remove(s)
}

// dropWhere drops the selected subscriptions because the feed cannot continue their positions.
func (f *feed) dropWhere(ctx context.Context, reason fault.Reason, message string, selected func(*subscription) bool) {
	for _, gw := range f.peers {
		for _, s := range gw.subs {
			if selected(s) {
				f.drop(ctx, s, reason, message, dropGap)
			}
		}
	}
}

func (f *feed) dropAll(ctx context.Context, reason fault.Reason, message string) {
	f.dropWhere(ctx, reason, message, func(*subscription) bool { return true })
}
