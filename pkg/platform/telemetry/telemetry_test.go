package telemetry_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func sampledSpan(t *testing.T) (context.Context, trace.Span) {
	t.Helper()
	p := sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.AlwaysSample()))
	t.Cleanup(func() { require.NoError(t, p.Shutdown(context.WithoutCancel(t.Context()))) })
	ctx, span := p.Tracer("x").Start(t.Context(), "x")
	t.Cleanup(func() { span.End() })
	return ctx, span
}

func TestTraceParent_RoundTrip(t *testing.T) {
	ctx, span := sampledSpan(t)
	s := telemetry.TraceParent(ctx)
	require.Regexp(t, `^00-[0-9a-f]{32}-[0-9a-f]{16}-01$`, s)

	remote := trace.SpanContextFromContext(telemetry.WithTraceParent(t.Context(), s))
	require.Equal(t, span.SpanContext().TraceID(), remote.TraceID())
	require.Equal(t, span.SpanContext().SpanID(), remote.SpanID())
	require.True(t, remote.IsSampled())
	require.True(t, remote.IsRemote())
	require.Equal(t, s, telemetry.TraceParent(telemetry.WithTraceParent(t.Context(), s)))

	link, ok := telemetry.Link(t.Context(), s)
	require.True(t, ok)
	require.Equal(t, span.SpanContext().TraceID(), link.SpanContext.TraceID())
}

func TestTraceParent_UnsampledOrMalformed(t *testing.T) {
	require.Empty(t, telemetry.TraceParent(t.Context()))
	p := sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.NeverSample()))
	ctx, span := p.Tracer("x").Start(t.Context(), "x")
	defer span.End()
	require.Empty(t, telemetry.TraceParent(ctx), "unsampled spans are not propagated")

	localCtx, localSpan := sampledSpan(t)
	for _, s := range []string{
		"", "x", "00-00000000000000000000000000000000-0000000000000000-01", strings.Repeat("a", 10_000),
	} {
		require.False(t, trace.SpanContextFromContext(telemetry.WithTraceParent(t.Context(), s)).IsValid())
		require.Equal(t, localSpan.SpanContext(), trace.SpanContextFromContext(telemetry.WithTraceParent(localCtx, s)))
		_, ok := telemetry.Link(localCtx, s)
		require.False(t, ok, "%.20q", s)
	}
}

func TestNewLogger_AddsContextAttributes(t *testing.T) {
	var out strings.Builder
	log := telemetry.NewLogger(telemetry.LogConfig{Format: "json"}, "search", "v1", &out)
	ctx, span := sampledSpan(t)
	derived := log.With(slog.String("component", "plan"), slog.Duration("duration", 1500*time.Millisecond))
	derived.WithGroup("g").LogAttrs(tenant.With(ctx, 7), slog.LevelInfo, "hello", slog.Int("n", 1))
	log.LogAttrs(ctx, slog.LevelDebug, "not this")
	var line map[string]any
	require.NoError(t, json.Unmarshal([]byte(out.String()), &line))
	require.Equal(t, "search", line["service"])
	require.Equal(t, "v1", line["version"])
	require.Equal(t, "plan", line["component"])
	require.InDelta(t, 1.5, line["duration"], 0)
	require.Equal(t, map[string]any{
		"n": 1., "community": 7., "trace_id": span.SpanContext().TraceID().String(),
		"span_id": span.SpanContext().SpanID().String(),
	}, line["g"])

	out.Reset()
	log = telemetry.NewLogger(telemetry.LogConfig{Format: "text"}, "search", "v1", &out)
	log.LogAttrs(t.Context(), slog.LevelWarn, "hello")
	require.Contains(t, out.String(), "level=WARN msg=hello service=search version=v1\n")
}

func TestSampled_NestedSamplersReportOneCount(t *testing.T) {
	var out strings.Builder
	inner := telemetry.Sampled(slog.New(slog.NewTextHandler(&out, nil)), time.Minute)
	handler := telemetry.Sampled(inner, time.Second).Handler()
	start := time.Now()
	for _, seconds := range []time.Duration{0, 0, 2, 2, 2, 60} {
		record := slog.NewRecord(start.Add(seconds*time.Second), slog.LevelWarn, "down", 0)
		record.AddAttrs(slog.Int("n", 1))
		require.NoError(t, handler.Handle(t.Context(), record))
	}
	require.Regexp(t, `^.* msg=down n=1\n.* msg=down n=1 suppressed=4\n$`, out.String())
}

func TestSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := telemetry.Sampled(slog.New(slog.NewTextHandler(&out, nil)), time.Second)
		derived := log.With(slog.String("a", "b")).WithGroup("g")
		for range 5 {
			log.LogAttrs(t.Context(), slog.LevelWarn, "down")
			derived.LogAttrs(t.Context(), slog.LevelWarn, "down")
		}
		log.LogAttrs(t.Context(), slog.LevelError, "down")
		log.LogAttrs(t.Context(), slog.LevelWarn, "other")
		log.LogAttrs(t.Context(), slog.LevelDebug, "down")
		require.Equal(t, 3, strings.Count(out.String(), "\n"), out.String())
		require.NotContains(t, out.String(), "suppressed")

		later, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		<-later.Done()
		out.Reset()
		log.LogAttrs(t.Context(), slog.LevelWarn, "down")
		require.Contains(t, out.String(), "suppressed=9")
		log.LogAttrs(t.Context(), slog.LevelWarn, "down")
		require.Equal(t, 1, strings.Count(out.String(), "\n"))
	})
}

