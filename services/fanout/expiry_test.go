package fanout

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// Expiry does not change the ACL version. The first event authorized at or after the expiry time
// must trigger a new check.
func TestExpiry_RevokesAccess(t *testing.T) {
	t.Parallel()
	for _, channel := range []string{"hive", ""} {
		t.Run("channel="+channel, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.search.setExpiry(channel, alice, expiry{at: 1000, allowed: true})
			g := c.startReplica().attach()
			g.send(subscribe(1, channel, chats, asKeys(alice)), subscribe(2, channel, chats, asKeys(bob)))
			g.requireAttached(1)
			g.requireAttached(2)
			first := c.event(channel, authorizedAt(1))
			c.publish(first)
			g.requireDelivery(first, 1, 2)
			checks := c.search.checkCount()
			last, after := c.event(channel, authorizedAt(999)), c.event(channel, authorizedAt(1000))
			c.publish(last)
			g.requireDelivery(last, 1, 2)
			require.Equal(t, checks, c.search.checkCount(), "an unexpired permission must not trigger a check")
			c.publish(after)
			g.requireLost(map[string]fault.Reason{"hive": fault.Blocked, "": fault.Restricted}[channel], 1)
			g.requireDelivery(after, 2)
			again := c.event(channel, authorizedAt(1001))
			c.publish(again)
			g.requireDelivery(again, 2)
			require.Equal(t, checks+1, c.search.checkCount())
		})
	}
}

func TestExpiry_FailsClosedWithoutSearch(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.setExpiry("hive", alice, expiry{at: 1000, allowed: true})
	g := c.startReplica(withShortRetries).attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice)), subscribe(2, "hive", chats, asKeys(bob)))
	g.requireAttached(1)
	g.requireAttached(2)
	first := c.event("hive", authorizedAt(1))
	c.publish(first)
	g.requireDelivery(first, 1, 2)
	c.search.fail(errDown)
	last, after := c.event("hive", authorizedAt(999)), c.event("hive", authorizedAt(1000))
	c.publish(last, after)
	g.requireDelivery(last, 1, 2)
	g.requireLost(fault.Overloaded, 1)
	g.requireDelivery(after, 2)
	g.requireQuiet()
}

// Delivery resumes with the first event after a ban expires.
func TestExpiry_RestoresAccessAfterBan(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.setExpiry("hive", alice, expiry{at: 1000})
	g := c.startReplica().attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice)), subscribe(2, "hive", chats, asKeys(bob)))
	g.requireAttached(1)
	g.requireAttached(2)
	before, after := c.event("hive", authorizedAt(999)), c.event("hive", authorizedAt(1000))
	c.publish(before, after)
	g.requireDelivery(before, 2)
	g.requireDelivery(after, 1, 2)
}

// A permission for a deleted channel applies to one event and must not be reused for the next.
func TestExpiry_DeletedChannel(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.setExpiry("hive", alice, expiry{at: 1000, allowed: true})
	g := c.startReplica().attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice)))
	g.requireAttached(1)
	before, after := c.event("hive", versions(0, 7), authorizedAt(999)),
		c.event("hive", versions(0, 7), authorizedAt(1000))
	c.publish(before)
	g.requireDelivery(before, 1)
	c.publish(after)
	g.requireLost(fault.Blocked, 1)
	g.requireQuiet()
}

// Expiry also applies to channel state delivered to global subscriptions.
func TestExpiry_HidesChannelState(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.setExpiry("hive", alice, expiry{at: 1000, allowed: true})
	g := c.startReplica().attach()
	g.send(subscribe(1, "", everything, asKeys(alice)), subscribe(2, "", everything, asKeys(bob)))
	g.requireAttached(1)
	g.requireAttached(2)
	state := func(at int64) *event {
		return c.event("hive", ofKind(nostr.KindChannelMetadata), tagged("d", "hive"), authorizedAt(at))
	}
	before, after := state(999), state(1000)
	c.publish(before, after)
	g.requireDelivery(before, 1, 2)
	g.requireDelivery(after, 2)
}
