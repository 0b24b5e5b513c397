package telemetry

import (
	"context"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// TraceParentHeader carries a span's context between services (W3C Trace Context).
const TraceParentHeader = "traceparent"

// TraceParent returns the W3C traceparent of the span in ctx. It returns "" unless the span is
// sampled, so that untraced events carry no overhead.
func TraceParent(ctx context.Context) string {
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return ""
	}
	carrier := propagation.MapCarrier{}
	Propagator().Inject(ctx, carrier)
	return carrier[TraceParentHeader]
}

// WithTraceParent returns a context whose parent span is given by the traceparent s. If s is empty
// or malformed, it returns ctx.
func WithTraceParent(ctx context.Context, s string) context.Context {
	if s == "" {
		return ctx
	}
	return Propagator().Extract(ctx, propagation.MapCarrier{TraceParentHeader: s})
}

// Link returns a link to the span given by the traceparent s, or false if s is invalid. Use links
// for batched or fanned-out work, where a parent-child relationship does not fit.
func Link(ctx context.Context, s string) (trace.Link, bool) {
	if s == "" {
		return trace.Link{}, false
	}
	// Clear ctx's span, which would otherwise be returned for a malformed s.
	sc := trace.SpanContextFromContext(WithTraceParent(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), s))
	return trace.Link{SpanContext: sc}, sc.IsValid()
}
