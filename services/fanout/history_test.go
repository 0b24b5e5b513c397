package fanout

import (
	"testing"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

func inHistory(id int64) eventOption { return func(e *event) { e.envelope.Header.HistoryId = id } }

// rewind starts a new database history in which channel has the given version.
func (s *fakeSearch) rewind(history int64, channel string, version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history, s.versions[channel] = history, version
}

func TestAccess_RechecksVersionReusedAfterFailover(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	c.search.rewind(1, "hive", 0)
	subscribeAtVersion8(c, g)
	c.search.rewind(2, "hive", 7)
	c.publish(c.event("hive", versions(0, c.search.revoke("hive", alice)), inHistory(2)))
	g.requireLost(fault.Blocked, 1)
	g.requireQuiet()
}

func TestAccess_DeliversBacklogFromEarlierHistory(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	c.search.rewind(2, "hive", 0)
	subscribeAtVersion8(c, g)
	for _, history := range []int64{1, 2, 1} {
		e := c.event("hive", versions(0, 8), inHistory(history))
		c.publish(e)
		g.requireDelivery(e, 1)
	}
}
