package gatewaytest

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/gateway"
)

// New starts a gateway with, by default, one replica of each backend, and waits until it has connected
// to them. Everything stops when the test ends.
//
// New must be called inside synctest.Test, and panics otherwise. Clients connect without sockets, so the
// clock advances only while everything waits, and no timeout depends on the machine's speed.
func New(tb testing.TB, opts ...Option) *Harness {
	tb.Helper()
	synctest.Wait()
	// net/http sleeps for half a second after it rejects a body, and the clock stops when the test ends.
	tb.Cleanup(func() { lifecycle.Sleep(context.WithoutCancel(tb.Context()), time.Second) })
	h := start(tb, bufconn.Listen(256<<10), gateway.DefaultConfig(), opts)
	synctest.Wait()
	return h
}

// NewTCP is like New, but runs on the real clock and listens on loopback. Use it only to test what the
// kernel's sockets do. It turns off or lengthens the timeouts that a stalled machine could trigger.
func NewTCP(tb testing.TB, opts ...Option) *Harness {
	tb.Helper()
	cfg := gateway.DefaultConfig()
	cfg.Listen = "127.0.0.1:0"
	cfg.AuthTimeout = 0
	cfg.PingInterval = 0
	cfg.RevalidateInterval = 0
	cfg.SlowStrikes = 600
	cfg.AttachTimeout = Timeout
	cfg.RPCTimeout = Timeout
	cfg.SubmitTimeout = Timeout
	cfg.SubmitWait = Timeout
	cfg.OverloadWait = Timeout
	return start(tb, nil, cfg, opts)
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

// DialContext opens a client's connection to the gateway, whose address is h.Addr.
func (h *Harness) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if h.listener != nil {
		return h.listener.DialContext(ctx)
	}
	return (&net.Dialer{Timeout: Timeout}).DialContext(ctx, network, addr)
}

// HTTPClient returns a client that opens a connection to the gateway for each request.
func (h *Harness) HTTPClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: h.DialContext}}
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
