package gateway_test

import (
	"fmt"
	"strconv"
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

func TestHistoryThenEOSEThenLive(t *testing.T) {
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
	require.Equal(t, string(fresh.GetRaw()), string(f.RawEvent), "the bytes are the author's")

	q := gw.Search.Queries()
	require.Len(t, q, 1)
	require.Equal(t, int64(gatewaytest.OpenCommunity), q[0].GetCommunity())
	require.Equal(t, uint32(20), q[0].GetFilters()[0].GetLimit())
	pk := nostrtest.PubKey("alice")
	require.Equal(t, [][]byte{pk[:]}, q[0].GetPrincipal().GetPubkeys())
}

// What commits between registration and snapshot arrives on both ways and is sent once; what the
// snapshot could not see is sent live.
func TestTheSnapshotJoinsHistoryAndLive(t *testing.T) {
	gw := gatewaytest.New(t)
	both := gatewaytest.Envelope(t, "", 9, nostrtest.Content("both"))
	running := gatewaytest.Envelope(t, "", 8, nostrtest.Content("was running"))
	after := gatewaytest.Envelope(t, "", 12, nostrtest.Content("after"))
	elsewhere := gatewaytest.Envelope(t, "", 3, nostrtest.Content("another database"))
	elsewhere.Header.DatabaseId = 2
	ephemeral := gatewaytest.Envelope(t, "", 0, nostrtest.Content("ephemeral"), nostrtest.Kind(20001))
	asked, answer := make(chan struct{}), make(chan struct{})
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			close(asked)
			<-answer
			return send(&searchv1.QueryResponse{Snapshot: gatewaytest.Snapshot(8, 12, 8), Events: [][]byte{both.GetRaw()}})
		}
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{}]`)
	gatewaytest.Receive(t, asked)
	for i, e := range []*commonv1.Envelope{both, running, after, elsewhere} {
		gw.Fanouts[0].Publish(uint64(i+1), e)
	}
	gw.Fanouts[0].Publish(1, ephemeral)
	close(answer)
	require.Equal(t, gatewaytest.EventID(t, both), c.ExpectEvent("s"))
	c.ExpectEOSE("s")
	require.Equal(t, gatewaytest.EventID(t, running), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, after), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, elsewhere), c.ExpectEvent("s"))
	require.Equal(t, gatewaytest.EventID(t, ephemeral), c.ExpectEvent("s"))

	// However late it comes: the outbox may republish what the history has had.
	late := gatewaytest.Envelope(t, "", 7, nostrtest.Content("late"))
	gw.Fanouts[0].Publish(5, late)
	marker := gatewaytest.Envelope(t, "", 20, nostrtest.Content("marker"))
	gw.Fanouts[0].Publish(6, marker)
	require.Equal(t, gatewaytest.EventID(t, marker), c.ExpectEvent("s"))
}

func TestFiltersThatMatchNothing(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"kinds":[]},{"ids":[]}]`)
	c.ExpectEOSE("s")
	c.Send(`["COUNT","n",{"authors":[]}]`)
	require.Equal(t, uint64(0), c.Expect(wire.LabelCount).Count)
	require.Empty(t, gw.Search.Queries())
	require.Empty(t, gw.Fanouts[0].Subscribed)

	c.Send(`["REQ","s",{"kinds":[]},{"kinds":[1]}]`)
	c.ExpectEOSE("s")
	require.Len(t, gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetFilters(), 1)
	require.Len(t, gw.Search.Queries()[0].GetFilters(), 1)
}

func TestLimitZeroIsLiveOnly(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	require.Empty(t, gw.Search.Queries())
	e := gatewaytest.Envelope(t, "", 1)
	gw.Fanouts[0].Publish(1, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.ExpectEvent("s"))
}

func TestLimitsAreClamped(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":100000},{"kinds":[7]},{"limit":3}]`)
	c.ExpectEOSE("s")
	f := gw.Search.Queries()[0].GetFilters()
	require.Equal(t, []uint32{500, 500, 3}, []uint32{f[0].GetLimit(), f[1].GetLimit(), f[2].GetLimit()})
}

