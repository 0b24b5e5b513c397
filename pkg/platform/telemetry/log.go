package telemetry

import (
	"context"
	"io"
	"log/slog"

	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

// NewLogger returns a logger that writes to w. It adds the service and version to every record, and
// the trace ID, span ID and community when the context has them.
func NewLogger(cfg LogConfig, service, version string, w io.Writer) *slog.Logger {
	replace := func(groups []string, a slog.Attr) slog.Attr { return durationsInSeconds(groups, nameLevel(groups, a)) }
	var h slog.Handler = slog.NewJSONHandler(w, &slog.HandlerOptions{Level: cfg.Level, ReplaceAttr: replace})
	if cfg.Format == "text" {
		h = slog.NewTextHandler(w, &slog.HandlerOptions{Level: cfg.Level, ReplaceAttr: nameLevel})
	}
	return slog.New(contextHandler{h}).With(slog.String(KeyService, service), slog.String(KeyVersion, version))
}

// durationsInSeconds logs durations in seconds to match metrics. slog's default is nanoseconds.
func durationsInSeconds(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.Float64Value(a.Value.Duration().Seconds())
	}
	return a
}

// contextHandler adds the context's trace and community attributes to each record.
type contextHandler struct{ next slog.Handler }

func (h contextHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return h.next.Enabled(ctx, l)
}

func (h contextHandler) Handle(ctx context.Context, r slog.Record) error {
	if sc := trace.SpanContextFromContext(ctx); sc.IsValid() {
		r.AddAttrs(slog.String(KeyTraceID, sc.TraceID().String()), slog.String(KeySpanID, sc.SpanID().String()))
	}
	if id, ok := tenant.From(ctx); ok {
		r.AddAttrs(tenant.Attr(id))
	}
	return h.next.Handle(ctx, r)
}

func (h contextHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return contextHandler{h.next.WithAttrs(attrs)}
}

func (h contextHandler) WithGroup(name string) slog.Handler {
	return contextHandler{h.next.WithGroup(name)}
}
