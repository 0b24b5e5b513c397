package telemetry

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/felixge/httpsnoop"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// StartRequest starts the span of a client's request, which arrived at start. The span is the root of a
// trace, unless the request is part of another, as an event is of POST /events. The caller must end it.
//
//nolint:spancheck // the caller ends the span
func StartRequest(
	ctx context.Context, tracer trace.Tracer, name string, start time.Time,
) (context.Context, trace.Span) {
	options := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer), trace.WithTimestamp(start)}
	if !trace.SpanContextFromContext(ctx).IsValid() {
		options = append(options, trace.WithNewRoot())
	}
	return tracer.Start(ctx, name, options...)
}

// ServeHTTP calls next, records the response's status in the span of r's context, and ends that span. It
// does not record the URL, because paths and queries hold invite codes, webhook secrets and searches.
func ServeHTTP(next http.Handler, w http.ResponseWriter, r *http.Request) {
	span := trace.SpanFromContext(r.Context())
	defer span.End()
	if !span.IsRecording() {
		next.ServeHTTP(w, r)
		return
	}
	status := httpsnoop.CaptureMetrics(next, w, r).Code
	span.SetAttributes(attribute.Int("http.response.status_code", status))
	if status >= http.StatusInternalServerError {
		span.SetStatus(codes.Error, "")
	}
}

// SetRoute names the span of an HTTP request after its route's pattern, such as "GET /api/channels/{channel}".
func SetRoute(ctx context.Context, pattern string) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	method, path, _ := strings.Cut(pattern, " ")
	span.SetName(pattern)
	span.SetAttributes(attribute.String("http.request.method", method), attribute.String("http.route", path))
}
