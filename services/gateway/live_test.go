package gateway_test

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

// The node that serves a subscription dies; another one takes over from the last position, repeats
// what it may repeat, and the client sees every event once.
func TestALostNodeIsResumedElsewhere(t *testing.T) {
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
		require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, n)), c.ExpectEvent("s"))
	}

	other.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendAttached(s, 16)
		// The replay may begin earlier than asked, and repeats are no news.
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
		require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, n)), c.ExpectEvent("s"))
	}
	other.Publish(17, gatewaytest.NumberedEnvelope(t, 17))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 17)), c.ExpectEvent("s"))
}

// What a node has said about a partition counts for handles that were quiet.
func TestResumePositions(t *testing.T) {
	resumeAfter := func(t *testing.T,
		before func(gw *gatewaytest.Harness, l *gatewaytest.Link, s *fanoutv1.Subscribe, c *gatewaytest.Client)) uint64 {
		t.Helper()
		gw := gatewaytest.New(t)
		gw.Fanouts[0].SetHead(10)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		s := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		l := gw.Fanouts[0].Link(t)
		before(gw, l, s, c)
		// A delivery shows that the gateway has got so far; it is on another partition's books.
		l.Cancel(fault.New(fault.Overloaded, "broken by the test"))
		return gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetResumeAfter().GetEvents().GetSequence()
	}
	// marker makes sure that what was sent before has been received.
	marker := func(gw *gatewaytest.Harness, c *gatewaytest.Client) {
		c.Send(`["REQ","marker",{"#h":["elsewhere"],"limit":0}]`)
		c.ExpectEOSE("marker")
		gatewaytest.Receive(gw.TB, gw.Fanouts[0].Subscribed)
		c.Send(`["CLOSE","marker"]`)
		gatewaytest.Receive(gw.TB, gw.Fanouts[0].Unsubscribed)
	}
	t.Run("start", func(t *testing.T) {
		require.Equal(t, uint64(10), resumeAfter(t,
			func(*gatewaytest.Harness, *gatewaytest.Link, *fanoutv1.Subscribe, *gatewaytest.Client) {}))
	})
	t.Run("watermark", func(t *testing.T) {
		require.Equal(t, uint64(40), resumeAfter(t,
			func(gw *gatewaytest.Harness, l *gatewaytest.Link, s *fanoutv1.Subscribe, c *gatewaytest.Client) {
				l.SendWatermark(s, 40)
				marker(gw, c)
			}))
	})
	t.Run("delivery to somebody else", func(t *testing.T) {
		require.Equal(t, uint64(30), resumeAfter(t,
			func(gw *gatewaytest.Harness, l *gatewaytest.Link, _ *fanoutv1.Subscribe, c *gatewaytest.Client) {
				l.Deliver(30, gatewaytest.NumberedEnvelope(t, 30), 999_999)
				marker(gw, c)
			}))
	})
}

// A handle that is being replayed is behind its node: until a watermark says that the replay is
// over, only its own deliveries count.
func TestAReplayThatIsCutShortIsResumed(t *testing.T) {
	gw := gatewaytest.New(t)
	f := gw.Fanouts[0]
	f.SetHead(10)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	gatewaytest.Receive(t, f.Subscribed)
	cut := func() *fanoutv1.Subscribe {
		f.Link(t).Cancel(fault.New(fault.Overloaded, "broken by the test"))
		return gatewaytest.Receive(t, f.Subscribed)
	}
	f.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendAttached(s, 50)
		l.Deliver(50, gatewaytest.NumberedEnvelope(t, 50), 999_999) // to somebody else: the node itself is far ahead
		l.Deliver(11, gatewaytest.NumberedEnvelope(t, 11), s.GetHandle())
		return true
	})
	require.Equal(t, uint64(10), cut().GetResumeAfter().GetEvents().GetSequence())
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 11)), c.ExpectEvent("s"))
	f.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendAttached(s, 50)
		l.Deliver(12, gatewaytest.NumberedEnvelope(t, 12), s.GetHandle())
		l.SendWatermark(s, 60)
		l.Deliver(61, gatewaytest.NumberedEnvelope(t, 61), s.GetHandle())
		return true
	})
	require.Equal(t, uint64(11), cut().GetResumeAfter().GetEvents().GetSequence())
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 12)), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 61)), c.ExpectEvent("s"))
	require.Equal(t, uint64(61), cut().GetResumeAfter().GetEvents().GetSequence())
}

func TestAnOverloadedNodeIsLeft(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, s := gw.NextSubscribe()
	gw.Fanouts[first].Publish(5, gatewaytest.NumberedEnvelope(t, 5))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 5)), c.ExpectEvent("s"))
	gw.Fanouts[first].Link(t).SendLost(fault.Overloaded, s.GetHandle())
	next, resumed := gw.NextSubscribe()
	require.Equal(t, 1-first, next)
	require.Equal(t, uint64(5), resumed.GetResumeAfter().GetEvents().GetSequence())
	gw.Fanouts[next].Publish(6, gatewaytest.NumberedEnvelope(t, 6))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 6)), c.ExpectEvent("s"))
}

