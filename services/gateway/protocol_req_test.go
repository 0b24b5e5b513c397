package gateway_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestReq_SendsHistoryThenEOSEThenLive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		old, older := gatewaytest.Envelope(t, "", nostrtest.Content("old")),
			gatewaytest.Envelope(t, "", nostrtest.Content("older"))
		gw.SetHistory(gatewaytest.Position(10), old, older)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"kinds":[1],"limit":20}]`)
		require.Equal(t, gatewaytest.EventID(t, old), c.ExpectEvent("s"))
		require.Equal(t, gatewaytest.EventID(t, older), c.ExpectEvent("s"))
		c.ExpectEOSE("s")
		gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		fresh := gatewaytest.Envelope(t, "", nostrtest.Content("fresh"))
		gw.Fanouts[0].Publish(1, fresh)
		f := c.Expect(wire.LabelEvent)
		require.Equal(t, string(fresh.GetRaw()), string(f.RawEvent), "the event must not be re-encoded")

		q := gw.Search.Queries()
		require.Len(t, q, 1)
		require.Equal(t, int64(gatewaytest.OpenCommunity), q[0].GetCommunity())
		require.Equal(t, uint32(20), q[0].GetFilters()[0].GetLimit())
		pk := nostrtest.PubKey("alice")
		require.Equal(t, [][]byte{pk[:]}, q[0].GetPrincipal().GetPubkeys())
	})
}

func TestReq_RegistersOnceAtQueryPosition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(q *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				return send(&searchv1.QueryResponse{Position: gatewaytest.Position(42), ReadableChannels: q.GetChannels()[:1]})
			}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"kinds":[9],"#h":["hive","bees"]},{"kinds":[0]}]`)
		c.ExpectEOSE("s")
		s := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		require.Equal(t, int64(42), s.GetAfter().GetSeq())
		require.Len(t, s.GetFilters(), 2)
		require.Equal(t, []string{"bees"}, s.GetReadableChannels())
	})
}

func TestReq_WaitsForFanoutOnlyIfLiveEventsAreExpected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.AttachTimeout = 20 * time.Millisecond }))
		gw.Fanouts[0].OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true }) // never confirm
		stored := gatewaytest.Envelope(t, "")
		gw.SetHistory(gatewaytest.Position(1), stored)
		id := gatewaytest.EventID(t, stored)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		for filter, want := range map[string]wire.Label{
			`{"kinds":[1]}`:           wire.LabelEOSE,
			`{"ids":["` + id + `"]}`:  wire.LabelEOSE,
			`{}`:                      wire.LabelClosed,
			`{"kinds":[1,20002]}`:     wire.LabelClosed,
			`{"kinds":[1],"limit":0}`: wire.LabelClosed,
			`{"ids":["` + id + `","` + strings.Repeat("0", 64) + `"]}`: wire.LabelClosed,
		} {
			c.Send(`["REQ","s",` + filter + `]`)
			c.ExpectEvent("s")
			require.Equal(t, want, c.Next().Label, filter)
		}
	})
}

func TestReq_DropsEventsOfReplacedSubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"#h":["old"]}]`)
		c.ExpectEOSE("s")
		old := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		gw.Fanouts[0].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
			// Late deliveries for the old handle, before and after the new one is confirmed.
			l.Deliver(1, gatewaytest.Envelope(t, "old", nostrtest.Content("late")), old.GetHandle())
			l.SendAttached(s)
			l.Deliver(2, gatewaytest.Envelope(t, "old", nostrtest.Content("later")), old.GetHandle())
			return true
		})
		c.Send(`["REQ","s",{"#h":["new"]}]`)
		c.ExpectEOSE("s")
		require.Equal(t, old.GetHandle(), gatewaytest.Receive(t, gw.Fanouts[0].Unsubscribed))
		e := gatewaytest.Envelope(t, "new")
		gw.Fanouts[0].Publish(3, e)
		require.Equal(t, gatewaytest.EventID(t, e), c.ExpectEvent("s"))
	})
}

func TestReq_ReportsSearchErrors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		for _, tt := range []struct {
			err  error
			want string
		}{
			{fault.New(fault.Overloaded, ""), "error: temporarily unavailable, try again"},
			{fault.New(fault.Restricted, "not for you"), "restricted: not for you"},
			{fault.New(fault.Unsupported, "cannot be counted"), "unsupported: cannot be counted"},
		} {
			gw.Search.WithLock(func() {
				gw.Search.OnQuery = func(*searchv1.QueryRequest, func(*searchv1.QueryResponse) error) error { return tt.err }
				gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) { return 0, tt.err }
			})
			c.Send(`["REQ","s",{}]`)
			f := c.Expect(wire.LabelClosed)
			require.Equal(t, "s", f.SubID)
			require.Equal(t, tt.want, f.Message)
			c.Send(`["COUNT","n",{}]`)
			require.Equal(t, tt.want, c.Expect(wire.LabelClosed).Message)
		}
		require.Empty(t, gw.Fanouts[0].Subscribed)
	})
}

func TestReq_RetriesSearchOnlyUntilItsFirstResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				if len(gw.Search.Queries()) > 1 {
					_ = send(&searchv1.QueryResponse{Position: gatewaytest.Position(1)})
				}
				return fault.New(fault.Overloaded, "")
			}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{}]`)
		c.Expect(wire.LabelClosed)
		require.Len(t, gw.Search.Queries(), 2)
	})
}

func TestReq_TimesOutWaitingForFanout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.AttachTimeout = 100 * time.Millisecond }))
		gw.Fanouts[0].OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true })
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{}]`)
		require.Equal(t, "error: temporarily unavailable, try again", c.Expect(wire.LabelClosed).Message)
	})
}

func TestReq_SendsHistoryLargerThanQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 3000
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SendQueueFrames = 20 }))
		var stored []*commonv1.Envelope
		body := strings.Repeat("x", 500)
		for i := range n {
			stored = append(stored, &commonv1.Envelope{Raw: fmt.Appendf(nil, `{"id":"%064x","content":"%s"}`, i, body)})
		}
		gw.SetHistory(gatewaytest.Position(1), stored...)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{}]`)
		for i := range n {
			require.Equal(t, fmt.Sprintf("%064x", i), c.ExpectEvent("s"))
		}
		c.ExpectEOSE("s")
	})
}

func TestReq_QueuesWhenWorkersAreBusy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 200
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		for i := range n {
			c.Send(fmt.Sprintf(`["REQ","s%d",{"limit":1}]`, i))
		}
		open := make(map[string]bool)
		for range n {
			open[c.Expect(wire.LabelEOSE).SubID] = true
		}
		require.Len(t, open, n)
		e := gatewaytest.Envelope(t, "")
		gw.Fanouts[0].Publish(1, e)
		for range n {
			f := c.Expect(wire.LabelEvent)
			require.True(t, open[f.SubID])
			delete(open, f.SubID)
		}
	})
}

func TestClose_StopsDelivery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","a",{"limit":0}]`)
		c.ExpectEOSE("a")
		handle := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetHandle()
		c.Send(`["REQ","b",{"limit":0}]`)
		c.ExpectEOSE("b")
		c.Send(`["CLOSE","a"]`)
		require.Equal(t, handle, gatewaytest.Receive(t, gw.Fanouts[0].Unsubscribed))
		e := gatewaytest.Envelope(t, "")
		gw.Fanouts[0].Link(t).Deliver(1, e, handle)
		gw.Fanouts[0].Publish(1, e)
		require.Equal(t, gatewaytest.EventID(t, e), c.ExpectEvent("b"))
		c.Send(`["CLOSE","never opened"]`)
		c.ExpectNoFrame()
	})
}

func TestClose_CancelsQuery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		started, stopped := make(chan struct{}), make(chan struct{})
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				close(started)
				defer close(stopped)
				for { // until the gateway cancels the stream
					if err := send(&searchv1.QueryResponse{Position: gatewaytest.Position(1)}); err != nil {
						return err
					}
				}
			}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{}]`)
		gatewaytest.Receive(t, started)
		c.Send(`["CLOSE","s"]`)
		gatewaytest.Receive(t, stopped)
		c.ExpectNoFrame()
	})
}
