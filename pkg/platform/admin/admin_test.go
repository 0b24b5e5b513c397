package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var discard = slog.New(slog.DiscardHandler)

func newHealth(t *testing.T, log *slog.Logger) *admin.Health {
	t.Helper()
	h, err := admin.NewHealth(log, noop.Meter{})
	require.NoError(t, err)
	return h
}

func get(t *testing.T, s *admin.Server, path string) (code int, body string) {
	t.Helper()
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://[::1]"+path, http.NoBody))
	return w.Code, w.Body.String()
}

func TestServer_ProbesReflectState(t *testing.T) {
	h := newHealth(t, discard)
	s := admin.NewServer(admin.Config{}, admin.Deps{Log: discard, Health: h})
	requireState := func(wantCode int, want string) {
		t.Helper()
		code, body := get(t, s, "/readyz")
		require.Equal(t, wantCode, code)
		require.Equal(t, want+"\n", body)
		code, _ = get(t, s, "/healthz")
		require.Equal(t, http.StatusOK, code)
	}
	requireState(http.StatusServiceUnavailable, "starting")
	h.SetStarted()
	requireState(http.StatusOK, "ready")
	select {
	case <-h.Draining():
		require.Fail(t, "not draining yet")
	default:
	}
	h.SetDraining()
	h.SetDraining()
	<-h.Draining()
	requireState(http.StatusServiceUnavailable, "draining")
	h.SetStarted()
	requireState(http.StatusServiceUnavailable, "draining")
}

func TestHealth_ReportsOutageButStaysReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		h := newHealth(t, slog.New(slog.NewTextHandler(&logged, nil)))
		var down atomic.Bool
		h.AddCheck("postgres", func(context.Context) error {
			if down.Load() {
				return errors.New("connection refused")
			}
			return nil
		})
		h.AddCheck("nats", func(ctx context.Context) error { // hangs
			<-ctx.Done()
			return ctx.Err()
		})
		h.SetStarted()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		begin := time.Now()
		go func() { done <- h.Run(ctx, func() {}) }()
		synctest.Wait()
		require.Equal(t, []admin.Dependency{{Name: "nats"}, {Name: "postgres", Up: true, Since: begin}}, h.Dependencies())

		down.Store(true)
		wait(t.Context(), 9*time.Second) // two rounds
		require.Equal(t, []admin.Dependency{
			{Name: "nats", Since: begin.Add(3 * time.Second), Error: context.DeadlineExceeded.Error()},
			{Name: "postgres", Since: begin.Add(5 * time.Second), Error: "connection refused"},
		}, h.Dependencies())
		require.True(t, h.Ready())

		down.Store(false)
		wait(t.Context(), 5*time.Second)
		require.True(t, h.Dependencies()[1].Up)
		cancel()
		require.NoError(t, <-done)
		require.Equal(t, 2, strings.Count(logged.String(), "dependency is down"), "only changes are logged")
		require.Equal(t, 2, strings.Count(logged.String(), "dependency is up"))
	})
}

func TestHealth_IsReadyOnceEachRequirementHasPassed(t *testing.T) {
	for without, atStart := range map[lifecycle.Condition]lifecycle.Condition{
		lifecycle.Healthy: lifecycle.Healthy, lifecycle.Degraded: lifecycle.Degraded, lifecycle.Broken: lifecycle.Unavailable,
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHealth(t, discard)
			var failures atomic.Int64
			failures.Store(1000)
			h.Require("postgres", admin.Requirement{Without: without, Check: func(ctx context.Context) error {
				if failures.Add(-1) >= 0 {
					<-ctx.Done()
				}
				return ctx.Err()
			}})
			h.SetStarted()
			go h.Run(t.Context(), func() {})
			wait(t.Context(), time.Minute)
			code, body := get(t, admin.NewServer(admin.Config{}, admin.Deps{Log: discard, Health: h}), "/readyz")
			require.Equal(t, http.StatusServiceUnavailable, code)
			require.Equal(t, "starting, waiting for postgres\n", body)
			require.Equal(t, atStart, h.Condition())

			failures.Store(0)
			wait(t.Context(), 3*time.Second)
			require.True(t, h.Ready())
			failures.Store(1)
			for range 50 {
				wait(t.Context(), 110*time.Millisecond)
				require.Equal(t, lifecycle.Healthy, h.Condition(), "one timeout proves nothing")
			}

			failures.Store(1000)
			wait(t.Context(), 5*time.Second)
			require.Equal(t, without, h.Condition())
			require.True(t, h.Ready())
		})
	}
}

