package fanout

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/placement"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// cursorAfter returns a cursor just after e and at the head of the ephemeral stream.
func (c *cluster) cursorAfter(e *event) position.Cursor {
	c.t.Helper()
	state, err := c.bus.StreamState(c.t.Context(), position.Ephemeral.Name())
	require.NoError(c.t, err)
	return position.Cursor{position.Events: e.at, position.Ephemeral: position.After(state.Epoch, state.LastSeq)}
}

func TestResume_OnIdleNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	seen, missed, alsoMissed, other := c.event("hive"), c.event("hive"), c.event("hive"),
		c.event("hive", ofKind(nostr.KindReaction))
	c.publish(seen, missed)
	c.publish(other, alsoMissed)
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(seen))))
	require.Equal(t, seen.at, g.requireAttached(1)[position.Events])
	require.Equal(t, missed.at, position.FromProto(g.requireDelivery(missed, 1).GetPosition()))
	g.requireDelivery(alsoMissed, 1)
	live := c.event("hive")
	c.publish(live)
	g.requireDelivery(live, 1)
	g.requireQuiet()
}

func TestResume_BehindLiveSubscriptions(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode()
	observer, g := n.attach(), n.attach()
	observer.send(subscribe(1, "hive", chats))
	observer.requireAttached(1)
	var events []*event
	for range 10 {
		e := c.event("hive")
		c.publish(e)
		observer.requireDelivery(e, 1)
		events = append(events, e)
	}
	// Resume several handles of one gateway from different positions.
	g.send(
		subscribe(1, "hive", chats, resume(c.cursorAfter(events[2]))),
		subscribe(2, "hive", chats, resume(c.cursorAfter(events[5]))),
		subscribe(3, "hive", reactions, resume(c.cursorAfter(events[0]))),
		subscribe(4, "hive", chats, resume(c.cursorAfter(events[9]))),
		subscribe(5, "hive", chats),
	)
	for range 5 {
		require.NotNil(t, g.next().GetAttached())
	}
	for i := 3; i < 10; i++ {
		if i > 5 {
			g.requireDelivery(events[i], 1, 2)
		} else {
			g.requireDelivery(events[i], 1)
		}
	}
	live := c.event("hive")
	c.publish(live)
	observer.requireDelivery(live, 1)
	// The event may arrive as two deliveries if it was buffered for the replaying handles.
	var handles []uint64
	for len(handles) < 4 {
		d := g.next().GetDelivery()
		require.Equal(t, live.envelope.GetHeader().GetId(), d.GetEnvelope().GetHeader().GetId())
		handles = append(handles, d.GetHandles()...)
	}
	require.ElementsMatch(t, []uint64{1, 2, 4, 5}, handles)
	g.requireQuiet()
	observer.requireQuiet()
}

func TestWatermark_ListsHandleAfterReplay(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode(func(cfg *Config, _ *Deps) { cfg.MaxReplays, cfg.WatermarkInterval = 1, time.Millisecond })
	busy := n.attach()
	busy.send(subscribe(1, "hive", chats))
	busy.requireAttached(1)
	first := c.event("hive")
	c.publish(first)
	for range 200 {
		c.publish(c.event("hive"))
	}
	g := n.attach()
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(first))))
	g.requireAttached(1)
	got := 0
	for {
		item := <-g.items
		if w := item.GetWatermark(); w != nil {
			if len(w.GetCaughtUp()) == 0 {
				continue
			}
			require.Equal(t, 200, got)
			return
		}
		require.NotNil(t, item.GetDelivery())
		got++
	}
}

// oldReplayGate blocks only the replays that start at or before a sequence.
type oldReplayGate struct {
	*gatedBus
	sequence uint64
}

func (b oldReplayGate) Replay(
	ctx context.Context, stream, subject string, from, to uint64, handle func(context.Context, bus.Msg) error,
	opts ...bus.OrderedOption,
) error {
	if from <= b.sequence {
		return b.gatedBus.Replay(ctx, stream, subject, from, to, handle, opts...)
	}
	return b.Bus.Replay(ctx, stream, subject, from, to, handle, opts...)
}

