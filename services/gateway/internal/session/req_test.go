package session_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestReq_SendsHistoryThenEOSEThenLive(t *testing.T) {
	gw := gatewaytest.New(t)
	old, older := gatewaytest.Envelope(t, "", 5, nostrtest.Content("old")),
		gatewaytest.Envelope(t, "", 4, nostrtest.Content("older"))
	gw.SetHistory(gatewaytest.Snapshot(10, 10), old, older)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"kinds":[1],"limit":20}]`)
	require.Equal(t, gatewaytest.EventID(t, old), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, older), c.ExpectEvent("s"))
	c.ExpectEOSE("s")
	fresh := gatewaytest.Envelope(t, "", 11, nostrtest.Content("fresh"))
	gw.Fanouts[0].Publish(1, fresh)
	f := c.Expect(wire.LabelEvent)
	require.Equal(t, string(fresh.GetRaw()), string(f.RawEvent), "the event must not be re-encoded")

	q := gw.Search.Queries()
	require.Len(t, q, 1)
	require.Equal(t, int64(gatewaytest.OpenCommunity), q[0].GetCommunity())
	require.Equal(t, uint32(20), q[0].GetFilters()[0].GetLimit())
	pk := nostrtest.PubKey("alice")
	require.Equal(t, [][]byte{pk[:]}, q[0].GetPrincipal().GetPubkeys())
}

// An event committed between attaching and the snapshot arrives from both search and fanout, and is
// sent once. Events outside the snapshot are sent live.
func TestReq_DeduplicatesBySnapshot(t *testing.T) {
	gw := gatewaytest.New(t)
	duplicate := gatewaytest.Envelope(t, "", 9, nostrtest.Content("both"))
	running := gatewaytest.Envelope(t, "", 8, nostrtest.Content("was running"))
	after := gatewaytest.Envelope(t, "", 12, nostrtest.Content("after"))
	otherDatabase := gatewaytest.Envelope(t, "", 3, nostrtest.Content("another database"))
	otherDatabase.Header.DatabaseId = 2
	ephemeral := gatewaytest.Envelope(t, "", 0, nostrtest.Content("ephemeral"), nostrtest.Kind(20001))
	started, release := make(chan struct{}), make(chan struct{})
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			close(started)
			<-release
			return send(&searchv1.QueryResponse{Snapshot: gatewaytest.Snapshot(8, 12, 8), Events: [][]byte{duplicate.GetRaw()}})
		}
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{}]`)
	gatewaytest.Receive(t, started)
	for i, e := range []*commonv1.Envelope{duplicate, running, after, otherDatabase} {
		gw.Fanouts[0].Publish(uint64(i+1), e)
	}
	gw.Fanouts[0].Publish(1, ephemeral)
	close(release)
	require.Equal(t, gatewaytest.EventID(t, duplicate), c.ExpectEvent("s"))
	c.ExpectEOSE("s")
	require.Equal(t, gatewaytest.EventID(t, running), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, after), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, otherDatabase), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, ephemeral), c.ExpectEvent("s"))

	// Deduplication continues after EOSE, because the outbox may republish an old event.
	late := gatewaytest.Envelope(t, "", 7, nostrtest.Content("late"))
	gw.Fanouts[0].Publish(5, late)
	marker := gatewaytest.Envelope(t, "", 20, nostrtest.Content("marker"))
	gw.Fanouts[0].Publish(6, marker)
	require.Equal(t, gatewaytest.EventID(t, marker), c.ExpectEvent("s"))
}

