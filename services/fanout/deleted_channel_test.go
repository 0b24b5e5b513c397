package fanout

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
)

// subscribeAtVersion8 subscribes Alice to "hive" and caches her permission at channel version 8.
func subscribeAtVersion8(c *cluster, g *gateway) {
	for range 8 {
		c.search.allow("hive", alice)
	}
	g.send(subscribe(1, "hive", chats, asKeys(alice)))
	g.requireAttached(1)
	old := c.event("hive", versions(0, 8))
	c.publish(old)
	g.requireDelivery(old, 1)
}

// requireRecreatedChannelHidden publishes to a private channel that reuses the deleted channel's
// ID. Former subscribers must receive nothing, whether the new version is lower or higher.
func requireRecreatedChannelHidden(c *cluster, g *gateway) {
	for _, version := range []uint64{1, 1 << 28} {
		c.publish(c.event("hive", versions(0, version), content("secret")))
	}
	g.requireQuiet()
}

// The deletion is the channel's last event, so no later event would trigger another check.
func TestDeletedChannel_RevokesAfterSearchRecovers(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	subscribeAtVersion8(c, g)
	c.search.fail(errDown)
	checks := c.search.checkCount()
	c.publish(c.event("hive", versions(0, 9), ofKind(nostr.KindDeleteChannel)))
	require.Eventually(t, func() bool { return c.search.checkCount() > checks }, waitTimeout, time.Millisecond)
	c.search.deleteChannel("hive", alice)
	c.search.fail(nil)
	g.requireLost(fault.Blocked, 1)
	requireRecreatedChannelHidden(c, g)
}

func TestDeletedChannel_RevokesMoreThanMaxKeys(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	for range 8 {
		c.search.allow("hive", alice)
	}
	var keys []nostr.PubKey
	for h := uint64(1); h <= access.MaxKeys+100; h++ {
		keys = append(keys, nostr.PubKey{byte(h), byte(h >> 8), 0x77})
		g.send(subscribe(h, "hive", chats, asKeys(keys[h-1])))
		g.requireAttached(h)
	}
	c.publish(c.event("hive", versions(0, 8)))
	require.Len(t, g.next().GetDelivery().GetHandles(), len(keys))
	c.search.deleteChannel("hive", keys...)
	c.publish(c.event("hive", versions(0, 9), ofKind(nostr.KindDeleteChannel)))
	for lost := 0; lost < len(keys); {
		item := g.next()
		require.NotNil(t, item.GetLost(), "unexpected %v", item)
		lost += len(item.GetLost().GetHandles())
	}
	requireRecreatedChannelHidden(c, g)
}

// A feed that lags can match an event after its channel was deleted and the ID was reused.
func TestRecreatedChannel_HidesEventsOfItsPredecessor(t *testing.T) {
	t.Parallel()
	const predecessor, successor = 1 << 28, 2 << 28
	c := newCluster(t)
	c.search.versions["hive"] = successor
	c.search.channelID = 2
	g := c.startReplica().attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice)))
	g.requireAttached(1)
	current := c.event("hive", versions(0, successor))
	current.envelope.Header.ChannelId = 2
	old := c.event("hive", versions(0, predecessor+8))
	old.envelope.Header.ChannelId = 1
	c.publish(old, current)
	g.requireDelivery(current, 1)
}
