package gateway_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// list returns n quoted values, without brackets.
func list(n int, format string) string {
	values := make([]string, n)
	for i := range values {
		values[i] = `"` + fmt.Sprintf(format, i) + `"`
	}
	return strings.Join(values, ",")
}

// A REQ may be large and listen on many channels: together its commands are far more than one
// message between services may hold. A message that is refused would end the link of everybody.
func TestWhatOneClientAsksForBreaksNoLink(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxFilterValues = 0 }))
	other := gw.Login(gatewaytest.OpenHost, "bob")
	other.Send(`["REQ","s",{"limit":0}]`)
	other.ExpectEOSE("s")
	link := gw.Fanouts[0].Link(t)

	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0,"#h":[` + list(100, "c%d") + `],"#e":[` + list(2000, "%064x") + `]}]`)
	c.ExpectEOSE("s")
	require.Same(t, link, gw.Fanouts[0].Link(t), "the link has been the same all the time")
	e := gatewaytest.Envelope(t, "c7", 1)
	gw.Fanouts[0].Publish(1, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.ExpectEvent("s"))
}

// Each channel's node is told of its own channel only, once for each time the filters name it.
func TestATopicGetsItsOwnPartOfAFilter(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0,"kinds":[9],"#t":["x","y"],"#h":["bees","hive","bees"],"since":5},{"limit":0,"#h":["hive"]}]`)
	c.ExpectEOSE("s")
	got := make(map[string][]*commonv1.Filter)
	for range 2 {
		s := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		got[s.GetChannel()] = s.GetFilters()
	}
	values := func(f *commonv1.Filter, name string) (all []string) {
		for _, tag := range f.GetTags() {
			for _, v := range tag.GetValues() {
				if tag.GetName() == name {
					all = append(all, string(v))
				}
			}
		}
		return all
	}
	require.Len(t, got["bees"], 1)
	require.Len(t, got["hive"], 2)
	for channel, filters := range got {
		for _, f := range filters {
			require.Equal(t, []string{channel}, values(f, "h"))
		}
		require.Equal(t, []string{"x", "y"}, values(filters[0], "t"))
		require.Equal(t, []uint32{9}, filters[0].GetKinds())
		require.Equal(t, int64(5), filters[0].GetSince())
	}
}

// What fan-out has to remember for one connection is bounded, however it is spread over
// subscriptions.
func TestValuesOfAllSubscriptionsAreBounded(t *testing.T) {
	const refusal = "error: too many values in the filters of all subscriptions"
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxFilterValues = 100 }))
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","a",{"limit":0,"#h":["x","y"],"#t":[` + list(20, "%d") + `]}]`) // 2 × (16 + 1 + 20)
	c.ExpectEOSE("a")
	c.Send(`["REQ","b",{"limit":0,"kinds":[` + strings.Repeat("1,", 10) + `1]}]`) // 16 + 11
	require.Equal(t, refusal, c.Expect(wire.LabelClosed).Message)
	c.Send(`["REQ","b",{"limit":0,"kinds":[1]}]`)
	c.ExpectEOSE("b")

	// What a client replaces makes room for what comes instead, or is closed with it.
	c.Send(`["REQ","a",{"limit":0,"#h":["x","y"],"#t":[` + list(19, "%d") + `]}]`)
	c.ExpectEOSE("a")
	c.Send(`["REQ","a",{"limit":0,"#h":["x","y"],"#t":[` + list(30, "%d") + `]}]`)
	require.Equal(t, refusal, c.Expect(wire.LabelClosed).Message)
	for range 3 { // and what has ended is free
		c.Send(`["REQ","c",{"limit":0,"authors":[` + list(60, "%064x") + `]}]`)
		c.ExpectEOSE("c")
		c.Send(`["CLOSE","c"]`)
	}
	c.Send(`["CLOSE"]`)
	c.Expect(wire.LabelNotice) // so what came before has been done
	e := gatewaytest.Envelope(t, "x", 1)
	gw.Fanouts[0].Publish(1, e)
	e = gatewaytest.Envelope(t, "", 2)
	gw.Fanouts[0].Publish(2, e)
	require.Equal(t, gatewaytest.EventID(t, e), c.ExpectEvent("b"), "a has ended, b has not")
}

func TestValuesOfOneRequestAreBounded(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	part := `{"#e":[` + list(3334, "%x") + `]}`
	for _, label := range []string{"REQ", "COUNT"} {
		c.Send(`["` + label + `","s",` + part + `,` + part + `,` + part + `]`)
		f := c.Expect(wire.LabelClosed)
		require.Equal(t, "s", f.SubID)
		require.Equal(t, "invalid: filters hold more than 10000 values", f.Message)
	}
	require.Empty(t, gw.Search.Queries())
	require.Empty(t, gw.Fanouts[0].Subscribed)
}

// However much one client asks for at a time, others are asked about too.
func TestOneConnectionLeavesQueriesToOthers(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxQueries, c.MaxQueriesPerConn = 5, 4 }))
	release := make(chan struct{})
	defer sync.OnceFunc(func() { close(release) })()
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(q *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			if slices.Equal(q.GetFilters()[0].GetKinds(), []uint32{7}) {
				<-release
			}
			return send(&searchv1.QueryResponse{Snapshot: gatewaytest.Snapshot(1, 1)})
		}
	})
	greedy := gw.Login(gatewaytest.OpenHost, "alice")
	for i := range 7 {
		greedy.Send(fmt.Sprintf(`["REQ","r%d",{"kinds":[7]}]`, i))
	}
	greedy.Send(`["COUNT","n",{"kinds":[7]}]`)
	require.Eventually(t, func() bool { return len(gw.Search.Queries()) == 4 }, gatewaytest.Timeout, time.Millisecond)
	other := gw.Login(gatewaytest.OpenHost, "bob")
	other.Send(`["REQ","s",{"kinds":[1]}]`)
	other.ExpectEOSE("s")
	other.Send(`["COUNT","n",{"kinds":[1]}]`)
	other.Expect(wire.LabelCount)
	require.Len(t, gw.Search.Queries(), 5)
}

