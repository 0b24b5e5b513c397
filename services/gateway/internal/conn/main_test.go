package conn_test

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func config() conn.Config {
	return conn.Config{
		FrameLimit: 1000, QueueFrames: 10, QueueBytes: 1 << 20, ControlFrames: 20, ControlBytes: 1 << 20,
		FlushFrames: 4, FlushBytes: 1 << 20, PingInterval: 30 * time.Second, MissedPongs: 3,
		SlowStrikes: 15, SlowInterval: time.Second, WriteTimeout: 20 * time.Second, CloseTimeout: 10 * time.Second,
	}
}

// handler records the callbacks it receives. Its function fields are optional hooks.
type handler struct {
	messages      chan string
	writableCalls atomic.Int32

	onMessage, onAwaitReplies, onWritable func()
	throttle                              conn.Throttle
}

func (h *handler) OnMessage(text bool, msg []byte) {
	h.messages <- fmt.Sprint(text, " ", string(msg))
	runHook(h.onMessage)
}

func (h *handler) OnTooBig(head []byte) func([]byte) bool {
	h.messages <- fmt.Sprint("too big ", len(head))
	tail := 0
	return func(chunk []byte) bool {
		tail += len(chunk)
		if len(chunk) == 0 {
			h.messages <- fmt.Sprint("tail ", tail)
		}
		return len(chunk) == 0
	}
}

func (h *handler) AwaitReplies() { runHook(h.onAwaitReplies) }

func (h *handler) OnWritable() {
	h.writableCalls.Add(1)
	runHook(h.onWritable)
}

func runHook(f func()) {
	if f != nil {
		f()
	}
}

// peer is the client's end of a served connection.
type peer struct {
	t    *testing.T
	net  net.Conn
	r    *bufio.Reader
	conn *conn.Conn
	h    *handler
	done chan struct{} // closed when the connection has shut down
}

// hijacked is a ResponseWriter that hands over c.
type hijacked struct {
	*httptest.ResponseRecorder
	c         net.Conn
	pipelined []byte // sent together with the handshake
}

func (h hijacked) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	r := bufio.NewReader(io.MultiReader(bytes.NewReader(h.pipelined), h.c))
	_, err := r.Peek(len(h.pipelined))
	return h.c, bufio.NewReadWriter(r, bufio.NewWriter(h.c)), err
}

// serve connects a client through an unbuffered pipe, for use with synctest.
func serve(t *testing.T, cfg conn.Config, h *handler, pipelined ...byte) *peer {
	t.Helper()
	server, client := net.Pipe()
	return upgrade(t, cfg, h, server, client, pipelined)
}

// serveTCP connects a client over loopback TCP.
func serveTCP(t *testing.T, h *handler) *peer {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	server, err := l.Accept()
	require.NoError(t, err)
	return upgrade(t, config(), h, server, client, nil)
}

var noMetrics, _ = metrics.New(noop.Meter{})

func handshake(t *testing.T) *http.Request {
	t.Helper()
	req := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
	req.Header = http.Header{
		"Connection": {"keep-alive, Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"},
		"Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="},
	}
	return req
}

func upgrade(t *testing.T, cfg conn.Config, h *handler, server, client net.Conn, pipelined []byte) *peer {
	t.Helper()
	if h.throttle == nil {
		h.throttle = func(int) time.Duration { return 0 }
	}
	u := &conn.Upgrader{Config: cfg, Log: slog.New(slog.DiscardHandler), Metrics: noMetrics}
	c, err := u.Upgrade(t.Context(), hijacked{httptest.NewRecorder(), server, pipelined}, handshake(t), h.throttle)
	require.NoError(t, err)
	if h.messages == nil {
		h.messages = make(chan string, 100)
	}
	p := &peer{t: t, net: client, r: bufio.NewReader(client), conn: c, h: h, done: make(chan struct{})}
	c.Start(h, func() { close(p.done) })
	t.Cleanup(func() {
		client.Close()
		<-p.done
	})
	return p
}

// read returns the next frame's opcode and payload.
func (p *peer) read() (byte, string) {
	p.t.Helper()
	var h [2]byte
	_, err := io.ReadFull(p.r, h[:])
	require.NoError(p.t, err)
	require.Equal(p.t, byte(0x80), h[0]&0xf0, "want FIN and no reserved bits")
	require.Zero(p.t, h[1]&0x80, "servers must not mask")
	n := int(h[1])
	if n == 126 {
		var b [2]byte
		_, err := io.ReadFull(p.r, b[:])
		require.NoError(p.t, err)
		n = int(binary.BigEndian.Uint16(b[:]))
	}
	payload := make([]byte, n)
	_, err = io.ReadFull(p.r, payload)
	require.NoError(p.t, err)
	return h[0] & 0x0f, string(payload)
}

const (
	opText  = 1
	opClose = 8
	opPing  = 9
	opPong  = 10
)

// write sends an unfragmented frame.
func (p *peer) write(opcode byte, payload string) {
	p.t.Helper()
	p.send(frame(0x80|opcode, payload))
}

// send writes raw bytes.
func (p *peer) send(wire []byte) {
	p.t.Helper()
	_, err := p.net.Write(wire)
	require.NoError(p.t, err)
}

// closeCode requires a close frame and returns its code.
func (p *peer) closeCode() int {
	p.t.Helper()
	op, payload := p.read()
	require.Equal(p.t, byte(opClose), op)
	return int(binary.BigEndian.Uint16([]byte(payload)))
}

func text(s string) wsframe.Frame { return wsframe.Text([]byte(s), nil) }

func (p *peer) requireEOF() {
	p.t.Helper()
	_, err := p.r.ReadByte()
	require.ErrorIs(p.t, err, io.EOF)
}
