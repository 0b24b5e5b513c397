package fanout

import (
	"testing"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

func inEpoch(id int64) eventOption { return func(e *event) { e.envelope.Header.Epoch = id } }

// rewind starts a new database epoch in which channel has the given version.
func (s *fakeSearch) rewind(epoch int64, channel string, version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epoch, s.versions[channel] = epoch, version
}

func TestAccess_RechecksVersionReusedAfterFailover(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	c.search.rewind(1, "hive", 0)
	subscribeAtVersion8(c, g)
	c.search.rewind(2, "hive", 7)
	c.publish(c.event("hive", versions(0, c.search.revoke("hive", alice)), inEpoch(2)))
	g.requireLost(fault.Blocked, 1)
	g.requireQuiet()
}

func TestAccess_DeliversBacklogFromEarlierEpoch(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	c.search.rewind(2, "hive", 0)
	subscribeAtVersion8(c, g)
	for _, epoch := range []int64{1, 2, 1} {
		e := c.event("hive", versions(0, 8), inEpoch(epoch))
		c.publish(e)
		g.requireDelivery(e, 1)
	}
}
