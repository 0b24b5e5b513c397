package clientcmd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

func note(t *testing.T, content string, createdAt int64) *nostr.Event {
	t.Helper()
	return nostrtest.Event(t, "alice", nostrtest.Content(content), nostrtest.CreatedAt(createdAt))
}

// startRelay starts a scripted relay and returns Alice's configuration for it.
func startRelay(t *testing.T, scripts ...func(relaytest.Conn)) client.Config {
	t.Helper()
	return client.Config{URL: relaytest.Start(t, scripts...), Key: nostrtest.Key("alice")}
}

// serveEvents returns a script that responds to one REQ with stored and then live events.
func serveEvents(stored []*nostr.Event, live ...*nostr.Event) func(relaytest.Conn) {
	return func(r relaytest.Conn) {
		r.Authenticate()
		r.SendEvents(r.ReplyStored(stored...).SubID, live...)
		r.Wait()
	}
}

// serveVerdict returns a script that responds to one EVENT.
func serveVerdict(accepted bool, message string) func(relaytest.Conn) {
	return func(r relaytest.Conn) {
		r.Authenticate()
		r.ReplyOK(accepted, message)
		r.Wait()
	}
}

// lineWriter lets a test wait for each line of output.
type lineWriter struct {
	lines   chan string
	mu      sync.Mutex
	partial []byte
}

func newLineWriter() *lineWriter { return &lineWriter{lines: make(chan string, 64)} }

func (l *lineWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partial = append(l.partial, p...)
	for {
		line, rest, found := bytes.Cut(l.partial, []byte("\n"))
		if !found {
			return len(p), nil
		}
		l.lines <- string(line)
		l.partial = rest
	}
}

func (l *lineWriter) next(t *testing.T) string {
	t.Helper()
	select {
	case line := <-l.lines:
		return line
	case <-time.After(20 * time.Second):
		require.FailNow(t, "nothing was printed")
		return ""
	}
}

// listen runs Listen until the test ends.
func listen(t *testing.T, cfg client.Config, filter nostr.Filter, history int, out Output) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- Listen(ctx, cfg, filter, history, out) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
}

func TestListen_PrintsEachEventOnceAcrossReconnects(t *testing.T) {
	now := time.Now().Unix()
	old, one, two := note(t, "old", now-3), note(t, "one", now-2), note(t, "two", now-1)
	missed, last := note(t, "missed", now-1), note(t, "last", now)
	cfg := startRelay(t,
		func(r relaytest.Conn) {
			r.Authenticate()
			req := r.ReplyStored(one, old)
			if len(req.Filters) != 2 || *req.Filters[0].Limit != 1 || *req.Filters[1].Since > now-600 {
				t.Errorf("unexpected filters in first REQ: %v", req.Filters)
			}
			r.SendEvents(req.SubID, two)
		},
		func(r relaytest.Conn) {
			r.Authenticate()
			req := r.ReplyStored(two, missed, one, old)
			if len(req.Filters) != 1 || *req.Filters[0].Since > now-600 {
				t.Errorf("unexpected filters in second REQ: %v", req.Filters)
			}
			r.Send(wire.AppendClosed(nil, req.SubID, "error: lagged, resubscribe"))
			r.SendEvents(r.ReplyStored(last, two, missed, one, old).SubID, last)
			r.Wait()
		},
	)
	stdout, stderr := newLineWriter(), newLineWriter()
	listen(t, cfg, nostr.Filter{}, 1, Output{Stdout: stdout, Stderr: stderr})

	for _, want := range []string{"one", "two", "missed", "last"} {
		require.Contains(t, stdout.next(t), want)
	}
	require.Equal(t, "listening on "+cfg.URL, stderr.next(t))
	require.Contains(t, stderr.next(t), "listen: connection lost; retrying in")
	require.Equal(t, "listening again", stderr.next(t))
	require.Empty(t, stdout.lines)
}

func TestListen_StopsWhenAuthenticationFails(t *testing.T) {
	cfg := startRelay(t, func(r relaytest.Conn) {
		r.Send(wire.AppendAuth(nil, "challenge"))
		r.ReplyOK(false, "restricted: not a member")
		r.Wait()
	})
	err := Listen(t.Context(), cfg, nostr.Filter{}, 0, Output{Stderr: io.Discard})
	require.ErrorIs(t, err, client.ErrAuth)
	require.EqualError(t, err,
		"listen as "+cfg.Key.PubKey().String()+": authentication failed: restricted: not a member")
}

func TestListen_ReportsRevocationOnce(t *testing.T) {
	cfg := startRelay(t, func(r relaytest.Conn) {
		r.Authenticate()
		req := r.Read()
		r.Send(wire.AppendNotice(nil, "maintenance soon"))
		r.Send(wire.AppendNotice(nil, "blocked: banned"))
		r.Send(wire.AppendClosed(nil, req.SubID, "blocked: banned"))
		r.Wait()
	})
	var stderr strings.Builder
	require.ErrorContains(t, Listen(t.Context(), cfg, nostr.Filter{}, 0, Output{Stderr: &stderr}), "blocked: banned")
	require.Equal(t, "notice: maintenance soon\n", stderr.String())
}

