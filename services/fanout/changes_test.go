package fanout

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

func TestAccess_RechecksOnlyTheNamedKeys(t *testing.T) {
	t.Parallel()
	const epoch, channelID = 9, 7
	c := newCluster(t)
	c.search.epoch = epoch
	c.search.channelID = channelID
	g := c.startReplica(func(cfg *Config, _ *Deps) { cfg.PollInterval = waitTimeout }).attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice)), subscribe(2, "hive", chats, asKeys(bob)))
	g.requireAttached(1)
	g.requireAttached(2)
	announce := func(channel int64, version uint64, key nostr.PubKey) {
		c.notify(subject.Log(community), &busv1.LogBatch{AccessChanges: []*busv1.AccessChange{
			{Epoch: epoch, ChannelId: channel, AclVersion: version, Pubkeys: [][]byte{key[:]}},
		}})
	}
	post := func(communityVersion, channelVersion uint64) *event {
		e := c.event("hive", versions(communityVersion, channelVersion))
		e.envelope.Header.Epoch = epoch
		e.envelope.Header.ChannelId = channelID
		c.publish(e)
		return e
	}
	g.requireDelivery(post(0, 0), 1, 2)
	g.requireDelivery(post(0, 0), 1, 2) // the feed has finished its first read of the log
	checks := c.search.checkCount()

	stranger := nostr.PubKey{0xcc}
	announce(0, c.search.allow("", stranger), stranger)
	announce(channelID, c.search.allow("hive", stranger), stranger)
	g.requireDelivery(post(1, 1), 1, 2)
	require.Equal(t, checks, c.search.checkCount())

	// The announcement of the revocation is lost.
	c.search.revoke("hive", bob)
	announce(channelID, c.search.revoke("hive", stranger), stranger)
	e := post(1, 3)
	g.requireLost(fault.Blocked, 2)
	g.requireDelivery(e, 1)
}
