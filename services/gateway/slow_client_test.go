package gateway_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestSlowClient_LagsWithoutAffectingOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SendQueueFrames = 50 }))
		slow := gw.SlowLogin(t, `["REQ","slow",{"limit":0}]`)
		fast := gw.Login(gatewaytest.OpenHost, "alice")
		fast.Send(`["REQ","fast",{"limit":0}]`)
		fast.ExpectEOSE("fast")
		slowHandle := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetHandle()

		env := gatewaytest.Envelope(t, "", nostrtest.Content(strings.Repeat("x", 20_000)))
		sent := gw.Flood(env, func(sent int) bool {
			if sent > 0 { // the fast client reads each event before the next is sent
				require.Equal(t, "fast", fast.Expect(wire.LabelEvent).SubID)
			}
			select {
			case h := <-gw.Fanouts[0].Unsubscribed:
				require.Equal(t, slowHandle, h, "only the slow client must be unsubscribed")
				return true
			default:
				return false
			}
		})

		events := 0
		for {
			f := slow.Next()
			require.Equal(t, "slow", f.SubID)
			if f.Label == wire.LabelClosed {
				require.Equal(t, gatewaytest.Lagged, f.Message)
				break
			}
			events++
		}
		require.Less(t, events, sent)
		slow.Send(`["REQ","slow",{"limit":0}]`)
		require.Equal(t, wire.LabelEOSE, slow.Next().Label)
		gw.Fanouts[0].Publish(uint64(sent+1), env)
		require.Equal(t, wire.LabelEvent, slow.Next().Label)
	})
}

func TestSlowClient_ReceivesAllControlFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SendQueueFrames = 20 }))
		slow := gw.SlowLogin(t, `["REQ","slow",{"limit":0}]`)
		gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		env := gatewaytest.Envelope(t, "", nostrtest.Content(strings.Repeat("x", 20_000)))
		gw.Flood(env, func(int) bool {
			select {
			case <-gw.Fanouts[0].Unsubscribed:
				return true
			default:
				return false
			}
		})
		events := gatewaytest.UnsignedEvents(30, "x")
		for _, ev := range events {
			slow.Send(string(wire.AppendClientEvent(nil, nostrtest.Raw(ev))))
		}
		slow.Send(`["REQ","other",{"limit":0}]`)
		oks, eose, closed := 0, 0, 0
		for oks < len(events) || eose == 0 || closed == 0 {
			switch f := slow.Next(); f.Label {
			case wire.LabelOK:
				oks++
			case wire.LabelEOSE:
				eose++
			case wire.LabelClosed:
				closed++
			default:
			}
		}
		require.Equal(t, []int{len(events), 1, 1}, []int{oks, eose, closed})
	})
}

func TestSlowClient_ClosedWith1008(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SendQueueFrames, c.SlowStrikes = 20, 1 }))
		slow := gw.SlowLogin(t, `["REQ","slow",{"limit":0}]`)
		gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		env := gatewaytest.Envelope(t, "", nostrtest.Content(strings.Repeat("x", 400_000)))
		gw.Flood(env, func(int) bool {
			select {
			case <-gw.Fanouts[0].Unsubscribed:
				return true
			default:
				return false
			}
		})
		grace := time.NewTimer(1500 * time.Millisecond)
		defer grace.Stop()
		<-grace.C
		for {
			_, err := slow.Read()
			if err != nil {
				require.Equal(t, websocket.StatusPolicyViolation, websocket.CloseStatus(err), err.Error())
				return
			}
		}
	})
}

func TestSlowClient_DroppedAfterWriteTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.WriteTimeout, c.MaxConnections = 300*time.Millisecond, 1
		}))
		gw.SlowLogin(t, `["REQ","stuck",{"limit":0}]`)
		env := gatewaytest.Envelope(t, "", nostrtest.Content(strings.Repeat("x", 200_000)))
		gw.Flood(env, func(sent int) bool { return sent == 40 })
		require.Eventually(t, func() bool {
			_, err := gw.TryDial(gatewaytest.OpenHost)
			return err == nil
		}, gatewaytest.Timeout, 20*time.Millisecond, "the connection slot must be freed")
	})
}

// bigHistory makes search return n events of 64 KiB for kind 7 and nothing for other queries.
func bigHistory(gw *gatewaytest.Harness, n int) {
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(q *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			if err := send(&searchv1.QueryResponse{Position: gatewaytest.Position(1)}); err != nil {
				return err
			}
			for i := range n {
				if len(q.GetFilters()) == 0 || !slices.Equal(q.GetFilters()[0].GetKinds(), []uint32{7}) {
					return nil
				}
				raw := fmt.Appendf(nil, `{"id":"%064x","content":"%s"}`, i, strings.Repeat("x", 64<<10))
				if err := send(&searchv1.QueryResponse{Events: [][]byte{raw}}); err != nil {
					return err
				}
			}
			return nil
		}
	})
}

func TestHistory_SlowReadersReleaseQuerySlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = 100
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.MaxQueries, c.SendQueueSize = 1, 512<<10
		}))
		bigHistory(gw, events)
		var slow []*gatewaytest.SlowClient
		for range 2 {
			s := gw.SlowLogin(t, `["REQ","live",{"kinds":[1],"limit":0}]`)
			s.Send(`["REQ","large",{"kinds":[7]}]`)
			slow = append(slow, s)
		}
		require.Eventually(t, func() bool { return len(gw.Search.Queries()) == 2*len(slow) },
			gatewaytest.Timeout, time.Millisecond, "both queries must run although neither client reads")
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return true } })
		c := gw.Login(gatewaytest.ClosedHost, "alice")
		c.Send(`["REQ","s",{"kinds":[1]}]`)
		c.ExpectEOSE("s")
		c.Send(`["COUNT","n",{"kinds":[1]}]`)
		c.Expect(wire.LabelCount)

		for _, s := range slow {
			for i := range events {
				require.Equal(t, fmt.Sprintf("%064x", i), s.Next().EventID.String())
			}
			require.Equal(t, wire.LabelEOSE, s.Next().Label)
		}
	})
}

func TestHistory_OverflowClosesOnlyThatSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.MaxQueries, c.SendQueueSize, c.HistoryBufferSize = 1, 512<<10, 512<<10
		}))
		bigHistory(gw, 100)
		s := gw.SlowLogin(t, `["REQ","live",{"kinds":[1],"limit":0}]`)
		s.Send(`["REQ","large",{"kinds":[7]}]`)
		require.Eventually(t, func() bool { return len(gw.Search.Queries()) == 2 }, gatewaytest.Timeout, time.Millisecond)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"kinds":[1]}]`)
		c.ExpectEOSE("s")

		f := s.Next()
		for f.Label == wire.LabelEvent {
			f = s.Next()
		}
		require.Equal(t, wire.LabelClosed, f.Label)
		require.Equal(t, "error: client is reading stored events too slowly", f.Message)
		// The failed query must not leak slots or buffer space.
		for range 3 {
			s.Send(`["REQ","small",{"kinds":[1]}]`)
			require.Equal(t, wire.LabelEOSE, s.Next().Label)
		}
	})
}