// A node that does not reach the bus is left, make before break, also by those that it has not
// answered; it gets nothing new, and what it had once it reaches the bus again.
func TestANodeWithoutTheBusIsLeft(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, s := gw.NextSubscribe()
	far, near := gw.Fanouts[first], gw.Fanouts[1-first]
	far.Publish(5, gatewaytest.NumberedEnvelope(t, 5))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 5)), c.ExpectEvent("s"))
	far.OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true }) // it answers nobody any more
	c.Send(`["REQ","unanswered",{"limit":0}]`)
	gatewaytest.Receive(t, far.Subscribed)

	far.Link(t).SetBusDown(true)
	resumed, asked := gatewaytest.Receive(t, near.Subscribed), gatewaytest.Receive(t, near.Subscribed)
	if resumed.GetResumeAfter() == nil {
		resumed, asked = asked, resumed
	}
	require.Equal(t, uint64(5), resumed.GetResumeAfter().GetEvents().GetSequence())
	require.Nil(t, asked.GetResumeAfter())
	c.ExpectEOSE("unanswered")
	left := []uint64{gatewaytest.Receive(t, far.Unsubscribed), gatewaytest.Receive(t, far.Unsubscribed)}
	require.Contains(t, left, s.GetHandle())
	far.Link(t).Deliver(6, gatewaytest.NumberedEnvelope(t, 6), s.GetHandle()) // nobody's any more
	c.Send(`["CLOSE","unanswered"]`)
	gatewaytest.Receive(t, near.Unsubscribed)
	near.Publish(6, gatewaytest.NumberedEnvelope(t, 6))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 6)), c.ExpectEvent("s"))
	c.Send(`["REQ","new",{"limit":0}]`)
	c.ExpectEOSE("new")
	gatewaytest.Receive(t, near.Subscribed)

	far.OnSubscribe(nil)
	far.Link(t).SetBusDown(false)
	require.Equal(t, uint64(6), gatewaytest.Receive(t, far.Subscribed).GetResumeAfter().GetEvents().GetSequence())
	gatewaytest.Receive(t, far.Subscribed)
	gatewaytest.Receive(t, near.Unsubscribed)
	gatewaytest.Receive(t, near.Unsubscribed)
	far.Publish(7, gatewaytest.NumberedEnvelope(t, 7))
	require.ElementsMatch(t, []string{"s", "new"},
		[]string{c.Expect(wire.LabelEvent).SubID, c.Expect(wire.LabelEvent).SubID})
}

// A node that has said that it lives and then says nothing is left, however well its connection
// looks, and serves nobody before it has said something again.
func TestASilentNodeIsLeft(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, _ := gw.NextSubscribe()
	frozen, other := gw.Fanouts[first], gw.Fanouts[1-first]
	frozen.Publish(5, gatewaytest.NumberedEnvelope(t, 5))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 5)), c.ExpectEvent("s"))
	before := frozen.Link(t)
	before.SetBusDown(false)
	before.StopHeartbeats()
	require.Equal(t, uint64(5), gatewaytest.Receive(t, other.Subscribed).GetResumeAfter().GetEvents().GetSequence())

	require.Eventually(t, func() bool {
		links := frozen.Links()
		return len(links) == 1 && links[0] != before
	}, gatewaytest.Timeout, time.Millisecond, "the gateway tries again")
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

// When the last node that reaches the bus loses it as well everybody stays, and new subscriptions
// go where they would.
func TestNobodyMovesWhenTheBusIsAway(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, _ := gw.NextSubscribe()
	far, near := gw.Fanouts[first], gw.Fanouts[1-first]
	far.Link(t).SetBusDown(true)
	gatewaytest.Receive(t, near.Subscribed)
	gatewaytest.Receive(t, far.Unsubscribed)

	near.Link(t).SetBusDown(true)
	near.Publish(5, gatewaytest.NumberedEnvelope(t, 5)) // comes behind that, so the gateway knows
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 5)), c.ExpectEvent("s"))
	c.Send(`["REQ","new",{"limit":0}]`)
	c.ExpectEOSE("new")
	require.Nil(t, gatewaytest.Receive(t, far.Subscribed).GetResumeAfter())
	far.Publish(6, gatewaytest.NumberedEnvelope(t, 6))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 6)), c.ExpectEvent("new"))
	require.Empty(t, near.Unsubscribed)
	require.Empty(t, far.Subscribed)
}

func TestAnOverloadedOnlyNodeIsAskedAgain(t *testing.T) {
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
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 6)), c.ExpectEvent("s"))
}

func TestAGapIsSaid(t *testing.T) {
	t.Run("positions that are gone", func(t *testing.T) {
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

func TestANodeThatRefusesIsBelieved(t *testing.T) {
	gw := gatewaytest.New(t)
	gw.Fanouts[0].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendLost(fault.Invalid, s.GetHandle())
		return true
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	require.Contains(t, c.Expect(wire.LabelClosed).Message, "invalid: ")
}

func TestAnOutageOfFanoutIsWaitedOut(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	gw.Fanouts[0].Publish(3, gatewaytest.NumberedEnvelope(t, 3))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 3)), c.ExpectEvent("s"))
	gw.Stop("fanout-0")
	gw.StartFanout(0)
	require.Equal(t, uint64(3), gatewaytest.Receive(t,
		gw.Fanouts[0].Subscribed).GetResumeAfter().GetEvents().GetSequence())
	gw.Fanouts[0].Publish(4, gatewaytest.NumberedEnvelope(t, 4))
	require.Equal(t, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, 4)), c.ExpectEvent("s"))
}

// A node that joins gets the partitions that rank it first, make before break: the old node serves
// until the new one has answered, and nothing is lost or repeated in between.
func TestANodeThatJoinsTakesOver(t *testing.T) {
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
	gw.Fanouts[0].Link(t).Deliver(5, e, old) // too late, and the new node has it
	gw.Fanouts[1].Publish(5, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.Expect(wire.LabelEvent).EventID.String())

	e = gatewaytest.Envelope(t, moved.GetChannel(), 6, nostrtest.Content("later"))
	gw.Fanouts[1].Publish(6, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.Expect(wire.LabelEvent).EventID.String())
}

func TestTheLossOfAChannelIsSaid(t *testing.T) {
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
