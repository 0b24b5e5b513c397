package gatewaytest

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// SlowUser is the test user that SlowLogin authenticates as.
const SlowUser = "slow"

// SlowClient is a client whose socket is read only on demand.
type SlowClient struct {
	conn *client.Conn
	t    *testing.T
}

// SlowLogin authenticates a client with a small receive buffer, sends req and reads its EOSE.
func (h *Harness) SlowLogin(t *testing.T, req string) *SlowClient {
	t.Helper()
	conn, err := h.LoginWithBuffer(t.Context(), SlowUser, 256<<10)
	require.NoError(t, err)
	s := &SlowClient{conn: conn, t: t}
	s.Send(req)
	require.Equal(t, wire.LabelEOSE, s.Next().Label)
	return s
}

// Send sends a text message.
func (s *SlowClient) Send(text string) {
	s.t.Helper()
	require.NoError(s.t, s.conn.Write(s.t.Context(), []byte(text)))
}

// Read returns the next frame or the read error.
func (s *SlowClient) Read() (wire.RelayFrame, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), Timeout)
	defer cancel()
	return s.conn.Read(ctx)
}

// Next returns the next frame and fails the test on error.
func (s *SlowClient) Next() wire.RelayFrame {
	s.t.Helper()
	f, err := s.Read()
	require.NoError(s.t, err)
	return f
}

// LoginWithBuffer authenticates the named test user to the open community on a socket with a
// receive buffer of size bytes. A small buffer lets the gateway notice quickly that the client is
// not reading. The connection closes when the test ends.
func (h *Harness) LoginWithBuffer(ctx context.Context, name string, size int) (*client.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	conn, err := client.Dial(ctx, client.Config{
		URL: "ws://" + OpenHost, Addr: h.Addr, Key: nostrtest.Key(name),
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := h.DialContext(ctx, network, addr)
			if socket, ok := c.(*net.TCPConn); ok {
				err = socket.SetReadBuffer(size)
			}
			return c, err
		},
	})
	if err != nil {
		return nil, err
	}
	h.TB.Cleanup(conn.Close)
	return conn, conn.Authenticate(ctx)
}
