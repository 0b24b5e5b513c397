package gateway_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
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

func TestLive_ResumesOnAnotherReplicaAfterCrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
		gw.SetHistory(gatewaytest.Position(10))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		first, s := gw.NextSubscribe()
		require.False(t, s.GetMoved())
		dead, other := gw.Fanouts[first], gw.Fanouts[1-first]
		for n := 11; n <= 13; n++ {
			dead.Publish(uint64(n), gatewaytest.NumberedEnvelope(t, n))
			expectNumbered(t, c, "s", n)
		}

		other.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
			l.SendAttached(s)
			for n := 14; n <= 16; n++ {
				l.Deliver(uint64(n), gatewaytest.NumberedEnvelope(t, n), s.GetHandle())
			}
			return true
		})
		gw.Stop("fanout-" + strconv.Itoa(first))
		next, resumed := gw.NextSubscribe()
		require.Equal(t, 1-first, next)
		require.Equal(t, int64(13), resumed.GetAfter().GetSeq())
		require.Equal(t, int64(gatewaytest.Epoch), resumed.GetAfter().GetEpoch())
		require.True(t, resumed.GetMoved())
		for n := 14; n <= 16; n++ {
			expectNumbered(t, c, "s", n)
		}
		other.Publish(17, gatewaytest.NumberedEnvelope(t, 17))
		expectNumbered(t, c, "s", 17)
	})
}

func TestLive_IdleSubscriptionResumesFromWatermark(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		advance func(*gatewaytest.Link, *fanoutv1.Subscribe)
		want    int64
	}{
		"no progress": {func(*gatewaytest.Link, *fanoutv1.Subscribe) {}, 10},
		"watermark":   {func(l *gatewaytest.Link, s *fanoutv1.Subscribe) { l.SendWatermark(s, 40) }, 40},
		"rewind":      {func(l *gatewaytest.Link, s *fanoutv1.Subscribe) { l.SendWatermark(s, 4) }, 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				replica := gw.Fanouts[0]
				gw.SetHistory(gatewaytest.Position(10))
				c := gw.Login(gatewaytest.OpenHost, "alice")
				c.Send(`["REQ","s",{"limit":0}]`)
				c.ExpectEOSE("s")
				tt.advance(replica.Link(t), gatewaytest.Receive(t, replica.Subscribed))

				// A round trip ensures that the gateway has seen the progress.
				replica.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
					l.SendAttached(s)
					return true
				})
				c.Send(`["REQ","marker",{"#h":["elsewhere"],"limit":0}]`)
				c.ExpectEOSE("marker")
				gatewaytest.Receive(t, replica.Subscribed)
				c.Send(`["CLOSE","marker"]`)
				gatewaytest.Receive(t, replica.Unsubscribed)

				replica.Link(t).Cancel(fault.New(fault.Overloaded, "injected failure"))
				require.Equal(t, tt.want, gatewaytest.Receive(t, replica.Subscribed).GetAfter().GetSeq())
			})
		})
	}
}

func TestLive_InterruptedCatchUpResumesFromLastDelivery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		f := gw.Fanouts[0]
		gw.SetHistory(gatewaytest.Position(10))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		gatewaytest.Receive(t, f.Subscribed)
		disconnect := func() *fanoutv1.Subscribe {
			f.Link(t).Cancel(fault.New(fault.Overloaded, "injected failure"))
			return gatewaytest.Receive(t, f.Subscribed)
		}
		f.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
			l.SendAttached(s)
			l.Deliver(50, gatewaytest.NumberedEnvelope(t, 50), 999_999) // another subscription is far ahead
			l.SendWatermark(s, 50, 999_999)
			l.Deliver(11, gatewaytest.NumberedEnvelope(t, 11), s.GetHandle())
			return true
		})
		require.Equal(t, int64(10), disconnect().GetAfter().GetSeq())
		expectNumbered(t, c, "s", 11)
		f.OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
			l.SendAttached(s)
			l.Deliver(12, gatewaytest.NumberedEnvelope(t, 12), s.GetHandle())
			l.SendWatermark(s, 60, s.GetHandle())
			l.Deliver(61, gatewaytest.NumberedEnvelope(t, 61), s.GetHandle())
			return true
		})
		require.Equal(t, int64(11), disconnect().GetAfter().GetSeq())
		expectNumbered(t, c, "s", 12)
		expectNumbered(t, c, "s", 61)
		require.Equal(t, int64(61), disconnect().GetAfter().GetSeq())
	})
}