func TestListen_StopsWhenOutputFails(t *testing.T) {
	cfg := startRelay(t, serveEvents(nil, note(t, "hello", 1)))
	reader, writer := io.Pipe()
	reader.Close()
	err := Listen(t.Context(), cfg, nostr.Filter{}, 0, Output{Stdout: writer, Stderr: io.Discard})
	require.ErrorIs(t, err, io.ErrClosedPipe)
}

func TestListen_IgnoresForgeries(t *testing.T) {
	genuine, forged := note(t, "genuine", time.Now().Unix()), note(t, "forged", time.Now().Unix())
	forged.Content = "tampered"
	cfg, stdout := startRelay(t, serveEvents(nil, forged, genuine)), newLineWriter()
	listen(t, cfg, nostr.Filter{}, 0, Output{Stdout: stdout, Stderr: io.Discard, JSON: true})
	require.Equal(t, string(genuine.AppendJSON(nil)), stdout.next(t))
}

func TestPublish_RetriesUntilFinalVerdict(t *testing.T) {
	cfg := startRelay(t,
		func(r relaytest.Conn) { r.Authenticate(); r.Read() }, // disconnects without an OK
		serveVerdict(false, "error: try again"),
		serveVerdict(true, "duplicate: already stored"),
	)
	event := &nostr.Event{Kind: nostr.KindText, Content: "hello"}
	message, err := Publish(t.Context(), cfg, event, io.Discard)
	require.NoError(t, err)
	require.Equal(t, "duplicate: already stored", message)
	require.NoError(t, event.Verify())
}

func TestPublish_ReportsSanitizedRejection(t *testing.T) {
	cfg := startRelay(t, serveVerdict(false, "restricted: \x1b[31mno"))
	_, err := Publish(t.Context(), cfg, &nostr.Event{Kind: nostr.KindChat}, io.Discard)
	require.ErrorAs(t, err, new(*client.RejectedError))
	require.EqualError(t, err, "publish as "+cfg.Key.PubKey().String()+": restricted: \uFFFD[31mno")
}

func TestQuery_OrderDependsOnFormat(t *testing.T) {
	newer, older := note(t, "newer", 2), note(t, "older\nsecond line", 1)
	script := serveEvents([]*nostr.Event{newer, older})
	cfg := startRelay(t, script, script)

	var asText, asJSON strings.Builder
	require.NoError(t, Query(t.Context(), cfg, nostr.Filter{}, Output{Stdout: &asText}))
	require.Regexp(t, `(?s)older\n +second line\n.*newer\n$`, asText.String())
	require.NoError(t, Query(t.Context(), cfg, nostr.Filter{}, Output{Stdout: &asJSON, JSON: true}))
	require.Equal(t, string(newer.AppendJSON(nil))+"\n"+string(older.AppendJSON(nil))+"\n", asJSON.String())
}

func TestOpError_ExplainsNetworkErrors(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want string
	}{
		{errors.Join(client.ErrClosed, syscall.ECONNRESET), "connection lost"},
		{websocket.CloseError{Code: websocket.StatusGoingAway}, "relay closed the connection (1001 GoingAway)"},
		{
			&net.OpError{Err: syscall.ECONNREFUSED},
			"connect to ws://team.example at lb:80: connection refused; check that the relay is running on this port",
		},
		{
			&net.OpError{Err: &net.DNSError{Name: "team.example", IsNotFound: true}},
			"host team.example not found; use --connect HOST:PORT if it is not in DNS yet",
		},
		{errors.New("other"), "other"},
	} {
		cfg := client.Config{URL: "ws://team.example", Addr: "lb:80"}
		require.EqualError(t, &opError{"query", cfg, tt.err}, "query: "+tt.want)
	}
}

func TestDedupKey_ChangesWhenReminderIsDue(t *testing.T) {
	due := time.Unix(1_800_000_000, 0)
	reminder := &nostr.Event{Kind: nostr.KindReminder, Tags: nostr.Tags{{"not_before", "1800000000"}}}
	for offset, want := range map[time.Duration]bool{
		-time.Hour: false, -time.Minute: false, -time.Second: true, time.Hour: true,
	} {
		require.Equal(t, dedupKey{due: want}, dedupKeyOf(reminder, due.Add(offset)), offset)
	}
	for _, neverDue := range []*nostr.Event{
		{Kind: nostr.KindText, Tags: reminder.Tags},
		{Kind: nostr.KindReminder},
		{Kind: nostr.KindReminder, Tags: nostr.Tags{{"not_before", "soon"}}},
	} {
		require.Equal(t, dedupKey{}, dedupKeyOf(neverDue, due.Add(time.Hour)))
	}
}
