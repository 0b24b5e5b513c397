package fanout

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/placement"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// This test randomly interleaves publishing, subscribing, moving subscriptions and replacing nodes.
// A subscription that always resumes from its last known position must receive exactly the matching
// events published after its first Attached, in order.
func TestDelivery_ExactlyOnceAcrossFailover(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	tenant := int64(100)
	rapid.Check(t, func(rt *rapid.T) {
		tenant++
		sim := &simulation{rt: rt, cluster: c, community: tenant, bus: &delayedBus{Bus: c.bus}}
		defer sim.stop()
		for i := range sim.links {
			sim.links[i] = sim.newLink()
		}
		steps := rapid.IntRange(1, 30).Draw(rt, "steps")
		for range steps {
			delays := []int64{0, 0, int64(time.Millisecond), int64(5 * time.Millisecond)}
			sim.bus.delay.Store(rapid.SampledFrom(delays).Draw(rt, "replay delay"))
			switch rapid.IntRange(0, 9).Draw(rt, "step") {
			case 0, 1, 2, 3:
				sim.publish()
			case 4, 5:
				sim.subscribe()
			case 6:
				sim.unsubscribe()
			case 7:
				sim.move()
			case 8:
				sim.kill()
			case 9:
				sim.waitDelivered()
			}
		}
		sim.waitDelivered()
		sim.check()
	})
}

var (
	simChannels = []string{"", "hive", "wax", "comb"}
	simKinds    = []nostr.Kind{nostr.KindChat, nostr.KindReaction, 20001}
)

// simulation models one gateway attached to two real nodes and records every published event.
type simulation struct {
	rt        *rapid.T
	cluster   *cluster
	community int64
	bus       *delayedBus
	links     [2]*simLink
	subs      []*simSubscription
	handles   uint64

	publishing sync.WaitGroup
	mu         sync.Mutex
	published  []*event
}

// delayedBus delays the start of each replay so that it overlaps with live traffic.
type delayedBus struct {
	*bus.Bus
	delay atomic.Int64
}

