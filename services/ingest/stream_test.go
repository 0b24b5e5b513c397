package ingest_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

func TestPublish_LargeEventDelaysOnlyItsClient(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	hold, held := make(chan struct{}), make(chan struct{})
	var armed atomic.Bool
	r := h.start("one", func(o *options) {
		o.cfg.VerifyWorkers = 2
		o.now = func() time.Time { // called at the end of verification, so it can stall the large event
			if armed.CompareAndSwap(true, false) {
				close(held)
				<-hold
			}
			return time.Now()
		}
	})
	community := h.createCommunity(r, "team.example", open)
	c := h.openStream(r)
	c.mustAccept(submitAs(community, event(t, "alice"), "alice"), submitAs(community, event(t, "bob"), "bob"))

	armed.Store(true)
	large := c.send(submitAs(community, event(t, "alice", nostrtest.Content(strings.Repeat("x", 32<<10))), "alice"))
	<-held
	next := event(t, "alice", nostrtest.Content("next"))
	after := c.send(submitAs(community, next, "alice"))
	c.mustAccept(submitAs(community, event(t, "bob", nostrtest.Content("meanwhile")), "bob"),
		submitAs(community, event(t, "bob", nostrtest.Content("and more")), "bob"))
	require.Zero(t, h.count(`SELECT count(*) FROM ingest.events WHERE id = $1`, next.ID[:]),
		"alice's next event must wait")
	close(hold)
	for _, v := range c.verdicts(append(large, after...)...) {
		requireVerdict(t, commonv1.Reason_REASON_UNSPECIFIED, "", v)
	}
}
