// Package signer signs, checks and commits the events that ingest writes for someone else: a person with company
// sign-in, an agent, a bot or another service. They pass the same policy as a client's events.
package signer

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Signer is safe for concurrent use. All fields but Observe are required.
type Signer struct {
	DB     *events.Store
	Limits policy.Limits
	Now    func() time.Time
	// MaxBytes returns the maximum size of an event's JSON.
	MaxBytes func() int
	// Submit passes an event through the queue that a client's event of its kind takes.
	Submit func(context.Context, *policy.ValidatedEvent) policy.Verdict
	// Observe receives each verdict of Publish. The event is nil if it failed the checks.
	Observe func(context.Context, *policy.ValidatedEvent, policy.Verdict, time.Duration)
}

// Write is an event to publish for someone else.
type Write struct {
	Community tenant.ID
	// Event gets its author, ID and signature from Key, unless Signed says that it has a verified signature.
	Event  *nostr.Event
	Key    *nostr.SecretKey
	Signed bool
	// Origin says who caused the event.
	Origin origin.Origin
	// AsRelay is set if Key is the relay's. The permissions of OnBehalfOf then apply, unless that is zero.
	AsRelay    bool
	OnBehalfOf nostr.PubKey
	// AnyAge skips the check of created_at, for a time that the relay has chosen or checked before.
	AnyAge bool
	// With, if set, runs under the community lock once the event is accepted. Its error cancels the write. It does not
	// run for a duplicate. See [events.Store.CommitWith] for the events that can have it.
	With func(*txn.Tx, policy.Verdict) error
}

// Publish signs, checks and commits an event, and returns the text of the OK message. A duplicate succeeds. The error
// for a rejection is a fault, which wraps a *txn.RejectedError unless a retry could succeed.
func (s *Signer) Publish(ctx context.Context, w Write) (string, error) {
	start := time.Now()
	ve, v := s.Prepare(w)
	if v.Accepted() && kind.IsMessage(w.Event.Kind) { // the trace continues with the delivery
		trace.SpanFromContext(ctx).SetAttributes(attribute.String(telemetry.KeyEventID, w.Event.ID.String()))
		ve.Traceparent = telemetry.TraceParent(ctx)
	}
	switch {
	case !v.Accepted():
	case w.With == nil:
		v = s.Submit(ctx, ve)
	default:
		var err error
		if v, err = s.DB.CommitWith(ctx, ve, w.With); err != nil {
			return "", err
		}
	}
	if s.Observe != nil {
		s.Observe(ctx, ve, v, time.Since(start))
	}
	switch {
	case fault.Succeeded(v.Reason):
		return fault.FrameText(v.Reason, v.Message), nil
	case fault.Retryable(v.Reason), v.Reason == fault.InternalFault:
		return "", v.Fault(nil)
	}
	return "", v.Fault(&txn.RejectedError{Verdict: v})
}

// Prepare is Publish without the commit, for a caller that queues several events in order.
func (s *Signer) Prepare(w Write) (*policy.ValidatedEvent, policy.Verdict) {
	switch {
	case w.Signed:
	case w.Key == nil:
		return nil, policy.NoKey
	default:
		if err := w.Event.Sign(w.Key); err != nil {
			return nil, policy.Invalid(err.Error())
		}
	}
	raw := w.Event.AppendJSON(nil)
	if _, err := wire.DecodeEvent(raw, wire.DefaultLimits()); err != nil { // clients must be able to read it
		return nil, policy.Invalid(err.Error())
	}
	if limit := s.MaxBytes(); len(raw) > limit {
		return nil, policy.Invalid(fmt.Sprintf("event is too large (maximum %d bytes)", limit))
	}
	limits := s.Limits
	if w.AnyAge {
		limits.Skew = 0
	}
	ve, v := policy.Check(policy.Submission{
		Community: w.Community, Raw: raw, Principal: []nostr.PubKey{w.Event.PubKey},
		RelaySigned: w.AsRelay, OnBehalfOf: w.OnBehalfOf,
	}, w.Event, limits, s.Now())
	if v.Accepted() {
		ve.Origin = w.Origin // Check would drop the session of another key, but here it has caused the event
	}
	return ve, v
}
