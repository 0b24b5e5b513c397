package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// defaultRatio is the fraction of requests that are traced without OTEL_TRACES_SAMPLER. The SDK would
// trace all of them.
const defaultRatio = 0.01

// initTraces configures tracing from the variables of the OpenTelemetry specification. The SDK reads most
// of them, and leaves the choice of an exporter to its caller.
func (t *Telemetry) initTraces(ctx context.Context, service *resource.Resource) error {
	t.TracerProvider = noop.NewTracerProvider()
	exporter, err := newExporter(ctx)
	if exporter == nil || err != nil {
		return err
	}
	host, _ := os.Hostname() // only displayed
	res, err := resource.New(ctx,
		resource.WithAttributes(service.Attributes()...),
		resource.WithAttributes(attribute.String("service.instance.id", host+"/"+strconv.Itoa(os.Getpid()))),
		resource.WithFromEnv())
	if err != nil {
		return errors.Join(fmt.Errorf("read OTEL_RESOURCE_ATTRIBUTES: %w", err), exporter.Shutdown(ctx))
	}
	opts := []sdktrace.TracerProviderOption{sdktrace.WithBatcher(textlessExporter{exporter}), sdktrace.WithResource(res)}
	if variable("OTEL_TRACES_SAMPLER") == "" {
		opts = append(opts, sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.TraceIDRatioBased(defaultRatio))))
	}
	provider := sdktrace.NewTracerProvider(opts...)
	t.TracerProvider = rootedProvider{provider}
	t.shutdown = append(t.shutdown, provider.Shutdown)
	return nil
}

func variable(name string) string {
	return strings.ToLower(os.Getenv(name)) //nolint:forbidigo // the SDK reads the related variables itself
}

// newExporter returns nil if tracing is off.
func newExporter(ctx context.Context) (sdktrace.SpanExporter, error) {
	kind := variable("OTEL_TRACES_EXPORTER")
	endpoint := cmp.Or(variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), variable("OTEL_EXPORTER_OTLP_ENDPOINT"))
	protocol := cmp.Or(variable("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), variable("OTEL_EXPORTER_OTLP_PROTOCOL"), "grpc")
	switch {
	case variable("OTEL_SDK_DISABLED") == "true", kind == "none", kind == "" && endpoint == "":
		return nil, nil //nolint:nilnil // documented
	case kind != "" && kind != "otlp":
		return nil, fmt.Errorf("OTEL_TRACES_EXPORTER is %q; set it to otlp or none", kind)
	case protocol == "grpc":
		return otlptracegrpc.New(ctx)
	case protocol == "http/protobuf":
		return otlptracehttp.New(ctx)
	default:
		return nil, fmt.Errorf("the OTLP protocol is %q; set OTEL_EXPORTER_OTLP_PROTOCOL to grpc or http/protobuf", protocol)
	}
}

// rootedProvider records a span only within a sampled trace, or if it is started with trace.WithNewRoot.
// Otherwise each poll and stream of a library would become a trace that belongs to no request.
type rootedProvider struct{ trace.TracerProvider }

func (p rootedProvider) Tracer(name string, options ...trace.TracerOption) trace.Tracer {
	return rootedTracer{p.TracerProvider.Tracer(name, options...)}
}

type rootedTracer struct{ trace.Tracer }

//nolint:spancheck // the caller ends the span
func (t rootedTracer) Start(
	ctx context.Context, name string, options ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	config := trace.NewSpanStartConfig(options...)
	if config.NewRoot() || trace.SpanContextFromContext(ctx).IsSampled() {
		return t.Tracer.Start(ctx, name, options...)
	}
	return noop.Tracer{}.Start(ctx, name)
}

// textlessExporter removes error texts from spans, because an error can quote a message or a search.
// Spans keep their status, reason and SQLSTATE, and the log has the text under the trace's ID.
type textlessExporter struct{ sdktrace.SpanExporter }

func (e textlessExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	textless := make([]sdktrace.ReadOnlySpan, len(spans))
	for i, span := range spans {
		textless[i] = textlessSpan{span}
	}
	return e.SpanExporter.ExportSpans(ctx, textless)
}

type textlessSpan struct{ sdktrace.ReadOnlySpan }

func (s textlessSpan) Status() sdktrace.Status {
	return sdktrace.Status{Code: s.ReadOnlySpan.Status().Code}
}

func (textlessSpan) Events() []sdktrace.Event { return nil }
