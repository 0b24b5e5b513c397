package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// never is a delay that outlasts every test.
const never = 24 * time.Hour

// idle describes one human that only connects.
const idle = `
run_id = "test"
shape.channels_per_community = 30
population.humans = 1
human = {messages_per_hour = 0, typing_per_hour = 0, reactions_per_hour = 0, presence_interval_secs = 1e9}
agent = {query_interval_secs = 0, events_per_hour = 0, observer_frames_per_hour = 0}
ramp = [{users = 1, hold_secs = 50}]
`

// reaction is how the relay handles a request. The zero value is immediate success.
type reaction struct {
	delay  time.Duration
	reject string
	status int // for HTTP
	replay int // events to send before EOSE
	// closeLater sends CLOSED a second after EOSE.
	closeLater bool
}

// fakeRelay is an in-memory relay, so that tests can use the real timeouts with a fake clock. Its
// hooks are optional and run one at a time.
type fakeRelay struct {
	// react receives a frame, or the path and body of an HTTP request.
	react func(request string) reaction
	// copies returns the delay of each copy of the nth delivery.
	copies func(n int) []time.Duration
	// answer returns the events that POST /query finds.
	answer func(filters string) []*nostr.Event

	ctx        context.Context
	conns      chan net.Conn
	mu         sync.Mutex
	subs       map[fakeSub][]nostr.Filter
	deliveries int
	requests   []string
}

type fakeSub struct {
	conn *websocket.Conn
	id   string
}

// on applies r to the requests that contain text. If nth is not empty, it applies r to only those
// occurrences, counting from 1.
func on(text string, r reaction, nth ...int) *fakeRelay {
	n := 0
	return &fakeRelay{react: func(request string) reaction {
		if strings.Contains(request, text) {
			if n++; len(nth) == 0 || slices.Contains(nth, n) {
				return r
			}
		}
		return reaction{}
	}}
}

// serve calls test in a synctest bubble, with a scenario that targets f.
func (f *fakeRelay) serve(t *testing.T, settings []string, test func(context.Context, *scenario.Scenario)) {
	t.Helper()
	s, err := scenario.Parse("idle", idle, settings...)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		f.ctx, f.conns, f.subs = t.Context(), make(chan net.Conn, 100), map[fakeSub][]nostr.Filter{}
		server := &http.Server{Handler: f}
		go server.Serve(f)
		t.Cleanup(func() { server.Close() })
		s.Target.Dial = func(context.Context, nostr.PubKey, string) (net.Conn, error) {
			near, far := net.Pipe()
			f.conns <- far
			return near, nil
		}
		test(t.Context(), s)
	})
}

func (f *fakeRelay) run(t *testing.T, settings ...string) (r *report.Report) {
	t.Helper()
	f.serve(t, settings, func(ctx context.Context, s *scenario.Scenario) { r = Run(ctx, s, Options{}) })
	return r
}

func (f *fakeRelay) matching(text string) []string {
	return slices.DeleteFunc(slices.Clone(f.requests), func(r string) bool { return !strings.Contains(r, text) })
}

func (f *fakeRelay) Addr() net.Addr { return &net.TCPAddr{} }
func (f *fakeRelay) Close() error   { return nil }

