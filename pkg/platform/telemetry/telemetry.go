// Package telemetry sets up logging, Prometheus metrics and OpenTelemetry tracing for a process. It
// also defines shared attribute keys and propagates trace context with events.
//
// Create one Telemetry at startup and call Shutdown before exiting.
package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel/attribute"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	"go.opentelemetry.io/otel/trace"
)

// Config configures logging. The standard OTEL_* variables configure tracing.
type Config struct {
	Log LogConfig `embed:"" prefix:"log."`
}

// LogConfig sets the log level and format.
type LogConfig struct {
	Level  Level  `help:"Minimum log level: debug, info, notice, warn or error." default:"info"`
	Format string `help:"Log format: json or text." default:"json" enum:"json,text"`
}

// Telemetry holds a process's logger and providers, which are safe for concurrent use.
type Telemetry struct {
	// Log writes to the writer given to New.
	Log *slog.Logger
	// MeterProvider feeds Registry.
	MeterProvider metric.MeterProvider
	// TracerProvider exports the spans of sampled requests (see [StartRequest]), or drops everything.
	TracerProvider trace.TracerProvider
	// Registry holds the application, Go runtime and process metrics.
	Registry *prometheus.Registry

	shutdown []func(context.Context) error // run in reverse
}

// New sets up telemetry for a process. The span exporter connects lazily.
func New(ctx context.Context, cfg Config, service, version string, w io.Writer) (*Telemetry, error) {
	t := &Telemetry{Log: NewLogger(cfg.Log, service, version, w), Registry: prometheus.NewRegistry()}
	res := resource.NewSchemaless(attribute.String("service.name", service), attribute.String("service.version", version))
	if err := t.initMetrics(res); err != nil {
		return nil, err
	}
	if err := t.initTraces(ctx, res); err != nil {
		return nil, errors.Join(err, t.Shutdown(ctx))
	}
	return t, nil
}

func (t *Telemetry) initMetrics(res *resource.Resource) error {
	t.Registry.MustRegister(
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(
			collectors.MetricsGC, collectors.MetricsMemory, collectors.MetricsScheduler)),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	exporter, err := promexporter.New(promexporter.WithRegisterer(t.Registry), promexporter.WithoutScopeInfo())
	if err != nil {
		return fmt.Errorf("build metrics exporter: %w", err)
	}
	p := sdkmetric.NewMeterProvider(sdkmetric.WithReader(exporter), sdkmetric.WithResource(res),
		sdkmetric.WithCardinalityLimit(cardinalityLimit))
	t.MeterProvider = p
	t.shutdown = append(t.shutdown, p.Shutdown)
	return nil
}

// cardinalityLimit is the maximum number of attribute sets per instrument. Additional sets are
// aggregated into one overflow series.
const cardinalityLimit = 2000

// Meter returns the named meter. The name does not affect metric names.
func (t *Telemetry) Meter(name string) metric.Meter { return t.MeterProvider.Meter(name) }

// Tracer returns the named tracer.
func (t *Telemetry) Tracer(name string) trace.Tracer { return t.TracerProvider.Tracer(name) }

// Handler serves the registry in the Prometheus formats.
func (t *Telemetry) Handler() http.Handler {
	return promhttp.HandlerFor(t.Registry, promhttp.HandlerOpts{
		Registry: t.Registry, MaxRequestsInFlight: 4, EnableOpenMetrics: true,
	})
}

// Shutdown flushes buffered data and stops the SDK's goroutines, giving up when ctx is done.
func (t *Telemetry) Shutdown(ctx context.Context) error {
	var errs []error
	for _, shutdown := range slices.Backward(t.shutdown) {
		errs = append(errs, shutdown(ctx))
	}
	t.shutdown = nil
	return errors.Join(errs...)
}

// Propagator returns the W3C Trace Context propagator, the only supported format.
func Propagator() propagation.TextMapPropagator { return propagation.TraceContext{} }