func (b *delayedBus) Replay(
	ctx context.Context, stream, subject string, from, to uint64, handle func(context.Context, bus.Msg) error,
	opts ...bus.OrderedOption,
) error {
	delay := time.NewTimer(time.Duration(b.delay.Load()))
	defer delay.Stop()
	select {
	case <-delay.C:
		return b.Bus.Replay(ctx, stream, subject, from, to, handle, opts...)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// simSubscription is the gateway's state for a subscription.
type simSubscription struct {
	channel       string
	partition     uint32
	filter        nostr.Filter
	unsubscribed  bool            // test goroutine only
	registrations []*registration // two during a move; test goroutine only

	mu      sync.Mutex
	started bool
	from    position.Cursor // of the first Attached
	last    position.Cursor // all events up to here have arrived
	got     [position.NumStreams][]position.Position
	failure string
}

// registration is a subscription's handle on one link.
type registration struct {
	sub      *simSubscription
	link     *simLink
	handle   uint64
	resumed  bool
	after    position.Cursor // the next delivery must come after this
	attached bool
	caughtUp bool // a watermark has listed the handle
}

// simLink is a gateway's stream to a node.
type simLink struct {
	node *node
	g    *gateway
	done chan struct{}

	mu            sync.Mutex
	registrations map[uint64]*registration
	cursors       map[uint32]position.Cursor
}

func (sim *simulation) newLink() *simLink {
	n := sim.cluster.startNode(func(cfg *Config, d *Deps) { cfg.WatermarkInterval, d.Bus = time.Millisecond, sim.bus })
	l := &simLink{
		node: n, g: n.attach(), done: make(chan struct{}),
		registrations: make(map[uint64]*registration), cursors: make(map[uint32]position.Cursor),
	}
	go l.receive()
	return l
}

// receive processes items as a gateway would.
func (l *simLink) receive() {
	defer close(l.done)
	for item := range l.g.items {
		l.mu.Lock()
		switch it := item.GetItem().(type) {
		case *fanoutv1.Item_Attached:
			if s := l.registrations[it.Attached.GetHandle()]; s != nil {
				s.confirm(position.CursorFromProto(it.Attached.GetFrom(), position.Cursor{}))
			}
		case *fanoutv1.Item_Delivery:
			d := it.Delivery
			var to position.Cursor
			stream := position.Stream(d.GetStream() - position.Events.Proto())
			to[stream] = position.FromProto(d.GetPosition())
			for _, h := range d.GetHandles() {
				if s := l.registrations[h]; s != nil {
					s.deliver(stream, to[stream])
				}
			}
			l.advance(d.GetPartition(), to)
		case *fanoutv1.Item_Watermark:
			l.advance(it.Watermark.GetPartition(), position.CursorFromProto(it.Watermark.GetCursor(), position.Cursor{}))
			for _, h := range it.Watermark.GetCaughtUp() {
				if s := l.registrations[h]; s != nil {
					s.mark(it.Watermark.GetPartition())
				}
			}
		case *fanoutv1.Item_Lost:
			for _, h := range it.Lost.GetHandles() {
				if s := l.registrations[h]; s != nil {
					s.fail("lost: " + it.Lost.GetMessage())
				}
			}
		}
		l.mu.Unlock()
	}
}

func (l *simLink) advance(partition uint32, to position.Cursor) {
	c := l.cursors[partition]
	for i := range c {
		if to[i].IsAfter(c[i]) {
			c[i] = to[i]
		}
	}
	l.cursors[partition] = c
}

func (s *registration) fail(failure string) {
	s.sub.mu.Lock()
	defer s.sub.mu.Unlock()
	if s.sub.failure == "" {
		s.sub.failure = failure
	}
}

func (s *registration) confirm(from position.Cursor) {
	s.sub.mu.Lock()
	defer s.sub.mu.Unlock()
	s.attached = true
	s.after = from
	if !s.resumed {
		s.sub.from, s.sub.last, s.sub.started = from, from, true
	}
}

func (s *registration) deliver(stream position.Stream, at position.Position) {
	s.sub.mu.Lock()
	defer s.sub.mu.Unlock()
	if !s.attached || !at.IsAfter(s.after[stream]) {
		s.sub.failure = fmt.Sprintf("handle %d got %v after %v", s.handle, at, s.after[stream])
	}
	s.after[stream] = at
	if at.IsAfter(s.sub.last[stream]) { // otherwise the other node delivered it first
		s.sub.last[stream] = at
		s.sub.got[stream] = append(s.sub.got[stream], at)
	}
}

// mark records a watermark for partition.
func (s *registration) mark(partition uint32) {
	s.sub.mu.Lock()
	defer s.sub.mu.Unlock()
	if s.attached && partition == s.sub.partition {
		s.caughtUp = true
	}
}

// resumeFrom advances the subscription's resume cursor to the link's position, if it has caught up,
// and returns the cursor.
func (s *registration) resumeFrom() position.Cursor {
	s.link.mu.Lock()
	mark := s.link.cursors[s.sub.partition]
	s.link.mu.Unlock()
	s.sub.mu.Lock()
	defer s.sub.mu.Unlock()
	if s.attached && (!s.resumed || s.caughtUp) {
		for i := range mark {
			if mark[i].IsAfter(s.sub.last[i]) {
				s.sub.last[i] = mark[i]
			}
		}
	}
	return s.sub.last
}

// publish publishes several messages in the background.
func (sim *simulation) publish() {
	var messages [][]*event
	for range rapid.IntRange(1, 8).Draw(sim.rt, "messages") {
		channel := rapid.SampledFrom(simChannels).Draw(sim.rt, "channel")
		kind := rapid.SampledFrom(simKinds).Draw(sim.rt, "kind")
		batch := make([]*event, rapid.IntRange(1, 4).Draw(sim.rt, "batch"))
		for i := range batch {
			batch[i] = sim.cluster.event(channel, ofCommunity(sim.community), ofKind(kind))
		}
		messages = append(messages, batch)
	}
	sim.publishing.Go(func() {
		for _, batch := range messages {
			if err := sim.cluster.tryPublish(batch[0].envelope.GetHeader().GetPartition(), batch...); err != nil {
				noError(sim.cluster.t, err)
				return
			}
			sim.mu.Lock()
			sim.published = append(sim.published, batch...)
			sim.mu.Unlock()
		}
	})
}

func (sim *simulation) subscribe() {
	channel := rapid.SampledFrom(simChannels).Draw(sim.rt, "channel")
	s := &simSubscription{
		channel: channel, partition: placement.Partition(sim.community, channel, testPartitions),
		filter: nostr.Filter{
			Kinds: rapid.SliceOfNDistinct(rapid.SampledFrom(simKinds), 0, 2, rapid.ID).Draw(sim.rt, "kinds"),
		},
	}
	sim.subs = append(sim.subs, s)
	sim.register(s, sim.links[rapid.IntRange(0, 1).Draw(sim.rt, "node")])
}

// register subscribes on a link, resuming if the subscription has been attached before.
func (sim *simulation) register(s *simSubscription, l *simLink) {
	sim.handles++
	s.mu.Lock()
	reg := &registration{sub: s, link: l, handle: sim.handles, resumed: s.started}
	last := s.last
	s.mu.Unlock()
	s.registrations = append(s.registrations, reg)
	opts := []subOption{inCommunity(sim.community)}
	if reg.resumed {
		opts = append(opts, resume(last))
	}
	l.mu.Lock()
	l.registrations[reg.handle] = reg
	l.mu.Unlock()
	l.g.send(subscribe(reg.handle, s.channel, s.filter, opts...))
}

// unregister removes a registration and, if notify is set, sends Unsubscribe.
func (sim *simulation) unregister(reg *registration, notify bool) {
	reg.link.mu.Lock()
	delete(reg.link.registrations, reg.handle)
	reg.link.mu.Unlock()
	reg.sub.registrations = slices.DeleteFunc(reg.sub.registrations, func(y *registration) bool { return reg == y })
	if notify {
		reg.link.g.send(unsubscribe(reg.handle))
	}
}

// pick returns a random active subscription, or nil if none is active.
func (sim *simulation) pick() *simSubscription {
	var live []*simSubscription
	for _, s := range sim.subs {
		if !s.unsubscribed {
			live = append(live, s)
		}
	}
	if len(live) == 0 {
		return nil
	}
	return live[rapid.IntRange(0, len(live)-1).Draw(sim.rt, "sub")]
}

func (sim *simulation) unsubscribe() {
	if s := sim.pick(); s != nil {
		s.unsubscribed = true
		for _, reg := range slices.Clone(s.registrations) {
			sim.unregister(reg, true)
		}
	}
}

// move subscribes on the other node, either before or after unsubscribing from the current one.
func (sim *simulation) move() {
	s := sim.pick()
	if s == nil || len(s.registrations) != 1 {
		return
	}
	old := s.registrations[0]
	old.resumeFrom()
	to := sim.links[0]
	if old.link == to {
		to = sim.links[1]
	}
	s.mu.Lock()
	started := s.started
	s.mu.Unlock()
	if !started {
		return // not attached yet: the gateway does not move it
	}
	if rapid.Bool().Draw(sim.rt, "make before break") {
		sim.register(s, to)
		sim.waitFor("Attached from the new node", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.registrations[1].attached || s.failure != ""
		})
		sim.unregister(old, true)
		return
	}
	sim.unregister(old, true)
	sim.register(s, to)
}

// kill replaces a node and resumes its subscriptions on one of the running nodes.
func (sim *simulation) kill() {
	i := rapid.IntRange(0, 1).Draw(sim.rt, "node")
	dead, other := sim.links[i], sim.links[1-i]
	dead.node.kill()
	<-dead.done
	sim.links[i] = sim.newLink()
	if rapid.Bool().Draw(sim.rt, "resume on the new one") {
		other = sim.links[i]
	}
	for _, s := range sim.subs {
		for _, reg := range slices.Clone(s.registrations) {
			if reg.link == dead {
				reg.resumeFrom()
				sim.unregister(reg, false)
				sim.register(s, other)
			}
		}
	}
}

// waitDelivered waits until every active subscription has received its expected events.
func (sim *simulation) waitDelivered() {
	sim.publishing.Wait()
	for _, s := range sim.subs {
		if s.unsubscribed {
			continue
		}
		sim.waitFor("Attached", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.started || s.failure != ""
		})
		sim.waitFor("deliveries", func() bool {
			want := sim.expected(s)
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.failure != "" || (len(s.got[0]) >= len(want[0]) && len(s.got[1]) >= len(want[1]))
		})
	}
}

