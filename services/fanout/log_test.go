package fanout

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
)

func withoutPoll(cfg *Config, _ *Deps) { cfg.PollInterval = time.Hour }

func withShortRetries(cfg *Config, _ *Deps) { cfg.AccessRetryTimeout = 100 * time.Millisecond }

func withShortBusTimeout(cfg *Config, _ *Deps) { cfg.BusTimeout = 100 * time.Millisecond }

// follow starts a replica on which handle 1 has caught up with the chats in "hive".
func (c *cluster) follow(opts ...replicaOption) *gateway {
	g := c.startReplica(opts...).attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	g.requireCaughtUp(1)
	return g
}

func (c *cluster) events(channel string, n int) []*event {
	events := make([]*event, n)
	for i := range events {
		events[i] = c.event(channel)
	}
	return events
}

func TestFeed_ReadsNothingWhileNATSHasNoGaps(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow(withoutPoll)
	reads := c.search.readPositions()
	g.send(subscribe(2, "hive", chats))
	g.requireAttached(2)
	for _, e := range c.events("hive", 3) {
		c.publish(e)
		g.requireDelivery(e, 1, 2)
	}
	require.Equal(t, reads, c.search.readPositions())
}

func TestFeed_RepairsGapAndIgnoresLateBatch(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow(withoutPoll)
	events := c.events("hive", 3*pageEntries)
	late := c.search.commit(events[:20]...)
	c.publish(events[20:]...)
	for _, e := range events {
		g.requireDelivery(e, 1)
	}
	c.notify(subject.Log(community), late)
	marker := c.event("hive")
	c.publish(marker)
	g.requireDelivery(marker, 1)
}

func TestFeed_ReadsBatchThatDidNotFitInMessage(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow(withoutPoll)
	e := c.event("hive")
	batch := c.search.commit(e)
	batch.After = nil
	batch.Envelopes = nil
	c.notify(subject.Log(community), batch)
	g.requireDelivery(e, 1)
}

func TestFeed_DeliversWithoutNATS(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.server.Stop(t)
	g := c.follow(withShortBusTimeout)
	e := c.event("hive")
	c.search.commit(e)
	g.requireDelivery(e, 1)
}

// A commit whose wait for the standby was canceled is delivered, lost, and then retried.
func TestFeed_DropsSubscriptionsThatSawLostEvents(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow()
	kept := c.search.head(community)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 1)
	c.search.failOver(1)
	c.publish(e)
	g.requireLost(fault.NotFound, 1)

	g.send(subscribe(2, "hive", chats, after(kept)))
	g.requireAttached(2)
	d := g.requireDelivery(e, 2)
	require.Equal(t, int64(2), d.GetEpoch())
	require.Equal(t, kept.GetSeq()+1, d.GetEnvelope().GetHeader().GetSeq())
}

func TestFeed_DropsSubscriptionsWhenGapCannotBeRepaired(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow(withShortRetries)
	c.search.failLog(errDown)
	c.search.commit(c.event("hive"))
	c.publish(c.event("hive"))
	g.requireLost(fault.Overloaded, 1)
}

func TestFeed_DropsSubscriptionsWithoutNATSAndSearch(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow(withShortRetries, withShortBusTimeout)
	c.search.failLog(errDown)
	c.server.Stop(t)
	g.requireLost(fault.Overloaded, 1)
	c.search.failLog(nil)
	for handle := uint64(2); ; handle++ { // the replica recovers at its next poll
		g.send(subscribe(handle, "hive", chats))
		if g.next().GetAttached() != nil {
			return
		}
	}
}

func TestSubscribe_CatchesUpWithoutDeletedEvents(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow(withoutPoll)
	start := c.search.head(community)
	events := c.events("hive", 3*pageEntries)
	c.publish(events...)
	for _, e := range events {
		g.requireDelivery(e, 1)
	}
	c.search.delete(events[0])
	g.send(subscribe(2, "hive", chats, after(start)))
	g.requireAttached(2)
	for _, e := range events[1:] {
		g.requireDelivery(e, 2)
	}
	g.requireCaughtUp(2)
}

