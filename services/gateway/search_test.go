package gateway_test

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// A search (NIP-50) is answered from storage and stays open without anything live, until CLOSE.
func TestASearchIsForStoredEvents(t *testing.T) {
	gw := gatewaytest.New(t)
	found := nostrtest.Raw(nostrtest.Event(t, "bob"))
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			return send(&searchv1.QueryResponse{Snapshot: &commonv1.Snapshot{}, Events: [][]byte{found}})
		}
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"search":"best bees","kinds":[1]}]`)
	require.Equal(t, found, c.Expect(wire.LabelEvent).RawEvent)
	c.Expect(wire.LabelEOSE)
	asked := gw.Search.Queries()
	require.Len(t, asked, 1)
	require.Equal(t, "best bees", asked[0].GetFilters()[0].GetSearch())
	require.Empty(t, gw.Fanouts[0].Subscribed, "nothing is listened for")
	c.Send(`["CLOSE","s"]`)
	c.ExpectNoFrame()

	// What a search finds has an order of its own, which no other filter's events have a place in.
	const mixed = "mixed search and non-search filters not supported"
	for _, filters := range []string{`{"search":"bees"},{"#h":["hive"]}`, `{"kinds":[]},{"search":"bees"}`} {
		for _, verb := range []string{"REQ", "COUNT"} {
			c.Send(fmt.Sprintf(`[%q,"t",%s]`, verb, filters))
			require.Equal(t, "invalid: "+mixed, c.Expect(wire.LabelClosed).Message)
		}
		for _, path := range []string{"/query", "/count"} {
			status, answer := gw.Post("alice", path, "["+filters+"]")
			require.Equal(t, http.StatusBadRequest, status)
			require.JSONEq(t, `{"error":"`+mixed+`"}`, answer)
		}
	}
	status, answer := gw.Post("alice", "/query",
		`[{"search":"bees","search_mode":"prefix"},{"#h":["hive"],"top_level":true}]`)
	require.Equal(t, http.StatusBadRequest, status)
	require.JSONEq(t, `{"error":"`+mixed+`"}`, answer)
	require.Len(t, gw.Search.Queries(), 1)
	require.Empty(t, gw.Fanouts[0].Subscribed)
}

func TestCountsCarryTheirRegisters(t *testing.T) {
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
	// With two filters a client could not tell which one the offset comes from.
	c.Send(`["COUNT","n",{"#p":["x"],"kinds":[3]},{"ids":[]}]`)
	f = c.Expect(wire.LabelCount)
	require.Equal(t, uint64(7), f.Count)
	require.Nil(t, f.HLL)
}

// A banned key is refused in an open community too, and loses its connection.
func TestBannedKeys(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.RevalidateInterval = 20 * time.Millisecond }))
	bob := nostrtest.PubKey("bob")
	here, other := gw.Login(gatewaytest.OpenHost, "bob"), gw.Login(gatewaytest.OpenHost, "alice")
	gw.Search.WithLock(func() { gw.Search.Allow = func(k []byte) bool { return string(k) != string(bob[:]) } })
	code, reason := here.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
	require.Equal(t, "blocked: you are banned from this community", reason)
	again := gw.Dial(gatewaytest.OpenHost)
	again.Auth("bob")
	f := again.Expect(wire.LabelOK)
	require.False(t, f.OK)
	require.Equal(t, "blocked: you are banned from this community", f.Message)
	other.Send(`["COUNT","n",{}]`)
	other.Expect(wire.LabelCount)
}
