package live_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// expectNumbered requires that c's next frame is numbered event n on subscription sub.
func expectNumbered(t *testing.T, c *gatewaytest.Client, sub string, n int) {
	t.Helper()
	want := gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, n))
	require.Equal(t, want, c.ExpectEvent(sub))
}

func TestLive_ResumesOnAnotherNodeAfterCrash(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	for _, f := range gw.Fanouts {
		f.SetHead(10)
	}
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, s := gw.NextSubscribe()
	require.Nil(t, s.GetResumeAfter())
	dead, other := gw.Fanouts[first], gw.Fanouts[1-first]
	for n := 11; n <= 13; n++ {
		dead.Publish(uint64(n), gatewaytest.NumberedEnvelope(t, n))
		expectNumbered(t, c, "s", n)
	}

	other.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendAttached(s, 16)
		// Start the replay too early and send everything twice.
		for n := 12; n <= 16; n++ {
			l.Deliver(uint64(n), gatewaytest.NumberedEnvelope(t, n), s.GetHandle())
			l.Deliver(uint64(n), gatewaytest.NumberedEnvelope(t, n), s.GetHandle())
		}
		return true
	})
	gw.Stop("fanout-" + strconv.Itoa(first))
	next, resumed := gw.NextSubscribe()
	require.Equal(t, 1-first, next)
	require.Equal(t, uint64(13), resumed.GetResumeAfter().GetEvents().GetSequence())
	require.Equal(t, uint64(gatewaytest.Epoch), resumed.GetResumeAfter().GetEvents().GetEpoch())
	for n := 14; n <= 16; n++ {
		expectNumbered(t, c, "s", n)
	}
	other.Publish(17, gatewaytest.NumberedEnvelope(t, 17))
	expectNumbered(t, c, "s", 17)
}

func TestLive_IdleSubscriptionResumesFromPartitionProgress(t *testing.T) {
	for name, tt := range map[string]struct {
		advance func(*gatewaytest.Link, *fanoutv1.Subscribe)
		want    uint64
	}{
		"no progress": {func(*gatewaytest.Link, *fanoutv1.Subscribe) {}, 10},
		"watermark":   {func(l *gatewaytest.Link, s *fanoutv1.Subscribe) { l.SendWatermark(s, 40) }, 40},
		"delivery to another subscription": {func(l *gatewaytest.Link, _ *fanoutv1.Subscribe) {
			l.Deliver(30, gatewaytest.NumberedEnvelope(t, 30), 999_999)
		}, 30},
	} {
		t.Run(name, func(t *testing.T) {
			gw := gatewaytest.New(t)
			node := gw.Fanouts[0]
			node.SetHead(10)
			c := gw.Login(gatewaytest.OpenHost, "alice")
			c.Send(`["REQ","s",{"limit":0}]`)
			c.ExpectEOSE("s")
			tt.advance(node.Link(t), gatewaytest.Receive(t, node.Subscribed))

			// A round trip on another partition ensures that the gateway has seen the progress.
			c.Send(`["REQ","marker",{"#h":["elsewhere"],"limit":0}]`)
			c.ExpectEOSE("marker")
			gatewaytest.Receive(t, node.Subscribed)
			c.Send(`["CLOSE","marker"]`)
			gatewaytest.Receive(t, node.Unsubscribed)

			node.Link(t).Cancel(fault.New(fault.Overloaded, "injected failure"))
			require.Equal(t, tt.want, gatewaytest.Receive(t, node.Subscribed).GetResumeAfter().GetEvents().GetSequence())
		})
	}
}

func TestLive_InterruptedReplayResumesFromLastDelivery(t *testing.T) {
	gw := gatewaytest.New(t)
	f := gw.Fanouts[0]
	f.SetHead(10)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	gatewaytest.Receive(t, f.Subscribed)
	disconnect := func() *fanoutv1.Subscribe {
		f.Link(t).Cancel(fault.New(fault.Overloaded, "injected failure"))
		return gatewaytest.Receive(t, f.Subscribed)
	}
	f.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendAttached(s, 50)
		l.Deliver(50, gatewaytest.NumberedEnvelope(t, 50), 999_999) // another subscription is far ahead
		l.SendWatermark(s, 50, 999_999)
		l.Deliver(11, gatewaytest.NumberedEnvelope(t, 11), s.GetHandle())
		return true
	})
	require.Equal(t, uint64(10), disconnect().GetResumeAfter().GetEvents().GetSequence())
	expectNumbered(t, c, "s", 11)
	f.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendAttached(s, 50)
		l.Deliver(12, gatewaytest.NumberedEnvelope(t, 12), s.GetHandle())
		l.SendWatermark(s, 60, s.GetHandle())
		l.Deliver(61, gatewaytest.NumberedEnvelope(t, 61), s.GetHandle())
		return true
	})
	require.Equal(t, uint64(11), disconnect().GetResumeAfter().GetEvents().GetSequence())
	expectNumbered(t, c, "s", 12)
	expectNumbered(t, c, "s", 61)
	require.Equal(t, uint64(61), disconnect().GetResumeAfter().GetEvents().GetSequence())
}