func TestSubscribe_SkipsEventsUpToItsPosition(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow(withoutPoll)
	known := c.event("hive")
	delayed := c.search.commit(known)
	g.send(subscribe(2, "hive", chats, moved)) // a new one would wait for the feed
	g.requireAttached(2)
	c.notify(subject.Log(community), delayed)
	g.requireDelivery(known, 1)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 1, 2)
}

func TestSubscribe_RejectsPositionLostInFailover(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.commit(c.events("hive", 3)...)
	lost := c.search.head(community)
	c.search.failOver(2)
	g := c.follow()
	g.send(subscribe(2, "hive", chats, after(lost)))
	g.requireAttached(2)
	g.requireLost(fault.NotFound, 2)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 1)
}

func TestSubscribe_UnknownEpochAffectsNoOtherSubscription(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow()
	g.send(subscribe(2, "hive", chats, after(&commonv1.Position{Epoch: 99})))
	g.requireAttached(2)
	g.requireLost(fault.NotFound, 2)
	e := c.event("hive")
	c.publish(e)
	g.requireDelivery(e, 1)
}

func TestSubscribe_MovedSubscriptionDoesNotQueueBehindNewOnes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.commit(c.events("wax", 100*pageEntries)...)
	g := c.follow(withoutPoll)
	// The feed waits for a check while the commands arrive, so it sees them together.
	unblock := c.search.block()
	c.publish(c.event("hive", versions(0, c.search.allow("hive", bob))))
	require.Eventually(t, func() bool { return c.search.blockedCount() > 0 }, waitTimeout, time.Millisecond)
	before := len(c.search.readPositions())
	var commands []*fanoutv1.Command
	for i := range int64(10) {
		position := &commonv1.Position{Epoch: 1, Seq: i * 2 * pageEntries}
		commands = append(commands, subscribe(uint64(10+i), "hive", reactions, after(position)))
	}
	const movedAt = 99 * pageEntries
	last := subscribe(2, "comb", chats, after(&commonv1.Position{Epoch: 1, Seq: movedAt}), moved)
	g.send(append(commands, last, subscribe(3, "", chats, inCommunity(2), moved))...)
	g.requireAttached(3)
	unblock()
	require.Eventually(t, func() bool {
		return slices.Contains(c.search.readPositions(), movedAt)
	}, waitTimeout, time.Millisecond)
	require.Less(t, slices.Index(c.search.readPositions()[before:], movedAt), 3)
}

// A subscription moves between replicas while NATS loses and reorders batches and the database
// restarts.
func TestDelivery_ExactlyOnceUnderRandomFaults(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	gateways := []*gateway{c.startReplica().attach(), c.startReplica().attach()}
	for _, g := range gateways {
		g.send(subscribe(1, "wax", chats)) // keeps the feed running
		g.requireAttached(1)
	}
	position := c.search.head(community)
	var unread []*event
	for handle := uint64(2); handle < 40; handle++ {
		g := gateways[rand.N(len(gateways))]
		g.send(subscribe(handle, "hive", chats, after(position)))
		for range 1 + rand.N(4) {
			if rand.N(10) == 0 {
				c.search.failOver(0)
			}
			events := c.events("hive", 2+rand.N(4))
			unread = append(unread, events...)
			batches := []*busv1.LogBatch{c.search.commit(events[0]), c.search.commit(events[1:]...)}
			for _, n := range rand.Perm(2)[:rand.N(3)] {
				c.notify(subject.Log(community), batches[n])
			}
		}
		for want := 1 + rand.N(len(unread)); want > 0; {
			d := g.next().GetDelivery()
			if !slices.Contains(d.GetHandles(), handle) {
				continue
			}
			require.Equal(t, unread[0].ID[:], d.GetEnvelope().GetHeader().GetId())
			position = &commonv1.Position{Epoch: d.GetEpoch(), Seq: d.GetEnvelope().GetHeader().GetSeq()}
			unread = unread[1:]
			want--
		}
		g.send(unsubscribe(handle))
	}
}
