package fanout

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

func TestDelivery_StalledGatewayDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startReplica(func(cfg *Config, _ *Deps) { cfg.QueueSize = 256 << 10 })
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
		require.Equal(t, events[got].ID[:], item.GetDelivery().GetEnvelope().GetHeader().GetId())
		got++
	}
	require.Less(t, got, len(events))
	for rest := events[got:]; len(rest) > 0; {
		stalled.send(subscribe(uint64(100+got), "hive", chats, after(&commonv1.Position{Epoch: 1, Seq: int64(got)})))
		stalled.requireAttached(uint64(100 + got))
		for len(rest) > 0 {
			item := stalled.next()
			if item.GetLost() != nil {
				break // the queue overflowed again; resume from here
			}
			require.Equal(t, rest[0].ID[:], item.GetDelivery().GetEnvelope().GetHeader().GetId())
			rest = rest[1:]
			got++
		}
	}
	reaction := c.event("hive", ofKind(nostr.KindReaction))
	c.publish(reaction)
	stalled.requireDelivery(reaction, 2)
}

func (n *replica) subscriptions() int64 { return n.service.feeds.Stats().Subscriptions }

func (n *replica) feeds() int { return n.service.feeds.Stats().Feeds }

func TestAttach_ReleasesStateOnDisconnect(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startReplica()
	g := n.attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	g.send(subscribe(2, "", chats))
	g.requireAttached(2)
	require.Positive(t, n.feeds())
	g.cancel()
	require.Eventually(t, func() bool {
		return n.subscriptions() == 0 && n.feeds() == 0 && len(n.service.links.all()) == 0
	}, waitTimeout, time.Millisecond, "replica did not release the stream's state")

	g = n.attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 1)
}

func TestDrain_ServesUntilUnsubscribed(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startReplica(func(cfg *Config, _ *Deps) { cfg.DrainGrace = time.Hour })
	g, idle := n.attach(), n.attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	idle.send(subscribe(1, "wax", chats)) // proves that the replica has accepted the stream
	idle.requireAttached(1)
	idle.send(unsubscribe(1))
	drained := make(chan error, 1)
	go func() { drained <- n.service.Drain(t.Context()) }()
	require.Eventually(t, func() bool { return !n.service.links.isServing() }, waitTimeout, time.Millisecond,
		"replica did not start draining")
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
	g := c.startReplica(func(_ *Config, d *Deps) { d.Draining = draining }).attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	close(draining)
	require.NoError(t, g.waitClosed(), "stream must end cleanly")
}