func TestLive_MovesOffOverloadedReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		first, s := gw.NextSubscribe()
		gw.Fanouts[first].Publish(5, gatewaytest.NumberedEnvelope(t, 5))
		expectNumbered(t, c, "s", 5)
		gw.Fanouts[first].Link(t).SendLost(fault.Overloaded, s.GetHandle())
		next, resumed := gw.NextSubscribe()
		require.Equal(t, 1-first, next)
		require.Equal(t, int64(5), resumed.GetAfter().GetSeq())
		gw.Fanouts[next].Publish(6, gatewaytest.NumberedEnvelope(t, 6))
		expectNumbered(t, c, "s", 6)
	})
}

func TestLive_EvacuatesReplicaUntilItRegainsBus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		first, _ := gw.NextSubscribe()
		preferred, fallback := gw.Fanouts[first], gw.Fanouts[1-first]
		preferred.Publish(5, gatewaytest.NumberedEnvelope(t, 5))
		expectNumbered(t, c, "s", 5)
		preferred.OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true }) // never confirm
		c.Send(`["REQ","unanswered",{"limit":0}]`)
		gatewaytest.Receive(t, preferred.Subscribed)

		gw.SetCondition("fanout", first, lifecycle.Degraded)
		resumed, fresh := gatewaytest.Receive(t, fallback.Subscribed), gatewaytest.Receive(t, fallback.Subscribed)
		if !resumed.GetMoved() {
			resumed, fresh = fresh, resumed
		}
		require.Equal(t, int64(5), resumed.GetAfter().GetSeq())
		require.False(t, fresh.GetMoved())
		c.ExpectEOSE("unanswered")
		preferred.Publish(6, gatewaytest.NumberedEnvelope(t, 6)) // must not arrive twice
		c.Send(`["CLOSE","unanswered"]`)
		gatewaytest.Receive(t, fallback.Unsubscribed)
		fallback.Publish(6, gatewaytest.NumberedEnvelope(t, 6))
		expectNumbered(t, c, "s", 6)
		c.Send(`["REQ","new",{"limit":0}]`)
		c.ExpectEOSE("new")
		gatewaytest.Receive(t, fallback.Subscribed)

		preferred.OnSubscribe(nil)
		gw.SetCondition("fanout", first, lifecycle.Healthy)
		gatewaytest.Receive(t, preferred.Subscribed)
		gatewaytest.Receive(t, preferred.Subscribed)
		gatewaytest.Receive(t, fallback.Unsubscribed)
		gatewaytest.Receive(t, fallback.Unsubscribed)
		preferred.Publish(7, gatewaytest.NumberedEnvelope(t, 7))
		require.ElementsMatch(t, []string{"s", "new"},
			[]string{c.Expect(wire.LabelEvent).SubID, c.Expect(wire.LabelEvent).SubID})
	})
}

func TestLive_MovesNothingWhenTheOnlyReplicaPauses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanoutProxies())
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		replica := gw.Fanouts[0]
		gatewaytest.Receive(t, replica.Subscribed)
		replica.Proxy.Blackhole()
		time.AfterFunc(2500*time.Millisecond, replica.Proxy.Heal)
		replica.Publish(5, gatewaytest.NumberedEnvelope(t, 5))
		expectNumbered(t, c, "s", 5)
		require.Empty(t, replica.Subscribed)
	})
}

func TestLive_AvoidsReplicaUntilItResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(2), gatewaytest.WithFanoutProxies())
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		first, _ := gw.NextSubscribe()
		frozen, other := gw.Fanouts[first], gw.Fanouts[1-first]
		frozen.Publish(5, gatewaytest.NumberedEnvelope(t, 5))
		expectNumbered(t, c, "s", 5)
		frozen.Proxy.Blackhole()
		require.Equal(t, int64(5), gatewaytest.Receive(t, other.Subscribed).GetAfter().GetSeq())

		c.Send(`["REQ","new",{"limit":0}]`)
		c.ExpectEOSE("new")
		gatewaytest.Receive(t, other.Subscribed)
		require.Empty(t, frozen.Subscribed)
		frozen.Proxy.Heal()
		gatewaytest.Receive(t, frozen.Subscribed)
		gatewaytest.Receive(t, frozen.Subscribed)
		gatewaytest.Receive(t, other.Unsubscribed)
		gatewaytest.Receive(t, other.Unsubscribed)
		frozen.Publish(6, gatewaytest.NumberedEnvelope(t, 6))
		require.ElementsMatch(t, []string{"s", "new"},
			[]string{c.Expect(wire.LabelEvent).SubID, c.Expect(wire.LabelEvent).SubID})
	})
}