// A process closes its own dependencies during shutdown, so failed checks are expected.
func TestHealth_NoWarningWhileDraining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		h := newHealth(t, slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn})))
		var closed atomic.Bool
		h.AddCheck("postgres", func(context.Context) error {
			if closed.Load() {
				return errors.New("closed pool")
			}
			return nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- h.Run(ctx, func() {}) }()
		synctest.Wait()
		h.SetStarted()
		h.SetDraining()
		closed.Store(true)
		wait(t.Context(), 9*time.Second)
		cancel()
		require.NoError(t, <-done)
		require.False(t, h.Dependencies()[0].Up)
		require.Empty(t, logged.String())
	})
}

func wait(ctx context.Context, d time.Duration) {
	timer, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-timer.Done()
}

func TestHealth_DependencyMetric(t *testing.T) {
	reader := sdkmetric.NewManualReader()
	h, err := admin.NewHealth(discard, sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("x"))
	require.NoError(t, err)
	h.AddCheck("postgres", func(context.Context) error { return nil })
	var got metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &got))
	points := got.ScopeMetrics[0].Metrics[0].Data.(metricdata.Gauge[int64]).DataPoints
	require.Len(t, points, 1)
	require.Equal(t, int64(0), points[0].Value)
}

func TestServer_Statusz(t *testing.T) {
	h := newHealth(t, discard)
	h.AddCheck("postgres", func(context.Context) error { return nil })
	s := admin.NewServer(admin.Config{}, admin.Deps{Log: discard, Health: h, Status: func() any {
		return map[string]int{"partitions": 64}
	}})
	code, body := get(t, s, "/statusz")
	require.Equal(t, http.StatusOK, code)
	var doc map[string]any
	require.NoError(t, json.Unmarshal([]byte(body), &doc))
	require.Equal(t, "starting", doc["state"])
	require.NotEmpty(t, doc["version"])
	require.Equal(t, map[string]any{"partitions": 64.}, doc["process"])
	require.Equal(t, []any{map[string]any{"name": "postgres", "up": false}}, doc["dependencies"])

	s = admin.NewServer(admin.Config{}, admin.Deps{Log: discard, Health: h, Status: func() any { return func() {} }})
	code, _ = get(t, s, "/statusz")
	require.Equal(t, http.StatusInternalServerError, code)
}

func TestServer_Routes(t *testing.T) {
	metrics := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "m 1\n") })
	s := admin.NewServer(admin.Config{}, admin.Deps{Log: discard, Health: newHealth(t, discard), Metrics: metrics})
	code, body := get(t, s, "/metrics")
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, "m 1\n", body)
	for path, want := range map[string]int{
		"/debug/pprof/": 200, "/debug/pprof/heap": 200, "/debug/pprof/cmdline": 404, "/": 404,
	} {
		code, _ := get(t, s, path)
		require.Equal(t, want, code, path)
	}
}

