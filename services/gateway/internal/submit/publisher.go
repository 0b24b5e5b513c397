package submit

import (
	"bytes"
	"context"
	"encoding/binary"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// Event is an event received from an authorized client.
type Event struct {
	Community tenant.ID
	// Principal holds the sender's keys and must have at least one.
	Principal *commonv1.Principal
	// Person is the key that the event is charged to. If it is zero, no per-person limit applies.
	Person nostr.PubKey
	ID     nostr.ID
	// Raw is the JSON as received. It is copied, so the caller may reuse the buffer.
	Raw []byte
	// Origin is that of the sender's credential, if it has one.
	Origin origin.Origin
	// SelfSigned is set if the sender has signed the event, and escrow has not.
	SelfSigned bool
	// Batched is as in Submission.
	Batched bool
}

// Publisher wraps a Submitter with tracing and a process-wide limit on in-flight bytes. It is safe
// for concurrent use.
type Publisher struct {
	submitter *Submitter
	tracer    trace.Tracer
	metrics   *metrics.Metrics
	inFlight  *limit.Shares // bytes
}

// personWindow is the number of slots that one person's unfinished events may use, as counted by
// job.slots. It keeps the connections of one person from filling their community's window.
const personWindow = 256

// NewPublisher returns a Publisher that allows up to maxBytes of events to await a verdict. One
// community may use a quarter of that.
func NewPublisher(s *Submitter, maxBytes int64, tracer trace.Tracer, m *metrics.Metrics) *Publisher {
	inFlight := limit.NewShares(m.Meter(), "gateway.pending-events", limit.Capped(
		limit.Cap{Per: limit.PerKnownPerson, Max: personWindow, Unit: bytesPerSlot},
		limit.Cap{Per: limit.PerCommunity, Max: maxBytes / 4},
		limit.Cap{Per: limit.Total, Max: maxBytes},
	))
	return &Publisher{submitter: s, tracer: tracer, metrics: m, inFlight: inFlight}
}

// PublishAsync blocks until ev fits within the byte limit and then submits it. It returns an error
// only if ctx is done first. Otherwise done is called exactly once and must not block. Events with
// the same affinity stay in order.
func (p *Publisher) PublishAsync(ctx context.Context, affinity uint64, ev Event, done func(Verdict)) error {
	start := time.Now()
	quotaOwner := limit.QuotaOwner{Community: ev.Community, Person: ev.Person}
	share, err := p.inFlight.Acquire(ctx, quotaOwner, int64(len(ev.Raw)))
	if err != nil {
		return err
	}
	ctx, span := telemetry.StartRequest(ctx, p.tracer, "gateway.event", start)
	if span.IsRecording() {
		span.SetAttributes(
			attribute.Int64(telemetry.KeyCommunity, int64(ev.Community)),
			attribute.String(telemetry.KeyEventID, ev.ID.String()),
		)
	}
	p.submitter.Submit(Submission{
		Affinity: affinity,
		Batched:  ev.Batched,
		Event: &ingestv1.Submission{
			Community:   int64(ev.Community),
			Raw:         bytes.Clone(ev.Raw),
			Principal:   ev.Principal,
			Origin:      string(ev.Origin),
			SelfSigned:  ev.SelfSigned,
			Connection:  affinity,
			Traceparent: telemetry.TraceParent(ctx),
		},
		Done: func(v Verdict) {
			done(v)
			share.Release()
			if span.IsRecording() && !fault.Succeeded(v.Reason) {
				span.SetAttributes(attribute.String(telemetry.KeyReason, v.Reason.String()))
				span.SetStatus(codes.Error, v.Reason.String())
			}
			span.End()
		},
	})
	return nil
}

// Publish submits ev and waits for the verdict. If ctx is done first, the verdict reports that
// error, but the event may still be stored.
func (p *Publisher) Publish(ctx context.Context, ev Event) (verdict Verdict) {
	start := time.Now()
	defer func() { p.metrics.OK(ctx, verdict.Reason, time.Since(start).Seconds()) }()
	verdicts := make(chan Verdict, 1)
	affinity := binary.BigEndian.Uint64(ev.Principal.GetPubkeys()[0])
	if err := p.PublishAsync(ctx, affinity, ev, func(v Verdict) { verdicts <- v }); err != nil {
		return Verdict{Reason: fault.ReasonOf(err)}
	}
	select {
	case v := <-verdicts:
		return v
	case <-ctx.Done():
		return Verdict{Reason: fault.ReasonOf(context.Cause(ctx))}
	}
}
