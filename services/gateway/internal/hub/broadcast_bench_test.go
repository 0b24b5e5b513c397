package hub_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// recipient is a subscribed loopback connection whose client discards everything it reads.
type recipient struct {
	conn     *conn.Conn
	id       string
	prefix   []byte
	writable chan struct{}
	ready    chan struct{} // closed when the client's first message arrives
}

func (r *recipient) OnMessage(bool, []byte)            { close(r.ready) }
func (r *recipient) OnTooBig([]byte) func([]byte) bool { return nil }
func (r *recipient) AwaitReplies()                     {}
func (r *recipient) OnWritable() {
	select {
	case r.writable <- struct{}{}:
	default:
	}
}

type hijacked struct {
	*httptest.ResponseRecorder
	c net.Conn
}

func (h hijacked) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return h.c, bufio.NewReadWriter(bufio.NewReader(h.c), bufio.NewWriter(io.Discard)), nil
}

// BenchmarkBroadcast delivers batches of 500-byte events to n connections. The clients read in the
// same process, so their CPU time is included.
func BenchmarkBroadcast(b *testing.B) {
	for _, n := range []int{1, 100, 1000} {
		for _, ids := range []string{"shared ID", "distinct IDs"} {
			for _, batch := range []int{1, 8, 64} {
				b.Run(fmt.Sprintf("%d connections/%s/batches of %d", n, ids, batch), func(b *testing.B) {
					broadcast(b, n, batch, ids == "distinct IDs")
				})
			}
		}
	}
}

func broadcast(b *testing.B, n, length int, ownIDs bool) {
	b.Helper()
	l, err := new(net.ListenConfig).Listen(b.Context(), "tcp", "127.0.0.1:0")
	require.NoError(b, err)
	defer l.Close()
	m, err := metrics.New(noop.NewMeterProvider().Meter(""))
	require.NoError(b, err)
	read := &counter{done: make(chan struct{})}
	var wg sync.WaitGroup
	var all []*recipient
	for i := range n {
		client, err := new(net.Dialer).DialContext(b.Context(), "tcp", l.Addr().String())
		require.NoError(b, err)
		wg.Go(func() {
			_, _ = io.CopyBuffer(struct{ io.Writer }{read}, struct{ io.Reader }{client}, make([]byte, 64<<10))
		})
		defer client.Close()
		r := &recipient{id: "sub", writable: make(chan struct{}, 1), ready: make(chan struct{})}
		if ownIDs {
			r.id = "sub" + strconv.Itoa(i)
		}
		r.prefix = hub.Prefix(r.id)
		r.accept(b, l, m)
		wg.Add(1)
		r.conn.Start(r, wg.Done)
		_, err = client.Write([]byte{0x81, 0x80, 0, 0, 0, 0})
		require.NoError(b, err)
		<-r.ready
		all = append(all, r)
	}
	raw := []byte(`{"content":"` + strings.Repeat("x", 486) + `"}`)

	want := int64(0)
	b.ReportAllocs()
	for b.Loop() {
		events := make([]*hub.Event, length)
		for i := range events {
			events[i] = hub.NewEvent(raw)
		}
		batch := hub.NewBatch(events...)
		for _, r := range all {
			for _, f := range batch.Frames(r.id, r.prefix) {
				want += int64(f.Size())
				for !r.conn.SendEvents(f) {
					r.conn.NotifyWritable()
					<-r.writable
				}
			}
		}
	}
	read.await(want)
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n*length), "ns/delivery")
	for _, r := range all {
		r.conn.Kill()
	}
	wg.Wait()
}

func (r *recipient) accept(b *testing.B, l net.Listener, m *metrics.Metrics) {
	b.Helper()
	nc, err := l.Accept()
	require.NoError(b, err)
	req := httptest.NewRequestWithContext(b.Context(), http.MethodGet, "/", nil)
	for k, v := range map[string]string{
		"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
		"Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
	} {
		req.Header.Set(k, v)
	}
	u := conn.Upgrader{Metrics: m, Config: conn.Config{
		FrameLimit: 1 << 20, QueueFrames: 1000, QueueBytes: 8 << 20, ControlFrames: 100, ControlBytes: 1 << 20,
		FlushFrames: 64, FlushBytes: 1 << 20, MissedPongs: 3, SlowStrikes: 1 << 20, SlowInterval: time.Second,
		WriteTimeout: time.Minute, CloseTimeout: time.Second,
	}}
	r.conn, err = u.Upgrade(b.Context(), hijacked{httptest.NewRecorder(), nc}, req, func(int) time.Duration { return 0 })
	require.NoError(b, err)
}

// counter is a writer that counts bytes and signals when a target is reached.
type counter struct {
	n    atomic.Int64
	want atomic.Int64 // 0 until await is called
	done chan struct{}
	once sync.Once
}

func (c *counter) Write(p []byte) (int, error) {
	n := c.n.Add(int64(len(p)))
	if want := c.want.Load(); want > 0 && n >= want {
		c.once.Do(func() { close(c.done) })
	}
	return len(p), nil
}

func (c *counter) await(want int64) {
	c.want.Store(want)
	if c.n.Load() < want {
		<-c.done
	}
}
