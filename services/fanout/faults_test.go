package fanout

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// gatedBus blocks replays until gate is closed.
type gatedBus struct {
	*bus.Bus
	gate    chan struct{}
	mu      sync.Mutex
	arrived chan struct{}
}

// replaying returns a channel that is closed when a replay waits at the gate.
func (b *gatedBus) replaying() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.arrived == nil {
		b.arrived = make(chan struct{})
	}
	return b.arrived
}

func (b *gatedBus) Replay(
	ctx context.Context, stream, subject string, from, to uint64, handle func(context.Context, bus.Msg) error,
	opts ...bus.OrderedOption,
) error {
	b.replaying()
	b.mu.Lock()
	select {
	case <-b.arrived:
	default:
		close(b.arrived)
	}
	b.mu.Unlock()
	select {
	case <-b.gate:
	case <-ctx.Done():
		return ctx.Err()
	}
	return b.Bus.Replay(ctx, stream, subject, from, to, handle, opts...)
}

func TestDelivery_StalledGatewayDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode(func(cfg *Config, _ *Deps) { cfg.QueueSize = 256 << 10 })
	stalled, g := n.attachStalled(), n.attach()
	stalled.send(subscribe(1, "hive", chats), subscribe(2, "hive", reactions))
	// Wait for the subscriptions without reading from the stalled stream.
	require.Eventually(t, func() bool { return n.subscriptions() == 2 }, waitTimeout, time.Millisecond,
		"subscriptions were not registered")
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)

	// Publish enough to fill gRPC's buffers and the queue.
	var events []*event
	for range 100 {
		e := c.event("hive", content(string(make([]byte, 20<<10))))
		c.publish(e)
		g.requireDelivery(e, 1)
		events = append(events, e)
	}

	// When the gateway reads again, it receives a prefix of the events followed by Lost.
	go stalled.collect()
	stalled.requireAttached(1)
	stalled.requireAttached(2)
	got := 0
	for {
		item := stalled.next()
		if lost := item.GetLost(); lost != nil {
			require.Equal(t, fault.Overloaded, lost.GetReason())
			require.Equal(t, []uint64{1}, lost.GetHandles())
			break
		}
		require.Equal(t, events[got].at, position.FromProto(item.GetDelivery().GetPosition()))
		got++
	}
	require.Less(t, got, len(events))
	for rest := events[got:]; len(rest) > 0; {
		stalled.send(subscribe(uint64(100+got), "hive", chats, resume(c.cursorAfter(events[got-1]))))
		stalled.requireAttached(uint64(100 + got))
		for len(rest) > 0 {
			item := stalled.next()
			if item.GetLost() != nil {
				break // the queue overflowed again; resume from here
			}
			require.Equal(t, rest[0].at, position.FromProto(item.GetDelivery().GetPosition()))
			rest = rest[1:]
			got++
		}
	}
	reaction := c.event("hive", ofKind(nostr.KindReaction))
	c.publish(reaction)
	stalled.requireDelivery(reaction, 2)
}

func (n *node) subscriptions() (total int) {
	for _, p := range n.service.partitions {
		total += p.Stats().Subscriptions
	}
	return total
}

func (n *node) openPartitions() (total int) {
	for _, p := range n.service.partitions {
		if p.Stats().Open {
			total++
		}
	}
	return total
}

func TestAttach_ReleasesStateOnDisconnect(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode(func(cfg *Config, _ *Deps) { cfg.IdleGrace = time.Millisecond })
	g := n.attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	g.send(subscribe(2, "", chats))
	g.requireAttached(2)
	require.Positive(t, n.openPartitions())
	g.cancel()
	require.Eventually(t, func() bool {
		return n.subscriptions() == 0 && n.openPartitions() == 0 && len(n.service.links.all()) == 0
	}, waitTimeout, time.Millisecond, "node did not release the stream's state")

	g = n.attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 1)
}