func TestLive_MovesOffOverloadedNode(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, s := gw.NextSubscribe()
	gw.Fanouts[first].Publish(5, gatewaytest.NumberedEnvelope(t, 5))
	expectNumbered(t, c, "s", 5)
	gw.Fanouts[first].Link(t).SendLost(fault.Overloaded, s.GetHandle())
	next, resumed := gw.NextSubscribe()
	require.Equal(t, 1-first, next)
	require.Equal(t, uint64(5), resumed.GetResumeAfter().GetEvents().GetSequence())
	gw.Fanouts[next].Publish(6, gatewaytest.NumberedEnvelope(t, 6))
	expectNumbered(t, c, "s", 6)
}

func TestLive_EvacuatesNodeUntilItRegainsBus(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, s := gw.NextSubscribe()
	preferred, fallback := gw.Fanouts[first], gw.Fanouts[1-first]
	preferred.Publish(5, gatewaytest.NumberedEnvelope(t, 5))
	expectNumbered(t, c, "s", 5)
	preferred.OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true }) // never confirm
	c.Send(`["REQ","unanswered",{"limit":0}]`)
	gatewaytest.Receive(t, preferred.Subscribed)

	preferred.Link(t).SetBusDown(true)
	resumed, fresh := gatewaytest.Receive(t, fallback.Subscribed), gatewaytest.Receive(t, fallback.Subscribed)
	if resumed.GetResumeAfter() == nil {
		resumed, fresh = fresh, resumed
	}
	require.Equal(t, uint64(5), resumed.GetResumeAfter().GetEvents().GetSequence())
	require.Nil(t, fresh.GetResumeAfter())
	c.ExpectEOSE("unanswered")
	removed := []uint64{gatewaytest.Receive(t, preferred.Unsubscribed), gatewaytest.Receive(t, preferred.Unsubscribed)}
	require.Contains(t, removed, s.GetHandle())
	preferred.Link(t).Deliver(6, gatewaytest.NumberedEnvelope(t, 6), s.GetHandle()) // stale handle
	c.Send(`["CLOSE","unanswered"]`)
	gatewaytest.Receive(t, fallback.Unsubscribed)
	fallback.Publish(6, gatewaytest.NumberedEnvelope(t, 6))
	expectNumbered(t, c, "s", 6)
	c.Send(`["REQ","new",{"limit":0}]`)
	c.ExpectEOSE("new")
	gatewaytest.Receive(t, fallback.Subscribed)

	preferred.OnSubscribe(nil)
	preferred.Link(t).SetBusDown(false)
	require.Equal(t, uint64(6), gatewaytest.Receive(t, preferred.Subscribed).GetResumeAfter().GetEvents().GetSequence())
	gatewaytest.Receive(t, preferred.Subscribed)
	gatewaytest.Receive(t, fallback.Unsubscribed)
	gatewaytest.Receive(t, fallback.Unsubscribed)
	preferred.Publish(7, gatewaytest.NumberedEnvelope(t, 7))
	require.ElementsMatch(t, []string{"s", "new"},
		[]string{c.Expect(wire.LabelEvent).SubID, c.Expect(wire.LabelEvent).SubID})
}

func TestLive_AvoidsNodeUntilHeartbeatsResume(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, _ := gw.NextSubscribe()
	frozen, other := gw.Fanouts[first], gw.Fanouts[1-first]
	frozen.Publish(5, gatewaytest.NumberedEnvelope(t, 5))
	expectNumbered(t, c, "s", 5)
	before := frozen.Link(t)
	before.SetBusDown(false)
	before.StopHeartbeats()
	require.Equal(t, uint64(5), gatewaytest.Receive(t, other.Subscribed).GetResumeAfter().GetEvents().GetSequence())

	require.Eventually(t, func() bool {
		links := frozen.Links()
		return len(links) == 1 && links[0] != before
	}, gatewaytest.Timeout, time.Millisecond, "the gateway must reconnect")
	c.Send(`["REQ","new",{"limit":0}]`)
	c.ExpectEOSE("new")
	gatewaytest.Receive(t, other.Subscribed)
	require.Empty(t, frozen.Subscribed)
	frozen.Link(t).SetBusDown(false)
	gatewaytest.Receive(t, frozen.Subscribed)
	gatewaytest.Receive(t, frozen.Subscribed)
	gatewaytest.Receive(t, other.Unsubscribed)
	gatewaytest.Receive(t, other.Unsubscribed)
	frozen.Publish(6, gatewaytest.NumberedEnvelope(t, 6))
	require.ElementsMatch(t, []string{"s", "new"},
		[]string{c.Expect(wire.LabelEvent).SubID, c.Expect(wire.LabelEvent).SubID})
}