func TestProbe(t *testing.T) {
	h := newHealth(t, discard)
	s := admin.NewServer(admin.Config{Listen: "127.0.0.1:0"}, admin.Deps{Log: discard, Health: h})
	ctx, cancel := context.WithCancel(t.Context())
	done, ready := make(chan error, 1), make(chan struct{})
	go func() { done <- s.Run(ctx, func() { close(ready) }) }()
	<-ready
	addr := s.Addr().String()
	require.NoError(t, admin.Probe(t.Context(), addr, "/healthz"))
	require.ErrorIs(t, admin.Probe(t.Context(), addr, "/readyz"), admin.ErrUnhealthy)
	h.SetStarted()
	require.NoError(t, admin.Probe(t.Context(), addr, "/readyz"))

	second := admin.NewServer(admin.Config{Listen: addr}, admin.Deps{Log: discard, Health: h})
	require.ErrorContains(t, second.Run(t.Context(), func() {}), "open admin listener")
	cancel()
	require.NoError(t, <-done)
	require.Error(t, admin.Probe(t.Context(), addr, "/healthz"))
	require.Error(t, admin.Probe(t.Context(), "%", "/healthz"))
}

func TestServer_EmptyAddressDisablesListener(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s := admin.NewServer(admin.Config{}, admin.Deps{Log: discard, Health: newHealth(t, discard)})
	require.NoError(t, s.Run(ctx, cancel))
	require.Nil(t, s.Addr())
}

func TestHealth_LogsOneErrorPerOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		h := newHealth(t, slog.New(slog.NewTextHandler(&logged, nil)))
		var down atomic.Bool
		h.AddCheck("nats", func(context.Context) error {
			if down.Load() {
				return errors.New("no quorum")
			}
			return nil
		})
		h.AddCheck("nats", func(context.Context) error { return nil }) // must not hide the first check
		down.Store(true)
		go h.Run(t.Context(), func() {})
		synctest.Wait()
		require.NotContains(t, logged.String(), "WARN", "dependencies may still be starting")
		h.SetStarted()
		log := h.Logger()
		for _, phase := range []struct {
			down                      bool
			seconds, warnings, errors int
		}{{true, 120, 1, 1}, {false, 3, 3, 0}, {true, 10, 0, 0}, {true, 60, 0, 1}} {
			down.Store(phase.down)
			wait(t.Context(), 6*time.Second)
			for range phase.seconds {
				log.WarnContext(t.Context(), "retrying")
				wait(t.Context(), time.Second)
			}
			synctest.Wait()
			require.Equal(t, phase.warnings, strings.Count(logged.String(), "retrying"), phase)
			require.Equal(t, phase.errors, strings.Count(logged.String(), "ERROR"), phase)
			logged.Reset()
			synctest.Wait()
		}
	})
}

func statusAt(t *testing.T, cfg admin.Config, url string) int {
	t.Helper()
	w := httptest.NewRecorder()
	s := admin.NewServer(cfg, admin.Deps{Log: discard, Health: newHealth(t, discard)})
	s.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody))
	return w.Code
}

func TestServer_RefusesPublicHostnames(t *testing.T) {
	for _, host := range []string{"rebind.example:9090", "localhost.rebind.example", "127.0.0.1.rebind.example"} {
		for _, path := range []string{"/statusz", "/debug/pprof/heap"} {
			require.Equal(t, http.StatusForbidden, statusAt(t, admin.Config{}, "http://"+host+path), host+path)
		}
	}
}

func TestServer_ServesAddressesAndPrivateHostnames(t *testing.T) {
	for _, host := range []string{
		"127.0.0.1:9090", "10.0.0.7", "[fd00::7]:9090", "[::1]", "LOCALHOST:9090", "gateway:9090", "gateway.apiary.svc",
		"gateway.apiary.svc.cluster.local.:9090", "host.docker.internal:9464",
	} {
		require.Equal(t, http.StatusOK, statusAt(t, admin.Config{}, "http://"+host+"/statusz"), host)
	}
}

func TestServer_ServesListedHostnames(t *testing.T) {
	cfg := admin.Config{Hosts: []string{"Relay.example"}}
	require.Equal(t, http.StatusOK, statusAt(t, cfg, "http://relay.example:9090/statusz"))
}

func TestServer_AnswersProbesForAnyHostname(t *testing.T) {
	require.Equal(t, http.StatusOK, statusAt(t, admin.Config{}, "http://balancer.example/healthz"))
}