func TestDelivery_SurvivesNATSRestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode()
	g := n.attach()
	g.send(subscribe(1, "hive", nostr.Filter{}))
	g.requireAttached(1)
	before := c.event("hive")
	c.publish(before)
	g.requireDelivery(before, 1)

	c.server.Stop(t)
	g.send(subscribe(2, "wax", nostr.Filter{})) // waits for NATS unless it shares a partition with "hive"
	c.server.Restart(t)
	c.reconnect()
	after := c.event("hive")
	c.publish(after)
	for seen := 0; seen < 2; {
		item := g.next()
		switch {
		case item.GetAttached() != nil:
			require.Equal(t, uint64(2), item.GetAttached().GetHandle())
		default:
			require.Equal(t, after.envelope.GetHeader().GetId(), item.GetDelivery().GetEnvelope().GetHeader().GetId())
		}
		seen++
	}
	// The restart recreated the ephemeral stream, which must not affect the subscription.
	typed := c.event("hive", ofKind(20001))
	c.publish(typed)
	require.Equal(t, typed.at, position.FromProto(g.requireDelivery(typed, 1).GetPosition()))
}

func TestFeed_SurvivesEphemeralRollback(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	var ingest sync.WaitGroup
	t.Cleanup(ingest.Wait)
	ingest.Go(func() { noError(t, c.bus.ServeEpochs(t.Context(), func() {})) })
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", nostr.Filter{}))
	g.requireAttached(1)
	deliver := func() position.Position {
		typing := c.event("hive", ofKind(20001))
		c.publish(typing)
		return position.FromProto(g.requireDelivery(typing, 1).GetPosition())
	}
	deliver()
	before := deliver()
	c.server.RollBackStream(t, position.Ephemeral.Name())
	require.True(t, deliver().IsAfter(before))
}

// reconnect waits for the NATS connection and recreates any lost streams.
func (c *cluster) reconnect() {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		return c.bus.EnsureStreams(c.t.Context(),
			bus.StreamOptions{EventsMaxBytes: 64 << 20, EphemeralMaxBytes: 16 << 20}) == nil
	}, waitTimeout, 10*time.Millisecond, "did not reconnect to NATS")
}

func TestAttach_TimesOutWithoutNATS(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.server.Stop(t)
	g := c.startNode(func(cfg *Config, _ *Deps) { cfg.OpenTimeout = 50 * time.Millisecond }).attach()
	g.send(subscribe(1, "hive", chats))
	g.requireLost(fault.Overloaded, 1)
}

func TestDelivery_ReportsLostStream(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode()
	g := n.attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 1)
	c.server.RestartEmpty(t)
	c.reconnect()
	g.requireLost(fault.Overloaded, 1)
	g.send(subscribe(2, "hive", chats, resume(position.Cursor{position.Events: e.at})))
	g.requireAttached(2)
	g.requireLost(fault.NotFound, 2)
	g.send(subscribe(3, "hive", chats))
	g.requireAttached(3)
	e = c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 3)
}

func TestDrain_ServesUntilUnsubscribed(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode(func(cfg *Config, _ *Deps) { cfg.DrainGrace = time.Hour })
	g, idle := n.attach(), n.attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	drained := make(chan error, 1)
	go func() { drained <- n.service.Drain(t.Context()) }()
	require.Eventually(t, func() bool { return !n.service.links.isServing() }, waitTimeout, time.Millisecond,
		"node did not start draining")
	g.send(subscribe(2, "hive", chats))
	g.requireLost(fault.Overloaded, 2)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 1) // existing subscriptions are still served
	g.send(unsubscribe(1))
	require.NoError(t, g.waitClosed())
	require.NoError(t, idle.waitClosed())
	require.NoError(t, <-drained)
	require.Equal(t, fault.Overloaded, fault.ReasonOf(n.attach().waitClosed()))
}

func TestDrain_StartsOnSignal(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	draining := make(chan struct{})
	g := c.startNode(func(_ *Config, d *Deps) { d.Draining = draining }).attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	close(draining)
	require.NoError(t, g.waitClosed(), "stream must end cleanly")
}