func TestSampled_LimitsTrackedMessages(t *testing.T) {
	var out strings.Builder
	log := telemetry.Sampled(slog.New(slog.NewTextHandler(&out, nil)), time.Hour)
	for i := range 1_500 {
		log.LogAttrs(t.Context(), slog.Level(i), "x")
	}
	out.Reset()
	for range 3 {
		log.LogAttrs(t.Context(), slog.Level(1_400), "x")
		log.LogAttrs(t.Context(), slog.Level(10), "x")
	}
	require.Equal(t, 3, strings.Count(out.String(), "\n"), "untracked messages are not sampled")
}

func TestHandler_ServesMetrics(t *testing.T) {
	var out strings.Builder
	tel, err := telemetry.New(t.Context(), telemetry.Config{}, "search", "v1", &out)
	require.NoError(t, err)
	count, err := tel.Meter("search").Int64Counter("apiary_search_queries_total")
	require.NoError(t, err)
	count.Add(t.Context(), 3)
	seconds, err := tel.Meter("search").Float64Histogram("apiary_search_query_duration_seconds", metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(telemetry.ServiceBuckets...))
	require.NoError(t, err)
	seconds.Record(t.Context(), .003)

	w := httptest.NewRecorder()
	tel.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", http.NoBody))
	require.Equal(t, http.StatusOK, w.Code)
	require.Contains(t, w.Body.String(), "\napiary_search_queries_total 3\n")
	require.Contains(t, w.Body.String(), "\napiary_search_query_duration_seconds_bucket{le=\"0.005\"} 1\n")
	require.Contains(t, w.Body.String(), "\ngo_goroutines ")
	require.Contains(t, w.Body.String(), "service_name=\"search\"")
	require.NoError(t, tel.Shutdown(t.Context()))
	require.NoError(t, tel.Shutdown(t.Context()), "Shutdown must be idempotent")
}

func TestNew_TracesOnlyIfTheEnvironmentAsks(t *testing.T) {
	for _, c := range []struct{ name, value, problem string }{
		{"OTEL_EXPORTER_OTLP_ENDPOINT", "", ""},
		{"OTEL_SDK_DISABLED", "TRUE", ""},
		{"OTEL_TRACES_EXPORTER", "none", ""},
		{"OTEL_TRACES_EXPORTER", "zipkin", "set it to otlp or none"},
		{"OTEL_EXPORTER_OTLP_PROTOCOL", "http/json", "grpc or http/protobuf"},
		{"OTEL_RESOURCE_ATTRIBUTES", "zone", "OTEL_RESOURCE_ATTRIBUTES"},
	} {
		t.Run(c.name+"="+c.value, func(t *testing.T) {
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1")
			t.Setenv("OTEL_TRACES_SAMPLER", "always_on")
			t.Setenv(c.name, c.value)
			tel, err := telemetry.New(t.Context(), telemetry.Config{}, "search", "v1", io.Discard)
			if c.problem != "" {
				require.ErrorContains(t, err, c.problem)
				return
			}
			require.NoError(t, err)
			_, span := telemetry.StartRequest(t.Context(), tel.Tracer("x"), "x", time.Now())
			require.False(t, span.IsRecording())
			require.NoError(t, tel.Shutdown(t.Context()))
		})
	}
}

func TestNew_ExportsRequestsWithoutErrorTexts(t *testing.T) {
	bodies := make(chan string, 8)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- r.URL.Path + " " + string(body)
	}))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf")
	t.Setenv("OTEL_TRACES_SAMPLER", "always_on")
	t.Setenv("OTEL_SERVICE_NAME", "renamed")
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "cloud.region=north")
	tel, err := telemetry.New(t.Context(), telemetry.Config{}, "search", "v1", io.Discard)
	require.NoError(t, err)
	tracer := tel.Tracer("x")

	_, poll := tracer.Start(t.Context(), "background-poll")
	poll.End()
	ctx, request := telemetry.StartRequest(t.Context(), tracer, "the-request", time.Now())
	_, statement := tracer.Start(ctx, "the-statement")
	statement.RecordError(errors.New("cannot parse hunter2"))
	statement.SetStatus(codes.Error, "cannot parse hunter2")
	statement.End()
	request.End()
	require.NoError(t, tel.Shutdown(t.Context()))

	var exported strings.Builder
	for len(bodies) > 0 {
		exported.WriteString(<-bodies)
	}
	for _, text := range []string{"/v1/traces", "the-request", "the-statement", "renamed", "north", "instance.id"} {
		require.Contains(t, exported.String(), text)
	}
	require.NotContains(t, exported.String(), "background-poll")
	require.NotContains(t, exported.String(), "hunter2")
}

// BenchmarkStartRequest_Off measures what each request pays for tracing when it is off.
func BenchmarkStartRequest_Off(b *testing.B) {
	tel, err := telemetry.New(b.Context(), telemetry.Config{}, "gateway", "v1", io.Discard)
	require.NoError(b, err)
	tracer := tel.Tracer("gateway")
	for b.Loop() {
		_, span := telemetry.StartRequest(b.Context(), tracer, "gateway.req", time.Now())
		span.End()
	}
}

func TestNewLogger_NamesTheNoticeLevel(t *testing.T) {
	var level telemetry.Level
	require.NoError(t, level.UnmarshalText([]byte("notice")))
	for format, want := range map[string]string{"json": `"level":"NOTICE"`, "text": "level=NOTICE"} {
		var out strings.Builder
		log := telemetry.NewLogger(telemetry.LogConfig{Level: level, Format: format}, "ingest", "v1", &out)
		log.InfoContext(t.Context(), "routine")
		require.Empty(t, out.String())
		log.LogAttrs(t.Context(), telemetry.LevelNotice, "finished")
		require.Contains(t, out.String(), want)
	}
}
