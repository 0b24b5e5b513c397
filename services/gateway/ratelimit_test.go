package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

const quotaMessage = "rate-limited: quota exceeded; retry in 1s"

func TestGateway_RejectsRequestsOverRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.EventRate, c.EventBurst, c.ReqRate, c.ReqBurst = 2, 1, 2, 1
		}))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		const total = 6
		for i := range total {
			c.Publish(nostrtest.Event(t, "alice", nostrtest.Content(strconv.Itoa(i))))
		}
		accepted := 0
		for range total {
			ok := c.Expect(wire.LabelOK)
			if ok.OK {
				accepted++
			} else {
				require.Equal(t, quotaMessage, ok.Message)
			}
		}
		require.Less(t, accepted, total)
		require.Len(t, gw.Ingests[0].Received(), accepted)

		for i := range total {
			c.Send(fmt.Sprintf(`["REQ","s%d",{"kinds":[1]}]`, i))
		}
		opened := 0
		for range total {
			if f := c.Next(); f.Label == wire.LabelEOSE {
				opened++
			} else {
				require.Equal(t, wire.LabelClosed, f.Label)
				require.Equal(t, quotaMessage, f.Message)
			}
		}
		require.Less(t, opened, total)
		for range total {
			c.Send(`["COUNT","c",{"kinds":[1]}]`)
		}
		counted := 0
		for range total {
			if f := c.Next(); f.Label == wire.LabelCount {
				counted++
			} else {
				require.Equal(t, wire.LabelClosed, f.Label)
				require.Equal(t, quotaMessage, f.Message)
			}
		}
		require.Less(t, counted, total)

		other := gw.Login(gatewaytest.OpenHost, "bob")
		other.Send(`["REQ","s",{"kinds":[1]}]`)
		other.ExpectEOSE("s")
	})
}

// Reconnecting does not reset the penalty, and other clients on the same IP are unaffected.
func TestGateway_ThrottlesAfterViolations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.ViolationRate, c.ViolationBurst = 1, 1
		}))
		good := gw.Login(gatewaytest.OpenHost, "alice")
		for range 2 {
			c := gw.Login(gatewaytest.OpenHost, "bob")
			for range 2 {
				c.Send(`["REQ",`)
				require.True(t, strings.HasPrefix(c.Expect(wire.LabelNotice).Message, "invalid: "))
			}
			start := time.Now()
			c.Send(`["REQ","s",{"kinds":[1]}]`)
			good.Send(`["REQ","s",{"kinds":[1]}]`)
			good.ExpectEOSE("s")
			require.Empty(t, c.Frames, "the misbehaving client should be delayed")
			c.ExpectEOSE("s")
			require.GreaterOrEqual(t, time.Since(start), 200*time.Millisecond)
		}
	})
}

func TestGateway_ThrottlesSmallFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.ReadRate, c.ReadBurst = 4<<10, 4<<10 }))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		start := time.Now()
		for range 10 { // each frame is charged 1 KiB
			c.Send(`["CLOSE","s"]`)
		}
		c.Send(`["REQ","a",{"kinds":[1]}]`)
		c.ExpectEOSE("a")
		c.Send(`["REQ","b",{"kinds":[1]}]`) // the delay applies to the next read
		c.ExpectEOSE("b")
		// The excess costs at least the longest pause.
		require.GreaterOrEqual(t, time.Since(start), time.Second)
	})
}

func TestGateway_ThrottlesExcessBytesPerIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.IPReadRate, c.IPReadBurst = 4<<10, 4<<10
		}))
		c, light := gw.Login(gatewaytest.OpenHost, "alice"), gw.Login(gatewaytest.OpenHost, "bob")
		flood := time.Now()
		for range 64 { // at 1 KiB each, more than the connection and IP bursts combined
			c.Send(`["CLOSE","s"]`)
		}
		c.Send(`["REQ","a",{"kinds":[1]}]`)
		light.Send(`["REQ","a",{"kinds":[1]}]`)
		light.ExpectEOSE("a")
		require.Empty(t, c.Frames, "the flooding client should be delayed")
		c.ExpectEOSE("a")
		require.GreaterOrEqual(t, time.Since(flood), 200*time.Millisecond)
	})
}

func TestGateway_LimitsSignInsPerNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithHTTPBackend(func(http.ResponseWriter, *http.Request) {}))
		attempt := func() string {
			_, _, response := gw.Request(http.MethodPost, gatewaytest.OpenHost, "/oauth/device", nil)
			return response
		}
		for range 600 {
			require.Empty(t, attempt())
		}
		require.Contains(t, attempt(), "too many sign-ins")
	})
}

func TestGateway_LimitsInvitesOverWebSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		created := make(chan struct{}, 11)
		gw := gatewaytest.New(t,
			gatewaytest.WithHTTPBackend(func(http.ResponseWriter, *http.Request) { created <- struct{}{} }))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		for range cap(created) {
			c.Send(`["REQ","s",{"kinds":[28935]}]`)
			c.ExpectEOSE("s")
		}
		require.Len(t, created, 10)
	})
}

func TestGateway_LimitsConcurrentCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxCounts = 32
		gw := gatewaytest.New(t)
		blocked, release := context.WithCancel(t.Context())
		defer release()
		gw.Search.WithLock(func() {
			gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) {
				<-blocked.Done()
				return 0, nil
			}
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		for range maxCounts + 1 {
			c.Send(`["COUNT","c",{}]`)
		}
		require.Equal(t, quotaMessage, c.Expect(wire.LabelClosed).Message)
		release()
		for range maxCounts {
			c.Expect(wire.LabelCount)
		}
		c.ExpectOpen()
	})
}