func TestLive_DoesNotMigrateWhenAllNodesLoseBus(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, _ := gw.NextSubscribe()
	preferred, fallback := gw.Fanouts[first], gw.Fanouts[1-first]
	preferred.Link(t).SetBusDown(true)
	gatewaytest.Receive(t, fallback.Subscribed)
	gatewaytest.Receive(t, preferred.Unsubscribed)

	fallback.Link(t).SetBusDown(true)
	fallback.Publish(5, gatewaytest.NumberedEnvelope(t, 5)) // arrives after the bus status
	expectNumbered(t, c, "s", 5)
	c.Send(`["REQ","new",{"limit":0}]`)
	c.ExpectEOSE("new")
	require.Nil(t, gatewaytest.Receive(t, preferred.Subscribed).GetResumeAfter())
	preferred.Publish(6, gatewaytest.NumberedEnvelope(t, 6))
	expectNumbered(t, c, "new", 6)
	require.Empty(t, fallback.Unsubscribed)
	require.Empty(t, preferred.Subscribed)
}

func TestLive_RetriesOnlyNodeAfterOverload(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	for range 3 {
		s := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		gw.Fanouts[0].Link(t).SendLost(fault.Overloaded, s.GetHandle())
	}
	gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	gw.Fanouts[0].Publish(6, gatewaytest.NumberedEnvelope(t, 6))
	expectNumbered(t, c, "s", 6)
}

func TestLive_ReportsGapAsLagged(t *testing.T) {
	t.Run("resume position expired", func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		s := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		gw.Fanouts[0].Link(t).SendLost(fault.NotFound, s.GetHandle())
		f := c.Expect(wire.LabelClosed)
		require.Equal(t, "s", f.SubID)
		require.Equal(t, gatewaytest.Lagged, f.Message)
		gw.Fanouts[0].Link(t).Deliver(1, gatewaytest.NumberedEnvelope(t, 1), s.GetHandle())
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
	})
	t.Run("no node for too long", func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.ResumeTimeout = 300 * time.Millisecond }))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		gw.Stop("fanout-0")
		require.Equal(t, gatewaytest.Lagged, c.Expect(wire.LabelClosed).Message)
	})
	t.Run("one topic of two", func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"#h":["a","b"],"limit":0}]`)
		c.ExpectEOSE("s")
		a, b := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed), gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		gw.Fanouts[0].Link(t).SendLost(fault.NotFound, a.GetHandle())
		require.Equal(t, gatewaytest.Lagged, c.Expect(wire.LabelClosed).Message)
		require.Equal(t, b.GetHandle(), gatewaytest.Receive(t, gw.Fanouts[0].Unsubscribed))
		c.ExpectNoFrame()
	})
}

func TestLive_ClosesSubscriptionRejectedAsInvalid(t *testing.T) {
	gw := gatewaytest.New(t)
	gw.Fanouts[0].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendLost(fault.Invalid, s.GetHandle())
		return true
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	require.Contains(t, c.Expect(wire.LabelClosed).Message, "invalid: ")
}

func TestLive_SurvivesFanoutRestart(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	gw.Fanouts[0].Publish(3, gatewaytest.NumberedEnvelope(t, 3))
	expectNumbered(t, c, "s", 3)
	gw.Stop("fanout-0")
	gw.StartFanout(0)
	resumed := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	require.Equal(t, uint64(3), resumed.GetResumeAfter().GetEvents().GetSequence())
	gw.Fanouts[0].Publish(4, gatewaytest.NumberedEnvelope(t, 4))
	expectNumbered(t, c, "s", 4)
}

func TestLive_RebalancesToNewNode(t *testing.T) {
	const subs = 40
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	gw.Stop("fanout-1")
	c := gw.Login(gatewaytest.OpenHost, "alice")
	for i := range subs {
		c.Send(`["REQ","s` + strconv.Itoa(i) + `",{"#h":["ch` + strconv.Itoa(i) + `"],"limit":0}]`)
	}
	for range subs {
		c.Expect(wire.LabelEOSE)
	}
	for range subs {
		gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	}
	gw.StartFanout(1)
	moved := gatewaytest.Receive(t, gw.Fanouts[1].Subscribed)
	require.NotNil(t, moved.GetResumeAfter())
	old := gatewaytest.Receive(t, gw.Fanouts[0].Unsubscribed)
	require.NotEqual(t, old, moved.GetHandle())

	e := gatewaytest.Envelope(t, moved.GetChannel(), 5)
	gw.Fanouts[0].Link(t).Deliver(5, e, old) // stale handle
	gw.Fanouts[1].Publish(5, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.Expect(wire.LabelEvent).EventID.String())

	e = gatewaytest.Envelope(t, moved.GetChannel(), 6, nostrtest.Content("later"))
	gw.Fanouts[1].Publish(6, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.Expect(wire.LabelEvent).EventID.String())
}

func TestLive_ReportsRevokedChannelAccess(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"#h":["hive"],"limit":0}]`)
	c.ExpectEOSE("s")
	i, s := gw.NextSubscribe()
	gw.Fanouts[i].Link(t).SendLost(fault.Blocked, s.GetHandle())
	f := c.Expect(wire.LabelClosed)
	require.Equal(t, "s", f.SubID)
	require.Equal(t, "restricted: channel access revoked", f.Message)
}
