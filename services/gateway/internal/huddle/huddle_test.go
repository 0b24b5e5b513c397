package huddle

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
	"uuid"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// rosterOf returns a roster whose peers are identified by the revisions at which they joined.
func rosterOf(revision uint64, joined ...uint32) *busv1.HuddleRoster {
	roster := &busv1.HuddleRoster{Revision: revision}
	for _, n := range joined {
		roster.Peers = append(roster.Peers,
			&busv1.HuddlePeer{Admission: uuid.UUID{byte(n)}.String(), Index: n, Revision: uint64(n)})
	}
	return roster
}

func TestChanges_LeaveNoGap(t *testing.T) {
	t.Parallel()
	from := rosterOf(2, 1, 2)
	for _, tt := range []struct {
		to   *busv1.HuddleRoster
		want []string // type, revision, subject and number of peers
	}{
		{rosterOf(3, 1, 2, 3), []string{"joined 3 3 3"}},
		{rosterOf(3, 2), []string{"left 3 1 0"}},
		{rosterOf(5, 2, 3, 5), []string{"joined 3 3 3", "left 4 1 0", "joined 5 5 3"}},
		{rosterOf(4, 1, 2), []string{"roster 4 0 2"}}, // a peer came and went unseen
	} {
		var got []string
		for _, frame := range changes(from, tt.to) {
			var m struct {
				Type     string `json:"type"`
				Revision int    `json:"revision"`
				Index    int    `json:"peer_index"`
				Peers    []any  `json:"peers"`
			}
			require.NoError(t, json.Unmarshal(frame.Body, &m))
			got = append(got, fmt.Sprint(m.Type, " ", m.Revision, m.Index, len(m.Peers)))
		}
		require.Equal(t, tt.want, got)
	}
}

func TestContradicts_DetectsLostHistory(t *testing.T) {
	t.Parallel()
	known := rosterOf(2, 1, 2)
	require.False(t, contradicts(known, nil))
	require.False(t, contradicts(known, known))
	require.False(t, contradicts(rosterOf(3, 2), known))
	require.True(t, contradicts(rosterOf(1, 1), known))
	require.True(t, contradicts(rosterOf(2), known))
}

func TestAllowFrame_LimitsTheSocketsOfOnePerson(t *testing.T) {
	t.Parallel()
	srv, err := New(Config{}, Deps{Meter: noop.Meter{}})
	require.NoError(t, err)
	now := time.Now()
	flood := func(person limit.QuotaOwner, sockets int) (frames int) {
		for range sockets {
			p := &peer{srv: srv, person: person, frames: limit.NewBucket(frameRate, frameBurst)}
			for p.allowFrame(frameUnit, now) {
				frames++
			}
		}
		return frames
	}
	require.Equal(t, personSockets*frameBurst, flood(limit.QuotaOwner{Community: 1, Person: nostr.PubKey{1}}, 100))
	require.Equal(t, frameBurst, flood(limit.QuotaOwner{Community: 1, Person: nostr.PubKey{2}}, 1))
}

// connect returns a greeted peer and its client.
func connect(t *testing.T, srv *Server) (*peer, *websocket.Conn) {
	t.Helper()
	m, err := metrics.New(noop.Meter{})
	require.NoError(t, err)
	upgrader := Upgrader(conn.Upgrader{Log: slog.New(slog.DiscardHandler), Metrics: m, Config: conn.Config{
		FlushFrames: 64, FlushBytes: 1 << 20, WriteTimeout: time.Hour, CloseTimeout: time.Hour,
	}})
	accepted := make(chan *conn.Conn, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, _ := upgrader.Upgrade(r.Context(), w, r, func(int) time.Duration { return 0 })
		accepted <- c
	}))
	t.Cleanup(server.Close)
	client, _, err := websocket.Dial(t.Context(), server.URL, nil) //nolint:bodyclose // Dial closes the body
	require.NoError(t, err)
	p := &peer{srv: srv, conn: <-accepted, protocol: currentProtocol, greeted: true, admission: uuid.New()}
	closed := make(chan struct{})
	p.conn.Start(p, func() { close(closed) })
	t.Cleanup(func() {
		p.Kill()
		_ = client.CloseNow()
		<-closed
	})
	return p, client
}

func TestDeliver_DropsAudioOnlyForSlowListener(t *testing.T) {
	t.Parallel()
	srv, err := New(Config{}, Deps{Meter: noop.Meter{}})
	require.NoError(t, err)
	fast, fastClient := connect(t, srv)
	slow, slowClient := connect(t, srv)
	r := &room{srv: srv, local: map[*peer]struct{}{fast: {}, slow: {}}, gaps: 1, checked: 1}
	r.setRosterLocked(rosterOf(1, 1))
	payload := make([]byte, len(uuid.UUID{})+maxFrameBytes)
	payload[0] = 1

	const frames = 4000 // more than the kernel's buffers hold
	for range frames {
		r.deliver(t.Context(), payload)
		_, _, err := fastClient.Read(t.Context())
		require.NoError(t, err)
	}
	slow.conn.SendControl(textFrame("roster"))
	heard := 0
	for typ := websocket.MessageBinary; typ == websocket.MessageBinary; heard++ {
		typ, _, err = slowClient.Read(t.Context())
		require.NoError(t, err)
	}
	require.Less(t, heard, frames)
}

func FuzzRequest(f *testing.F) {
	f.Add([]byte(`{"type":"auth","event":{"kind":22242},"parent_channel_id":null,"protocol_version":3}`))
	f.Add([]byte(`{"type":"auth","protocol_version":"3"}`))
	f.Fuzz(func(t *testing.T, msg []byte) {
		req := parseRequest(msg)
		if !json.Valid(msg) {
			require.Empty(t, req.Type)
		}
		_, _ = wire.DecodeEvent(req.Event, wire.DefaultLimits())
	})
}

func TestDeliver_WithholdsAudioThatTheRosterDoesNotCover(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		sender byte
		gaps   int
		size   int
	}{
		"sender is not in the roster": {2, 1, maxFrameBytes},
		"roster is unconfirmed":       {1, 2, maxFrameBytes},
		"frame is too large":          {1, 1, maxFrameBytes + 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv, err := New(Config{}, Deps{Meter: noop.Meter{}})
			require.NoError(t, err)
			listener, client := connect(t, srv)
			r := &room{srv: srv, local: map[*peer]struct{}{listener: {}}, gaps: tt.gaps, checked: 1}
			r.setRosterLocked(rosterOf(1, 1))
			payload := make([]byte, len(uuid.UUID{})+tt.size)
			payload[0] = tt.sender
			r.deliver(t.Context(), payload)
			listener.conn.SendEvents(textFrame("next"))
			typ, _, err := client.Read(t.Context())
			require.NoError(t, err)
			require.Equal(t, websocket.MessageText, typ)
		})
	}
}

func TestApply_ClosesAPeerThatTheRosterHasLost(t *testing.T) {
	t.Parallel()
	srv, err := New(Config{}, Deps{Meter: noop.Meter{}})
	require.NoError(t, err)
	lost, client := connect(t, srv)
	r := &room{srv: srv, local: map[*peer]struct{}{lost: {}}}
	r.apply(rosterOf(1, 1))
	require.True(t, lost.closing.Load())
	_, _, err = client.Read(t.Context())
	require.Equal(t, websocket.StatusTryAgainLater, websocket.CloseStatus(err))
	require.ErrorContains(t, err, "admission expired")
}