func TestResume_FailoverDoesNotWaitForClientReplay(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	events := []*event{c.event("hive"), c.event("hive"), c.event("hive"), c.event("hive")}
	for _, e := range events {
		c.publish(e)
	}
	gated := oldReplayGate{&gatedBus{Bus: c.bus, gate: make(chan struct{})}, events[1].at.Sequence}
	g := c.startNode(func(cfg *Config, d *Deps) { cfg.MaxReplays, d.Bus = 1, gated }).attach()
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(events[0])), clientReplay))
	g.requireAttached(1)
	<-gated.replaying()

	g.send(subscribe(2, "hive", chats, resume(c.cursorAfter(events[2]))))
	g.requireAttached(2)
	g.requireDelivery(events[3], 2)
	g.requireCaughtUp(2)
	live := c.event("hive")
	c.publish(live)
	g.requireDelivery(live, 2)

	close(gated.gate)
	for _, e := range events[1:] {
		g.requireDelivery(e, 1)
	}
	g.requireDelivery(live, 1)
	g.requireCaughtUp(1)
	g.requireQuiet()
}

func TestResume_ClientDoesNotWaitForOtherCommunity(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	other := int64(community + 1)
	for placement.Partition(other, "hive", testPartitions) != placement.Partition(community, "hive", testPartitions) {
		other++
	}
	events := []*event{c.event("hive"), c.event("hive"), c.event("hive"), c.event("hive", ofCommunity(other))}
	for _, e := range events {
		c.publish(e)
	}
	gated := oldReplayGate{&gatedBus{Bus: c.bus, gate: make(chan struct{})}, events[1].at.Sequence}
	g := c.startNode(func(_ *Config, d *Deps) { d.Bus = gated }).attach()
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(events[0])), clientReplay))
	g.requireAttached(1)
	<-gated.replaying()

	g.send(subscribe(2, "hive", chats, resume(c.cursorAfter(events[2])), clientReplay, inCommunity(other)))
	g.requireAttached(2)
	g.requireDelivery(events[3], 2)
	g.requireCaughtUp(2)

	close(gated.gate)
	g.requireDelivery(events[1], 1)
	g.requireDelivery(events[2], 1)
	g.requireCaughtUp(1)
}

func TestWatermark_ListsHandleWithNothingToReplay(t *testing.T) {
	t.Parallel()
	g := newCluster(t).startNode().attach()
	g.send(subscribe(1, "hive", chats))
	g.send(subscribe(2, "hive", chats, resume(g.requireAttached(1))))
	g.requireAttached(2)
	g.requireCaughtUp(2)
}

func TestResume_AheadOfNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	g.send(subscribe(9, "hive", chats))
	at := g.requireAttached(9)
	// Simulate another node that is two messages ahead of this one.
	ahead := at
	ahead[position.Events].Sequence += 2
	g.send(subscribe(1, "hive", chats, resume(ahead)))
	require.Equal(t, ahead, g.requireAttached(1))
	var events []*event
	for range 3 {
		e := c.event("hive")
		c.publish(e)
		events = append(events, e)
	}
	g.requireDelivery(events[0], 9)
	g.requireDelivery(events[1], 9)
	g.requireDelivery(events[2], 1, 9)
}

func TestResume_MidBatch(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode()
	first, second, third := c.event("hive"), c.event("hive"), c.event("hive")
	c.publish(first, second, third)
	g := n.attach()
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(second))))
	g.requireAttached(1)
	g.requireDelivery(third, 1)
	g.requireQuiet()
}

