package gatewaytest

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc/test/bufconn"

	"github.com/apiary-relay/apiary/services/gateway"
)

// NewInMemory is like New, but the harness's clients connect without sockets. The gateway can then run
// inside synctest.Test, whose clock does not depend on the machine's speed. Use it for a test that must
// act before a timeout expires or a rate limit refills.
func NewInMemory(tb testing.TB, opts ...Option) *Harness {
	tb.Helper()
	return New(tb, append(opts, func(h *Harness, _ *gateway.Config) { h.listener = bufconn.Listen(256 << 10) })...)
}

// startGateway runs h.Service until the test ends, and sets h.Addr.
func (h *Harness) startGateway() {
	if h.listener == nil {
		h.run("gateway", h.Service.Run)
	} else {
		h.run("gateway", func(ctx context.Context, ready func()) error {
			return h.Service.Serve(ctx, loopbackListener{h.listener}, ready)
		})
	}
	h.Addr = h.Service.Addr().String()
}

// dial opens a client's connection to the gateway.
func (h *Harness) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if h.listener != nil {
		return h.listener.DialContext(ctx)
	}
	return (&net.Dialer{Timeout: Timeout}).DialContext(ctx, network, addr)
}

// loopbackListener gives its clients the address 127.0.0.1, so that the limits per IP address apply.
type loopbackListener struct{ net.Listener }

func (l loopbackListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return loopbackConn{c}, nil
}

type loopbackConn struct{ net.Conn }

func (loopbackConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