func (f *fakeRelay) Accept() (net.Conn, error) {
	select {
	case conn := <-f.conns:
		return conn, nil
	case <-f.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (f *fakeRelay) decide(request string) reaction {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.requests = append(f.requests, request); f.react == nil {
		return reaction{}
	}
	return f.react(request)
}

func (f *fakeRelay) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.Header.Get("Upgrade") != "" {
		if conn, err := websocket.Accept(w, req, nil); err == nil {
			f.serveSocket(conn)
		}
		return
	}
	body, _ := io.ReadAll(req.Body)
	r := f.decide(req.URL.Path + string(body))
	lifecycle.Sleep(f.ctx, r.delay)
	switch {
	case r.status != 0:
		w.WriteHeader(r.status)
		fmt.Fprintf(w, `{"error":%q}`, r.reject)
	case strings.HasPrefix(req.URL.Path, "/api/"):
		fmt.Fprint(w, `{"token":"session"}`)
	case strings.Contains(string(body), "top_level"):
		bounds := nostr.Event{Content: `{"has_more":true,"next_cursor":{"created_at":7,"id":"older"}}`}
		fmt.Fprintf(w, "[%s]", bounds.AppendJSON(nil))
	case req.URL.Path == "/events":
		fmt.Fprint(w, `{"accepted":true}`)
	case req.URL.Path == "/count":
		fmt.Fprint(w, `{"count":0}`)
	case f.answer != nil:
		f.mu.Lock()
		defer f.mu.Unlock()
		var events []string
		for _, event := range f.answer(string(body)) {
			events = append(events, string(event.AppendJSON(nil)))
		}
		fmt.Fprintf(w, "[%s]", strings.Join(events, ","))
	default:
		fmt.Fprint(w, "[]")
	}
}

func (f *fakeRelay) serveSocket(conn *websocket.Conn) {
	defer conn.CloseNow()
	conn.SetReadLimit(-1)
	f.send(conn, 0, wire.AppendAuth(nil, "challenge"))
	for {
		_, data, err := conn.Read(f.ctx)
		if err != nil {
			return
		}
		var parts []json.RawMessage
		json.Unmarshal(data, &parts)
		r, sub := f.decide(string(data)), fakeSub{conn, strings.Trim(string(parts[1]), `"`)}
		f.mu.Lock()
		switch string(parts[0]) {
		case `"REQ"`:
			if r.reject != "" {
				f.send(conn, 0, wire.AppendClosed(nil, sub.id, r.reject))
				break
			}
			for _, raw := range parts[2:] {
				filter, _ := wire.DecodeFilter(raw, wire.DefaultLimits())
				f.subs[sub] = append(f.subs[sub], filter)
			}
			stored := slices.Repeat([][]byte{wire.AppendEvent(nil, sub.id, new(nostr.Event).AppendJSON(nil))}, r.replay)
			stored = append(stored, wire.AppendEOSE(nil, sub.id))
			if strings.Contains(string(parts[2]), `"cursor"`) {
				stored = append(stored, wire.AppendCursor(nil, sub.id, "cursor"))
			}
			f.send(conn, r.delay, stored...)
			if r.closeLater {
				f.send(conn, time.Second, wire.AppendClosed(nil, sub.id, "error: lagged"))
			}
		case `"READ"`:
			f.send(conn, r.delay, wire.AppendEOSE(nil, sub.id))
		case `"CLOSE"`:
			delete(f.subs, sub)
		default:
			event, _ := wire.DecodeEvent(parts[1], wire.DefaultLimits())
			f.send(conn, r.delay, wire.AppendOK(nil, event.ID, r.reject == "", r.reject))
			if r.reject == "" {
				f.broadcast(event)
			}
		}
		f.mu.Unlock()
	}
}

func (f *fakeRelay) broadcast(event *nostr.Event) {
	for sub, filters := range f.subs {
		if !slices.ContainsFunc(filters, func(filter nostr.Filter) bool { return filter.Match(event) }) {
			continue
		}
		delays := []time.Duration{0}
		if f.deliveries++; f.copies != nil {
			delays = f.copies(f.deliveries)
		}
		for _, delay := range delays {
			f.send(sub.conn, delay, wire.AppendEvent(nil, sub.id, event.AppendJSON(nil)))
		}
	}
}

func (f *fakeRelay) send(conn *websocket.Conn, delay time.Duration, frames ...[]byte) {
	go func() {
		if lifecycle.Sleep(f.ctx, delay) {
			for _, frame := range frames {
				conn.Write(f.ctx, websocket.MessageText, frame)
			}
		}
	}()
}
