package gateway_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// networkDelay is how long a client takes to connect, and to learn that the gateway has closed a connection.
const networkDelay = 500 * time.Millisecond

// distantConn reports a closed connection as TCP does: writes still succeed, and reads fail after a delay.
type distantConn struct {
	net.Conn
	delay func()
}

func (c distantConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.delay()
	}
	return n, err
}

func (c distantConn) Write(p []byte) (int, error) {
	_, _ = c.Conn.Write(p)
	return len(p), nil
}

func TestKeepAlive_ClientDropsUnusedConnectionBeforeGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		delay := func() { lifecycle.Sleep(t.Context(), networkDelay) }
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			delay()
			conn, err := gw.DialContext(ctx, network, addr)
			return distantConn{conn, delay}, err
		}
		relay := client.NewHTTP(client.Config{URL: "http://" + gatewaytest.OpenHost, Addr: gw.Addr, DialContext: dial})
		// Any status will do. The method is one that net/http does not retry.
		put := func(timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			req, err := http.NewRequestWithContext(ctx, http.MethodPut, relay.URL("/upload"), strings.NewReader("file"))
			require.NoError(t, err)
			req.Close = true
			resp, err := relay.Unauthenticated().Do(req)
			if err != nil {
				return err
			}
			return resp.Body.Close()
		}
		for pause := networkDelay; pause < 20*time.Second; pause += networkDelay {
			// The request gives up while it connects, which leaves an unused connection in the pool.
			require.ErrorIs(t, put(networkDelay/2), context.DeadlineExceeded)
			lifecycle.Sleep(t.Context(), pause)
			require.NoError(t, put(time.Minute), "after a pause of %v", pause)
		}
	})
}