// Channel state is published on both the channel topic and the global topic.
func TestReq_DeliversChannelStateOnce(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"kinds":[39000]},{"#h":["bees"]}]`)
	c.ExpectEOSE("s")
	state := gatewaytest.Envelope(t, "bees", 5, nostrtest.Kind(39000))
	gw.Fanouts[0].Publish(1, state)
	global := &commonv1.Envelope{Raw: state.GetRaw(), Header: &commonv1.Header{
		Id: state.GetHeader().GetId(), Kind: 39000, Community: gatewaytest.OpenCommunity, CommitXid: 5, DatabaseId: 1,
	}}
	gw.Fanouts[0].Publish(2, global)
	marker := gatewaytest.Envelope(t, "", 6)
	gw.Fanouts[0].Publish(3, marker)
	require.Equal(t, gatewaytest.EventID(t, state), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, marker), c.ExpectEvent("s"))
}

func TestReq_DropsEventsOfReplacedSubscription(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"#h":["old"]}]`)
	c.ExpectEOSE("s")
	old := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	gw.Fanouts[0].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		// Late deliveries for the old handle, before and after the new one is confirmed.
		l.Deliver(1, gatewaytest.Envelope(t, "old", 1, nostrtest.Content("late")), old.GetHandle())
		l.SendAttached(s, 1)
		l.Deliver(2, gatewaytest.Envelope(t, "old", 2, nostrtest.Content("later")), old.GetHandle())
		return true
	})
	c.Send(`["REQ","s",{"#h":["new"]}]`)
	c.ExpectEOSE("s")
	require.Equal(t, old.GetHandle(), gatewaytest.Receive(t, gw.Fanouts[0].Unsubscribed))
	e := gatewaytest.Envelope(t, "new", 3)
	gw.Fanouts[0].Publish(3, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.ExpectEvent("s"))
}

func TestReq_ReportsSearchErrors(t *testing.T) {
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
	// The failed subscriptions are also removed from fanout.
	for range 3 {
		require.Equal(t, gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetHandle(),
			gatewaytest.Receive(t, gw.Fanouts[0].Unsubscribed))
	}
}

func TestReq_TimesOutWaitingForFanout(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.AttachTimeout = 100 * time.Millisecond }))
	gw.Fanouts[0].OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true })
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{}]`)
	require.Equal(t, "error: temporarily unavailable, try again", c.Expect(wire.LabelClosed).Message)
	require.Empty(t, gw.Search.Queries(), "history must not be queried before fanout confirms")
}

func TestReq_SendsHistoryLargerThanQueue(t *testing.T) {
	const n = 3000
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SendQueueFrames = 20 }))
	var stored []*commonv1.Envelope
	body := strings.Repeat("x", 500)
	for i := range n {
		stored = append(stored, &commonv1.Envelope{Raw: fmt.Appendf(nil, `{"id":"%064x","content":"%s"}`, i, body)})
	}
	gw.SetHistory(gatewaytest.Snapshot(1, 1), stored...)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{}]`)
	for i := range n {
		require.Equal(t, fmt.Sprintf("%064x", i), c.ExpectEvent("s"))
	}
	c.ExpectEOSE("s")
}

func TestReq_QueuesWhenWorkersAreBusy(t *testing.T) {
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
	e := gatewaytest.Envelope(t, "", 1)
	gw.Fanouts[0].Publish(1, e)
	for range n {
		f := c.Expect(wire.LabelEvent)
		require.True(t, open[f.SubID])
		delete(open, f.SubID)
	}
}

func TestClose_StopsDelivery(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","a",{"limit":0}]`)
	c.ExpectEOSE("a")
	handle := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetHandle()
	c.Send(`["REQ","b",{"limit":0}]`)
	c.ExpectEOSE("b")
	c.Send(`["CLOSE","a"]`)
	require.Equal(t, handle, gatewaytest.Receive(t, gw.Fanouts[0].Unsubscribed))
	e := gatewaytest.Envelope(t, "", 1)
	gw.Fanouts[0].Link(t).Deliver(1, e, handle)
	gw.Fanouts[0].Publish(1, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.ExpectEvent("b"))
	c.Send(`["CLOSE","never opened"]`)
	c.ExpectNoFrame()
}

func TestClose_CancelsQuery(t *testing.T) {
	gw := gatewaytest.New(t)
	started, stopped := make(chan struct{}), make(chan struct{})
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			close(started)
			defer close(stopped)
			for { // until the gateway cancels the stream
				if err := send(&searchv1.QueryResponse{Snapshot: gatewaytest.Snapshot(1, 1)}); err != nil {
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
}
