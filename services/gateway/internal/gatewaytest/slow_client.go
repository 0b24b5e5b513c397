package gatewaytest

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// SlowUser is the test user that SlowLogin authenticates as.
const SlowUser = "slow"

// SlowClient is a client whose socket is read only on demand.
type SlowClient struct {
	WS *websocket.Conn
	t  *testing.T
}

// SlowLogin authenticates a client with a small receive buffer, sends req and reads its EOSE.
func (h *Harness) SlowLogin(t *testing.T, req string) *SlowClient {
	t.Helper()
	ws, resp, err := websocket.Dial(t.Context(), "ws://"+h.Addr,
		&websocket.DialOptions{Host: OpenHost, HTTPClient: SmallBufferClient(256 << 10)})
	require.NoError(t, err)
	if resp.Body != nil {
		defer resp.Body.Close()
	}
	ws.SetReadLimit(-1)
	t.Cleanup(func() { ws.CloseNow() })
	s := &SlowClient{WS: ws, t: t}
	challenge := s.Next().Message
	ev := nostrtest.Auth(t, SlowUser, challenge, "ws://"+OpenHost, time.Now().Unix())
	s.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(ev))))
	require.True(t, s.Next().OK)
	s.Send(req)
	require.Equal(t, wire.LabelEOSE, s.Next().Label)
	return s
}

// Send sends a text message.
func (s *SlowClient) Send(text string) {
	s.t.Helper()
	require.NoError(s.t, s.WS.Write(s.t.Context(), websocket.MessageText, []byte(text)))
}

// Read returns the next frame or the read error.
func (s *SlowClient) Read() (wire.RelayFrame, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), Timeout)
	defer cancel()
	_, b, err := s.WS.Read(ctx)
	if err != nil {
		return wire.RelayFrame{}, err
	}
	return wire.DecodeRelay(b)
}

// Next returns the next frame and fails the test on error.
func (s *SlowClient) Next() wire.RelayFrame {
	s.t.Helper()
	f, err := s.Read()
	require.NoError(s.t, err)
	return f
}

// SmallBufferClient returns an HTTP client whose sockets have a receive buffer of size bytes, so
// that the gateway soon notices when they are not read.
func SmallBufferClient(size int) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return c, c.(*net.TCPConn).SetReadBuffer(size)
		},
	}}
}