// When everybody comes back at once, search is not asked about all of them at once: it would refuse
// most, and live delivery's questions with them.
func TestKeysAreAskedAboutInTurn(t *testing.T) {
	gw := gatewaytest.New(t)
	var running, most atomic.Int32
	gw.Search.WithLock(func() {
		gw.Search.BeforeCheck = func() {
			n := running.Add(1)
			for old := most.Load(); n > old && !most.CompareAndSwap(old, n); old = most.Load() {
			}
			<-time.After(5 * time.Millisecond)
			running.Add(-1)
		}
	})
	clients := make([]*gatewaytest.Client, 40)
	for i := range clients {
		clients[i] = gw.Dial(gatewaytest.OpenHost)
	}
	for _, c := range clients {
		c.Auth("alice")
	}
	for _, c := range clients {
		f := c.Next()
		require.True(t, f.OK, f.Message)
	}
	require.LessOrEqual(t, most.Load(), int32(8))
}

// Fan-out files what comes one after the other: who asks for little is not to wait for all that
// others ask for.
func TestLargeSubscriptionsAreAttachedAFewAtATime(t *testing.T) {
	gw := gatewaytest.New(t)
	held := make(chan func(), 16) // answers to those of more than one value
	gw.Fanouts[0].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		if len(s.GetFilters()[0].GetAuthors()) == 0 {
			return false
		}
		held <- func() { l.SendAttached(s, 0) }
		return true
	})
	attackers := []*gatewaytest.Client{
		gw.Login(gatewaytest.OpenHost, "alice"), gw.Login(gatewaytest.OpenHost, "carol"),
		gw.Login(gatewaytest.OpenHost, "dave"),
	}
	for _, c := range attackers {
		c.Send(`["REQ","large",{"limit":0,"authors":[` + list(4500, "%064x") + `]}]`)
	}
	first, second := gatewaytest.Receive(t, held), gatewaytest.Receive(t, held)
	c := gw.Login(gatewaytest.OpenHost, "bob")
	c.Send(`["REQ","small",{"limit":0}]`)
	c.ExpectEOSE("small")
	require.Empty(t, held, "the third large one waits for the others")
	second()
	third := gatewaytest.Receive(t, held)
	first()
	third()
	for _, c := range attackers {
		c.ExpectEOSE("large")
	}
}

// A large subscription holds its places until its node has answered. A node that says nothing is
// left, and then the large ones of other nodes, which had to wait for those places, are attached as
// well.
func TestASilentNodeHoldsLargeSubscriptionsBackUntilItIsLeft(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2), gatewaytest.WithConfig(func(c *gateway.Config) {
		c.AttachTimeout = gatewaytest.Timeout
	}))
	gw.WaitForLinks()
	c := gw.Login(gatewaytest.OpenHost, "bob")
	channels := [2]string{} // one that each node serves
	for i := 0; channels[0] == "" || channels[1] == ""; i++ {
		channel := fmt.Sprintf("channel-%d", i)
		c.Send(fmt.Sprintf(`["REQ","%s",{"limit":0,"#h":["%s"]}]`, channel, channel))
		c.ExpectEOSE(channel)
		node, _ := gw.NextSubscribe()
		channels[node] = channel
	}
	silent, other := gw.Fanouts[0], gw.Fanouts[1]
	large := func(values int, channel string) string {
		return fmt.Sprintf(`["REQ","large",{"limit":0,"#h":["%s"],"authors":[%s]}]`, channel, list(values, "%064x"))
	}
	silent.OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true })
	silent.Link(t).SetBusDown(false)
	attackers := []*gatewaytest.Client{gw.Login(gatewaytest.OpenHost, "alice"), gw.Login(gatewaytest.OpenHost, "carol")}
	for _, a := range attackers {
		a.Send(large(4500, channels[0]))
		gatewaytest.Receive(t, silent.Subscribed)
	}
	c.Send(large(600, channels[1]))
	c.Send(`["REQ","small",{"limit":0,"#h":["` + channels[1] + `"]}]`)
	c.ExpectEOSE("small")
	require.Empty(t, gatewaytest.Receive(t, other.Subscribed).GetFilters()[0].GetAuthors(),
		"who asks for little waits for nobody")
	require.Empty(t, other.Subscribed, "all places are taken")

	silent.Link(t).StopHeartbeats()
	c.ExpectEOSE("large")
	for _, a := range attackers {
		a.ExpectEOSE("large")
	}
}

// Without another node nobody waits for longer than attach-timeout, neither for a place nor for the
// node.
func TestLargeSubscriptionsWaitNoLongerThanTheTimeout(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.AttachTimeout = time.Second }))
	gw.Fanouts[0].OnSubscribe(func(*gatewaytest.Link, *fanoutv1.Subscribe) bool { return true })
	clients := []*gatewaytest.Client{
		gw.Login(gatewaytest.OpenHost, "alice"), gw.Login(gatewaytest.OpenHost, "carol"),
		gw.Login(gatewaytest.OpenHost, "bob"),
	}
	for _, c := range clients {
		c.Send(`["REQ","large",{"limit":0,"authors":[` + list(4500, "%064x") + `]}]`)
	}
	for _, c := range clients {
		c.Expect(wire.LabelClosed)
	}
}