func TestResume_EphemeralEvents(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	base := c.event("hive")
	c.publish(base)
	at := c.cursorAfter(base)
	missed := c.event("hive", ofKind(20001))
	c.publish(missed)
	n := c.startNode()
	g := n.attach()
	g.send(subscribe(1, "hive", typing, resume(at)))
	g.requireAttached(1)
	g.requireDelivery(missed, 1)

	// A position from an earlier epoch replays the entire current stream.
	at[position.Ephemeral].Epoch--
	at[position.Ephemeral].Sequence = 1 << 40
	g.send(subscribe(2, "hive", typing, resume(at)))
	g.requireAttached(2)
	g.requireDelivery(missed, 2)
	g.requireQuiet()
}

// A NATS restart loses the ephemeral stream but no committed events, so the replay must continue.
func TestResume_SurvivesEphemeralStreamLoss(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	gated := &gatedBus{Bus: c.bus, gate: make(chan struct{})}
	n := c.startNode(func(_ *Config, d *Deps) { d.Bus = gated })
	observer, g := n.attach(), n.attach()
	observer.send(subscribe(9, "hive", nostr.Filter{}))
	observer.requireAttached(9)
	first, missed, typed := c.event("hive"), c.event("hive"), c.event("hive", ofKind(20001))
	c.publish(first)
	at := c.cursorAfter(first)
	observer.requireDelivery(first, 9)
	c.publish(missed)
	observer.requireDelivery(missed, 9)
	c.publish(typed)
	observer.requireDelivery(typed, 9)

	g.send(subscribe(1, "hive", nostr.Filter{}, resume(at)))
	g.requireAttached(1)
	<-gated.replaying()
	c.server.Restart(t)
	c.reconnect()
	close(gated.gate)
	g.requireDelivery(missed, 1)

	live, again := c.event("hive"), c.event("hive", ofKind(20001))
	c.publish(live)
	g.requireDelivery(live, 1)
	c.publish(again)
	g.requireDelivery(again, 1)
	g.requireQuiet()
}

func TestResume_UnavailablePosition(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.server.ShrinkStream(t, position.Events.Name(), 64<<10)
	first := c.event("hive")
	c.publish(first)
	n := c.startNode()
	g := n.attach()
	for range 8 {
		c.publish(c.event("hive", content(string(make([]byte, 4<<10)))))
	}
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(first))))
	g.requireAttached(1)
	g.requireLost(fault.NotFound, 1)

	cursor := c.cursorAfter(first)
	cursor[position.Events].Epoch--
	g.send(subscribe(2, "hive", chats, resume(cursor)))
	g.requireAttached(2)
	g.requireLost(fault.NotFound, 2)
	cursor[position.Events].Epoch += 2
	g.send(subscribe(3, "hive", chats, resume(cursor)))
	g.requireLost(fault.Overloaded, 3)

	g.send(subscribe(4, "hive", chats))
	g.requireAttached(4)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 4)
}

func TestResume_BufferOverflowSendsLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	slow := &gatedBus{Bus: c.bus, gate: make(chan struct{})}
	n := c.startNode(func(cfg *Config, d *Deps) { cfg.ReplayItems = 3; d.Bus = slow })
	observer := n.attach()
	observer.send(subscribe(9, "hive", chats))
	observer.requireAttached(9)
	first, missed := c.event("hive"), c.event("hive")
	c.publish(first)
	c.publish(missed)
	observer.requireDelivery(first, 9)
	observer.requireDelivery(missed, 9)

	g := n.attach()
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(first))),
		subscribe(2, "hive", reactions, resume(c.cursorAfter(first))))
	g.requireAttached(1)
	g.requireAttached(2)
	<-slow.replaying()
	var live []*event
	for range 4 {
		e := c.event("hive")
		c.publish(e)
		observer.requireDelivery(e, 9)
		live = append(live, e)
	}
	g.requireLost(fault.Overloaded, 1)
	close(slow.gate)
	// Resuming again delivers every event.
	g.send(subscribe(3, "hive", chats, resume(c.cursorAfter(first))))
	g.requireAttached(3)
	g.requireDelivery(missed, 3)
	for _, e := range live {
		g.requireDelivery(e, 3)
	}
	reaction := c.event("hive", ofKind(nostr.KindReaction))
	c.publish(reaction)
	g.requireDelivery(reaction, 2)
}
