package pairing

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

func TestServer_PreemptsBusiestNetworkWhenFull(t *testing.T) {
	m, err := metrics.New(noop.Meter{})
	require.NoError(t, err)
	cfg := conn.Config{Pressure: conn.NewPressure(0), ControlFrames: 8, ControlBytes: 1 << 10}
	s := New(nil, conn.Upgrader{Config: cfg, Log: slog.New(slog.DiscardHandler), Metrics: m},
		ratelimit.New(ratelimit.Config{}))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller := httpapi.Caller{Community: 1, IP: netip.MustParseAddr(r.URL.RawQuery)}
		s.ServeHTTP(w, r.WithContext(httpapi.WithCaller(r.Context(), caller)))
	}))
	defer server.Close()
	defer s.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var devices []*websocket.Conn
	for i := range maxConns + 1 {
		url := fmt.Sprintf("%s?192.0.2.%d", server.URL, i/maxConnsPerIP)
		c, _, err := websocket.Dial(ctx, url, nil) //nolint:bodyclose // the library closes it
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.CloseNow() })
		devices = append(devices, c)
	}
	_, _, err = devices[0].Read(ctx)
	require.Error(t, err)
	require.NoError(t, ctx.Err())
}

func TestServer_RefusesAHandshake(t *testing.T) {
	m, err := metrics.New(noop.Meter{})
	require.NoError(t, err)
	s := New(nil, conn.Upgrader{Log: slog.New(slog.DiscardHandler), Metrics: m}, ratelimit.New(ratelimit.Config{}))
	defer s.Close()
	handshake := func(body string) *httptest.ResponseRecorder {
		ctx := httpapi.WithCaller(t.Context(), httpapi.Caller{Community: 1, IP: netip.MustParseAddr("192.0.2.1")})
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/pair", strings.NewReader(body)))
		return w
	}
	t.Run("with a body", func(t *testing.T) {
		require.Contains(t, handshake("x").Body.String(), "must not have a body")
	})
	t.Run("when full, and no network is busier", func(t *testing.T) {
		for i := range maxConns {
			network := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}), 32)
			_, ok := s.slots.Acquire(limit.QuotaOwner{Community: 1, Network: network}, func() {})
			require.True(t, ok)
		}
		require.Equal(t, http.StatusServiceUnavailable, handshake("").Code)
	})
}
