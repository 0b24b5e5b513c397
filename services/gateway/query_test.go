package gateway_test

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// A filter for a private kind must be restricted to the caller's own events, over both WebSocket
// and HTTP. Broader filters are accepted because search hides the private events.
func TestPlan_RejectsOtherUsersPrivateEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.SetHistory(gatewaytest.Position(10))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		alice, bob := nostrtest.PubKey("alice").String(), nostrtest.PubKey("bob").String()
		const pGated = "p-gated events require #p matching your pubkey"
		for _, tt := range []struct{ filters, message string }{
			{`{"kinds":[44100]}`, pGated},
			{`{"kinds":[44100],"#p":["` + bob + `"]}`, pGated},
			{`{"kinds":[44100],"#p":["` + alice + `","` + bob + `"]}`, pGated},
			{`{"kinds":[44100],"#h":["general"]},{"kinds":[1]}`, pGated},
			{`{"kinds":[30622],"ids":["` + bob + `"]}`, pGated},
			{`{"kinds":[1059],"search":"x"}`, pGated},
			{`{"kinds":[30300]}`, "author-only kinds require authors=[self]"},
			{`{"kinds":[30174],"authors":["` + bob + `"]}`, "agent-engram reads require authors=[self] or #p=[self]"},
		} {
			for _, verb := range []string{"REQ", "COUNT"} {
				c.Send(fmt.Sprintf(`[%q,"s",%s]`, verb, tt.filters))
				require.Equal(t, "restricted: "+tt.message, c.Expect(wire.LabelClosed).Message, tt.filters)
			}
			for _, path := range []string{"/query", "/count"} {
				status, body := gw.Post("alice", path, "["+tt.filters+"]")
				require.Equal(t, http.StatusForbidden, status, tt.filters)
				require.JSONEq(t, `{"code":"forbidden","error":"restricted: `+tt.message+`"}`, body)
			}
		}
		_, response := gw.Post("alice", "/search", `{"query":"x","kinds":[1059]}`)
		require.Contains(t, response, pGated)
		require.Empty(t, gw.Search.Queries())
		for _, filters := range []string{
			`{}`, `{"kinds":[44100],"#p":["` + alice + `"]}`, `{"kinds":[1059],"ids":["` + bob + `"]}`,
			`{"kinds":[30300],"authors":["` + alice + `"]}`, `{"kinds":[1,30300]}`, `{"kinds":[4]}`,
		} {
			c.Send(`["REQ","s",` + filters + `]`)
			c.ExpectEOSE("s")
		}
	})
}

func TestPlan_SearchMatchesOnlyStoredEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		found := nostrtest.Raw(nostrtest.Event(t, "bob"))
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				return send(&searchv1.QueryResponse{Position: gatewaytest.Position(1), Events: [][]byte{found}})
			}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"search":"best bees","kinds":[1]}]`)
		require.Equal(t, found, c.Expect(wire.LabelEvent).RawEvent)
		c.Expect(wire.LabelEOSE)
		requests := gw.Search.Queries()
		require.Len(t, requests, 1)
		require.Equal(t, "best bees", requests[0].GetFilters()[0].GetSearch())
		require.Empty(t, gw.Fanouts[0].Subscribed, "a search must not subscribe to fanout")
		c.Send(`["CLOSE","s"]`)
		c.ExpectNoFrame()

		// Search results are ordered by relevance, so they cannot be merged with other filters.
		const mixed = "mixed search and non-search filters not supported"
		for _, filters := range []string{`{"search":"bees"},{"#h":["hive"]}`, `{"kinds":[]},{"search":"bees"}`} {
			for _, verb := range []string{"REQ", "COUNT"} {
				c.Send(fmt.Sprintf(`[%q,"t",%s]`, verb, filters))
				require.Equal(t, "invalid: "+mixed, c.Expect(wire.LabelClosed).Message)
			}
			for _, path := range []string{"/query", "/count"} {
				status, body := gw.Post("alice", path, "["+filters+"]")
				require.Equal(t, http.StatusBadRequest, status)
				require.JSONEq(t, `{"code":"invalid","error":"`+mixed+`"}`, body)
			}
		}
		status, body := gw.Post("alice", "/query",
			`[{"search":"bees","search_mode":"prefix"},{"#h":["hive"],"top_level":true}]`)
		require.Equal(t, http.StatusBadRequest, status)
		require.JSONEq(t, `{"code":"invalid","error":"`+mixed+`"}`, body)
		require.Len(t, gw.Search.Queries(), 1)
		require.Empty(t, gw.Fanouts[0].Subscribed)
	})
}

func TestPlan_DropsUnmatchableFilters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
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
	})
}

func TestPlan_ZeroLimitIsLiveOnly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		require.Empty(t, gw.Search.Queries()[0].GetFilters(), "the query only finds the position")
		e := gatewaytest.Envelope(t, "")
		gw.Fanouts[0].Publish(1, e)
		require.Equal(t, gatewaytest.EventID(t, e), c.ExpectEvent("s"))
	})
}

func TestPlan_ClampsLimits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":100000},{"kinds":[7]},{"limit":3}]`)
		c.ExpectEOSE("s")
		f := gw.Search.Queries()[0].GetFilters()
		require.Equal(t, []uint32{1000, 500, 3}, []uint32{f[0].GetLimit(), f[1].GetLimit(), f[2].GetLimit()})
	})
}

func TestRun_RetriesBeforeFirstResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		calls := 0
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				if calls++; calls == 1 {
					return fault.New(fault.Overloaded, "")
				}
				return send(&searchv1.QueryResponse{Position: gatewaytest.Position(1)})
			}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{}]`)
		c.ExpectEOSE("s")
	})
}

func TestRun_TimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.RPCTimeout = time.Second
		}))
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
	})
}

func TestCount_ReturnsSearchResult(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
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
	})
}

func TestCount_IncludesHLLForSingleFilter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		registers := bytes.Repeat([]byte{3, 255}, wire.Registers/2)
		gw.Search.WithLock(func() {
			gw.Search.HLL = registers
			gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) { return 7, nil }
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["COUNT","n",{"#p":["x"],"kinds":[3]}]`)
		f := c.Expect(wire.LabelCount)
		require.Equal(t, uint64(7), f.Count)
		require.Equal(t, registers, f.HLL)
		// With two filters, the register offset is ambiguous.
		c.Send(`["COUNT","n",{"#p":["x"],"kinds":[3]},{"ids":[]}]`)
		f = c.Expect(wire.LabelCount)
		require.Equal(t, uint64(7), f.Count)
		require.Nil(t, f.HLL)
	})
}
