package protocol

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

// startTrace starts the trace of a frame that arrived at start. The caller must call endTrace.
func (s *Socket) startTrace(name string, start time.Time) (context.Context, trace.Span) {
	return telemetry.StartRequest(s.ctx, s.srv.Tracer, name, start)
}

// endTrace records the outcome of a frame, and ends its span.
func (s *Socket) endTrace(span trace.Span, err error) {
	defer span.End()
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(attribute.Int64(telemetry.KeyCommunity, int64(s.community.ID)))
	if reason := fault.ReasonOf(err); err != nil && reason != fault.Canceled {
		span.SetAttributes(attribute.String(telemetry.KeyReason, fault.Label(reason)))
		span.SetStatus(codes.Error, "")
	}
}
