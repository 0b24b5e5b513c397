package gateway_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func behindProxy(t *testing.T, change func(*gateway.Config), opts ...gatewaytest.Option) *gatewaytest.Harness {
	t.Helper()
	return gatewaytest.New(t, append(opts, gatewaytest.WithConfig(func(c *gateway.Config) {
		c.TrustedProxies = []string{"127.0.0.1"}
		change(c)
	}))...)
}

func statusFrom(gw *gatewaytest.Harness, ip, method, path string) int {
	status, _, _ := gw.Request(method, gatewaytest.OpenHost, path, http.Header{"X-Forwarded-For": {ip}})
	return status
}

// sendRaw opens a connection and writes text to it.
func sendRaw(t *testing.T, gw *gatewaytest.Harness, text string) *bufio.Reader {
	t.Helper()
	c, err := gw.DialContext(t.Context(), "tcp", gw.Addr)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(gatewaytest.Timeout)))
	_, err = io.WriteString(c, text)
	require.NoError(t, err)
	return bufio.NewReader(c)
}

func requireStatusLine(t *testing.T, r *bufio.Reader, status int) {
	t.Helper()
	resp, err := http.ReadResponse(r, nil)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, status, resp.StatusCode)
}

func TestLimits_RequestRateCoversAllRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := behindProxy(t, func(c *gateway.Config) { c.IPRequestRate, c.IPRequestBurst = 1, 1 },
			gatewaytest.WithHTTPBackend(func(http.ResponseWriter, *http.Request) {}))
		for i, route := range []string{
			"GET /", "POST /query", "POST /hooks/x", "GET /" + strings.Repeat("a", 64),
			"GET /.well-known/nostr.json", "GET /a/b",
		} {
			method, path, _ := strings.Cut(route, " ")
			limited := func() bool {
				return statusFrom(gw, "192.0.2."+strconv.Itoa(i), method, path) == http.StatusTooManyRequests
			}
			require.False(t, limited(), route)
			require.Eventually(t, limited, gatewaytest.Timeout, time.Millisecond, route)
		}
	})
}

func TestLimits_ConnectionsAndRequestsPerIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := make(chan struct{})
		gw := behindProxy(t, func(c *gateway.Config) { c.MaxConnectionsPerIP = 1 },
			gatewaytest.WithHTTPBackend(func(http.ResponseWriter, *http.Request) {
				close(started)
				<-t.Context().Done()
			}))
		sendRaw(t, gw, "POST /hooks/x HTTP/1.1\r\nHost: "+gatewaytest.OpenHost+"\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n")
		<-started
		alice := gw.Login(gatewaytest.OpenHost, "alice")
		require.Equal(t, http.StatusTooManyRequests, gw.DialRejected(gatewaytest.ClosedHost).StatusCode)
		require.Equal(t, http.StatusTooManyRequests, statusFrom(gw, "192.0.2.1", http.MethodGet, "/info"))
		require.Equal(t, http.StatusOK, statusFrom(gw, "192.0.2.2", http.MethodGet, "/info"))
		require.NoError(t, alice.WS.CloseNow())
		require.Eventually(t, func() bool {
			_, err := gw.TryDial(gatewaytest.OpenHost)
			return err == nil
		}, gatewaytest.Timeout, 10*time.Millisecond)
	})
}

func TestLimits_StalledBodiesArePreempted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := behindProxy(t, func(*gateway.Config) {})
		token := gatewaytest.Token(t, "mallory", "/query", "[]").Get("Authorization")
		var stalled []*bufio.Reader
		for i := range 256 {
			r := sendRaw(t, gw, fmt.Sprintf("POST /query HTTP/1.1\r\nHost: %s\r\nX-Forwarded-For: 192.0.2.%d\r\n"+
				"Authorization: %s\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n", gatewaytest.OpenHost, i%16, token))
			requireStatusLine(t, r, http.StatusContinue) // the request now holds a reader
			stalled = append(stalled, r)
		}
		status, response := gw.Post("alice", "/count", `[{"kinds":[2]}]`)
		require.Equal(t, http.StatusOK, status, response)
		requireStatusLine(t, stalled[0], http.StatusServiceUnavailable)
	})
}

func TestIdleTimeout_OutlastsLoadBalancers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c, err := gw.DialContext(t.Context(), "tcp", gw.Addr)
		require.NoError(t, err)
		defer c.Close()
		_, err = io.WriteString(c, "GET /health HTTP/1.1\r\nHost: "+gatewaytest.OpenHost+"\r\n\r\n")
		require.NoError(t, err)
		start := time.Now()
		_, err = io.Copy(io.Discard, c)
		require.NoError(t, err)
		require.Greater(t, time.Since(start), 10*time.Minute, "Google Cloud's timeout cannot be changed")
	})
}