func TestTopicsOfFilters(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"kinds":[9],"#h":["bees","hive","bees"]},{"kinds":[7],"#h":["hive"]},{"kinds":[0]}]`)
	c.ExpectEOSE("s")
	got := make(map[string]int)
	for range 3 {
		s := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		require.Equal(t, int64(gatewaytest.OpenCommunity), s.GetCommunity())
		require.Nil(t, s.GetResumeAfter())
		got[s.GetChannel()] = len(s.GetFilters())
	}
	require.Equal(t, map[string]int{"bees": 1, "hive": 2, "": 1}, got)
	require.Empty(t, gw.Fanouts[0].Subscribed)
}

// A channel's state goes to its channel and to the global topic; a subscription on both gets it
// once.
func TestChannelStateIsDeliveredOnce(t *testing.T) {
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

func TestAReplacedSubscriptionIsSilent(t *testing.T) {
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

func TestClose(t *testing.T) {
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

func TestCloseStopsAQuery(t *testing.T) {
	gw := gatewaytest.New(t)
	asked, stopped := make(chan struct{}), make(chan struct{})
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			close(asked)
			defer close(stopped)
			for { // until the gateway has hung up
				if err := send(&searchv1.QueryResponse{Snapshot: gatewaytest.Snapshot(1, 1)}); err != nil {
					return err
				}
			}
		}
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{}]`)
	gatewaytest.Receive(t, asked)
	c.Send(`["CLOSE","s"]`)
	gatewaytest.Receive(t, stopped)
	c.ExpectNoFrame()
}

func TestSubscriptionLimit(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxSubscriptions = 3 }))
	c := gw.Login(gatewaytest.OpenHost, "alice")
	for i := range 3 {
		c.Send(fmt.Sprintf(`["REQ","s%d",{"limit":0}]`, i))
		c.ExpectEOSE("s" + strconv.Itoa(i))
	}
	c.Send(`["REQ","more",{"limit":0}]`)
	f := c.Expect(wire.LabelClosed)
	require.Equal(t, "more", f.SubID)
	require.Contains(t, f.Message, "too many subscriptions")
	c.Send(`["REQ","s1",{"limit":0}]`)
	c.ExpectEOSE("s1")
	c.Send(`["CLOSE","s1"]`)
	c.Send(`["REQ","more",{"limit":0}]`)
	c.ExpectEOSE("more")
}

func TestQueryFailures(t *testing.T) {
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
	// The subscriptions are gone from fan-out too.
	for range 3 {
		require.Equal(t, gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetHandle(),
			gatewaytest.Receive(t, gw.Fanouts[0].Unsubscribed))
	}
}

func TestSearchIsRetriedBeforeItAnswered(t *testing.T) {
	gw := gatewaytest.New(t)
	calls := 0
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			if calls++; calls == 1 {
				return fault.New(fault.Overloaded, "")
			}
			return send(&searchv1.QueryResponse{Snapshot: gatewaytest.Snapshot(1, 1)})
		}
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{}]`)
	c.ExpectEOSE("s")
}

func TestSearchThatDoesNotAnswer(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.RPCTimeout = 100 * time.Millisecond }))
	release := make(chan struct{})
	defer close(release)
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(*searchv1.QueryRequest, func(*searchv1.QueryResponse) error) error {
			<-release
			return nil
		}
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{}]`)
	require.Contains(t, c.Expect(wire.LabelClosed).Message, "error: timed out")
}

func TestFanoutThatDoesNotAnswer(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.AttachTimeout = 100 * time.Millisecond }))
	gw.Fanouts[0].OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true })
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{}]`)
	require.Equal(t, "error: temporarily unavailable, try again", c.Expect(wire.LabelClosed).Message)
	require.Empty(t, gw.Search.Queries(), "history is not read before the live side stands")
}

func TestCount(t *testing.T) {
	gw := gatewaytest.New(t)
	gw.Search.WithLock(func() {
		gw.Search.OnCount = func(r *searchv1.CountRequest) (uint64, error) {
			return uint64(len(r.GetFilters())) * 21, nil
		}
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["COUNT","n",{"kinds":[1]},{"kinds":[7]}]`)
	f := c.Expect(wire.LabelCount)
	require.Equal(t, "n", f.SubID)
	require.Equal(t, uint64(42), f.Count)
	require.Empty(t, gw.Fanouts[0].Subscribed)
}

func TestALongHistoryComesWhole(t *testing.T) {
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

// More REQs than workers: all are served.
func TestManySubscriptionsAtOnce(t *testing.T) {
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