func (sim *simulation) waitFor(what string, done func() bool) {
	deadline := time.NewTimer(waitTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(200 * time.Microsecond)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-deadline.C:
			sim.check()
			sim.rt.Fatalf("timed out waiting for %s", what)
		}
	}
}

// expected returns the positions of the matching events published after s was first attached.
func (sim *simulation) expected(s *simSubscription) (want [position.NumStreams][]position.Position) {
	s.mu.Lock()
	from := s.from
	s.mu.Unlock()
	sim.mu.Lock()
	defer sim.mu.Unlock()
	for _, e := range sim.published {
		if e.envelope.GetHeader().GetChannel() == s.channel && s.filter.Match(e.Event) && e.at.IsAfter(from[e.stream]) {
			want[e.stream] = append(want[e.stream], e.at)
		}
	}
	for _, list := range want {
		slices.SortFunc(list, position.Position.Compare)
	}
	return want
}

func (sim *simulation) check() {
	for _, s := range sim.subs {
		want := sim.expected(s)
		s.mu.Lock()
		got, started, failure := s.got, s.started, s.failure
		s.mu.Unlock()
		require.Empty(sim.rt, failure)
		for stream := range want {
			if s.unsubscribed { // any prefix is acceptable
				want[stream] = want[stream][:min(len(want[stream]), len(got[stream]))]
			}
			if started {
				require.True(sim.rt, slices.Equal(want[stream], got[stream]), "want %v\ngot %v", want[stream], got[stream])
			}
		}
	}
}

func (sim *simulation) stop() {
	sim.publishing.Wait()
	for _, l := range sim.links {
		if l != nil {
			l.node.kill()
			<-l.done
		}
	}
}