func TestLive_UsesPreferredReplicaWhenAllLoseBus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		first, _ := gw.NextSubscribe()
		preferred, fallback := gw.Fanouts[first], gw.Fanouts[1-first]
		gw.SetCondition("fanout", first, lifecycle.Degraded)
		gatewaytest.Receive(t, fallback.Subscribed)
		gw.SetCondition("fanout", 1-first, lifecycle.Degraded)
		gatewaytest.Receive(t, preferred.Subscribed)
		preferred.Publish(6, gatewaytest.NumberedEnvelope(t, 6))
		expectNumbered(t, c, "s", 6)
	})
}

func TestLive_RetriesOnlyReplicaAfterOverload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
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
	})
}

func TestLive_ReportsGapAsLagged(t *testing.T) {
	t.Run("resume position expired", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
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
	})
	t.Run("no replica for too long", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
				c.ResumeTimeout = 300 * time.Millisecond
			}))
			c := gw.Login(gatewaytest.OpenHost, "alice")
			c.Send(`["REQ","s",{"limit":0}]`)
			c.ExpectEOSE("s")
			gw.Stop("fanout-0")
			require.Equal(t, gatewaytest.Lagged, c.Expect(wire.LabelClosed).Message)
		})
	})
	t.Run("never catches up", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
				c.ResumeTimeout = time.Second
			}))
			gw.Fanouts[0].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
				l.SendAttached(s)
				return true
			})
			c := gw.Login(gatewaytest.OpenHost, "alice")
			c.Send(`["REQ","s",{"limit":0}]`)
			c.ExpectEOSE("s")
			require.Equal(t, gatewaytest.Lagged, c.Expect(wire.LabelClosed).Message)
		})
	})
}

func TestLive_ClosesSubscriptionRejectedAsInvalid(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Fanouts[0].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
			l.SendLost(fault.Invalid, s.GetHandle())
			return true
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		require.Contains(t, c.Expect(wire.LabelClosed).Message, "invalid: ")
	})
}

func TestLive_SurvivesFanoutRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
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
		require.Equal(t, int64(3), resumed.GetAfter().GetSeq())
		gw.Fanouts[0].Publish(4, gatewaytest.NumberedEnvelope(t, 4))
		expectNumbered(t, c, "s", 4)
	})
}

func TestLive_MovesBackToPreferredReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		first, _ := gw.NextSubscribe()
		preferred, fallback := gw.Fanouts[first], gw.Fanouts[1-first]
		gw.Stop("fanout-" + strconv.Itoa(first))
		old := gatewaytest.Receive(t, fallback.Subscribed).GetHandle()
		gw.StartFanout(first)
		gatewaytest.Receive(t, preferred.Subscribed)
		require.Equal(t, old, gatewaytest.Receive(t, fallback.Unsubscribed))
		fallback.Link(t).Deliver(5, gatewaytest.NumberedEnvelope(t, 5), old) // stale handle
		for n := 5; n <= 6; n++ {
			preferred.Publish(uint64(n), gatewaytest.NumberedEnvelope(t, n))
			expectNumbered(t, c, "s", n)
		}
	})
}

func TestLive_EphemeralEventKeepsPosition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.SetHistory(gatewaytest.Position(10))
		replica := gw.Fanouts[0]
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		gatewaytest.Receive(t, replica.Subscribed)
		replica.Publish(0, gatewaytest.NumberedEnvelope(t, 0))
		expectNumbered(t, c, "s", 0)
		replica.Link(t).Cancel(fault.New(fault.Overloaded, "injected failure"))
		require.Equal(t, int64(10), gatewaytest.Receive(t, replica.Subscribed).GetAfter().GetSeq())
	})
}

func TestLive_ReportsRevokedChannelAccess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"#h":["hive"],"limit":0}]`)
		c.ExpectEOSE("s")
		i, s := gw.NextSubscribe()
		gw.Fanouts[i].Link(t).SendLost(fault.Blocked, s.GetHandle())
		f := c.Expect(wire.LabelClosed)
		require.Equal(t, "s", f.SubID)
		require.Equal(t, "restricted: channel access revoked", f.Message)
	})
}
