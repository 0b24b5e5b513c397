package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/verify"
)

const (
	// maxSubmissions limits one PublishRequest.
	maxSubmissions = 256
	// maxVerdicts limits one PublishResponse.
	maxVerdicts = 1024
)

// stream is the state of one Publish call. It uses three goroutines:
//
//   - The reader receives submissions and starts their verification. It exits after the stream
//     ends and those verifications finish.
//   - The sequencer passes verified submissions to a commit queue, in order for each client. It
//     exits after the reader.
//   - The gRPC handler sends verdicts until all are sent or the stream fails.
//
// A submission holds a slot from receipt until its verdict is sent, which bounds all of the
// stream's buffers.
type stream struct {
	svc    *Service
	ctx    context.Context // the call's context without cancellation
	slots  chan struct{}   // semaphore for in-flight submissions
	wake   chan struct{}   // signals new verdicts to the handler
	ended  chan struct{}   // closed when the reader has ended
	endErr error           // the reader's error; set before ended is closed

	verified  chan *submission // input of the sequencer; sends never block
	verifying sync.WaitGroup   // submissions in the verify pool

	mu       sync.Mutex
	byClient map[policy.Client][]*submission // not yet queued for commit; guarded by mu
	verdicts []*ingestv1.Verdict             // not sent yet; guarded by mu
	pending  int                             // submissions without a verdict; guarded by mu
}

// submission is an in-flight event. It implements commit.Item.
type submission struct {
	stream   *stream
	ref      uint64
	size     int64
	received time.Time
	verified time.Time // zero if the submission was refused before that
	span     trace.Span
	job      verify.Job
	ready    bool // verified; guarded by the stream's mu
}

// ValidatedEvent implements commit.Item.
func (s *submission) ValidatedEvent() *policy.ValidatedEvent { return s.job.ValidatedEvent }

// Publish implements ingestv1.IngestServiceServer.
func (s *Service) Publish(srv ingestv1.IngestService_PublishServer) error {
	st := &stream{
		svc:      s,
		ctx:      context.WithoutCancel(srv.Context()),
		slots:    make(chan struct{}, s.cfg.StreamWindow),
		verified: make(chan *submission, s.cfg.StreamWindow),
		byClient: make(map[policy.Client][]*submission),
		wake:     make(chan struct{}, 1),
		ended:    make(chan struct{}),
	}
	ctx := srv.Context()
	s.metrics.streams.Add(ctx, 1)
	defer s.metrics.streams.Add(ctx, -1)
	// The handler cannot wait for these goroutines, because Recv may block until the handler returns.
	// The service waits for them at shutdown.
	if !s.track(2) {
		return errDraining
	}
	go func() {
		defer s.streams.Done()
		st.read(srv)
		st.verifying.Wait()
		close(st.verified)
	}()
	go func() {
		defer s.streams.Done()
		st.sequence()
	}()
	return st.write(ctx, srv)
}

var errDraining = fault.New(fault.Overloaded, "shutting down, try another replica")

// read starts submissions until the stream ends.
func (st *stream) read(srv ingestv1.IngestService_PublishServer) {
	defer close(st.ended)
	for {
		req, err := srv.Recv()
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil && len(req.GetSubmissions()) > maxSubmissions {
			err = fault.New(fault.Invalid,
				fmt.Sprintf("at most %d submissions in a request, not %d", maxSubmissions, len(req.GetSubmissions())))
		}
		if err == nil && req.GetGateway() != "" {
			if _, malformed := subject.ParseGateway(req.GetGateway()); malformed != nil {
				err = fault.Wrap(fault.Invalid, "malformed gateway", malformed)
			}
		}
		if err != nil {
			st.endErr = err
			return
		}
		for _, sub := range req.GetSubmissions() {
			if err := st.start(srv.Context(), sub, req.GetGateway()); err != nil {
				st.endErr = err
				return
			}
		}
	}
}

// start begins processing a submission. It applies backpressure by waiting for a slot, the byte
// budget and the verify queue. It fails only if the stream ends in the meantime.
func (st *stream) start(ctx context.Context, in *ingestv1.Submission, gateway string) error {
	svc := st.svc
	svc.demand.Note()
	select {
	case st.slots <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	sub := &submission{stream: st, ref: in.GetRef(), received: time.Now()}
	parsed, verdict := svc.parseSubmission(in)
	parsed.Gateway = gateway
	sub.job.Submission = parsed
	st.mu.Lock()
	st.pending++
	st.mu.Unlock()
	if verdict.Accepted() && svc.isDraining() {
		verdict = policy.Draining
	}
	if !verdict.Accepted() {
		sub.Complete(verdict)
		return nil
	}
	if spanCtx, span := svc.startSpan(ctx, in.GetTraceparent()); span != nil {
		sub.span = span
		sub.job.Submission.Traceparent = telemetry.TraceParent(spanCtx) // propagated in the envelope
	}
	if err := svc.inFlight.Acquire(ctx, int64(len(parsed.Raw))); err != nil {
		sub.Complete(policy.Overloaded)
		return err
	}
	sub.size = int64(len(parsed.Raw))
	svc.backlog.Add(1)
	st.mu.Lock()
	st.byClient[parsed.Client()] = append(st.byClient[parsed.Client()], sub)
	st.mu.Unlock()
	st.verifying.Add(1)
	sub.job.Done = func() {
		sub.verified = time.Now()
		st.verified <- sub
		st.verifying.Done()
	}
	if err := svc.verifier.Submit(ctx, &sub.job); err != nil {
		// Leaving it in byClient blocks nothing, because the stream has ended.
		st.verifying.Done()
		sub.Complete(policy.Overloaded)
		return err
	}
	return nil
}

// parseSubmission validates a submission's metadata and size without decoding the event.
func (s *Service) parseSubmission(in *ingestv1.Submission) (policy.Submission, policy.Verdict) {
	maxEvent := s.maxEventBytes()
	out := policy.Submission{Community: tenant.ID(in.GetCommunity()), Raw: in.GetRaw(), Connection: in.GetConnection()}
	out.Origin = origin.Origin(in.GetOrigin())
	out.SelfSigned = in.GetSelfSigned()
	out.Batched = in.GetBatched()
	keys := in.GetPrincipal().GetPubkeys()
	switch {
	case out.Community == 0:
		return out, policy.Verdict{Reason: fault.Invalid, Message: "no community"}
	case len(out.Raw) > maxEvent:
		return out, policy.Verdict{
			Reason: fault.Invalid, Message: fmt.Sprintf("event exceeds maximum size of %d bytes (got %d)",
				maxEvent, len(out.Raw)),
		}
	case len(keys) == 0:
		return out, policy.Verdict{Reason: fault.AuthRequired, Message: "not authenticated"}
	case len(keys) > policy.MaxPrincipal:
		return out, policy.Verdict{Reason: fault.Invalid, Message: "too many authenticated keys"}
	}
	out.Principal = make([]nostr.PubKey, len(keys))
	for i, k := range keys {
		if len(k) != len(nostr.PubKey{}) {
			return out, policy.Verdict{Reason: fault.Invalid, Message: "malformed principal"}
		}
		out.Principal[i] = nostr.PubKey(k)
	}
	return out, policy.Verdict{}
}

// startSpan starts a submission's span. It returns a nil span if the submission is not sampled.
func (s *Service) startSpan(ctx context.Context, traceparent string) (context.Context, trace.Span) {
	if traceparent == "" {
		return ctx, nil
	}
	ctx = telemetry.WithTraceParent(ctx, traceparent)
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return ctx, nil
	}
	//nolint:spancheck // Complete ends it
	return s.tracer.Start(ctx, "ingest.publish", trace.WithSpanKind(trace.SpanKindServer))
}

// sequence queues verified submissions in per-client order. It continues after the stream fails, so
// only the verdicts are lost.
func (st *stream) sequence() {
	for sub := range st.verified {
		for _, next := range st.markVerified(sub) {
			st.enqueue(next)
		}
	}
}

// markVerified marks sub as verified, then removes and returns its client's verified prefix.
func (st *stream) markVerified(sub *submission) []*submission {
	st.mu.Lock()
	defer st.mu.Unlock()
	sub.ready = true
	client := sub.job.Submission.Client()
	queue := st.byClient[client]
	n := 0
	for n < len(queue) && queue[n].ready {
		n++
	}
	if n == len(queue) {
		delete(st.byClient, client)
		return queue
	}
	st.byClient[client] = queue[n:]
	ready := slices.Clone(queue[:n])
	clear(queue[:n]) // allow garbage collection
	return ready
}

// enqueue passes a verified submission to its commit queue, or rejects it.
func (st *stream) enqueue(sub *submission) {
	if !sub.job.Verdict.Accepted() {
		sub.Complete(sub.job.Verdict)
		return
	}
	queue := st.svc.commits
	if sub.job.ValidatedEvent.IsEphemeral() {
		queue = st.svc.ephemerals
	}
	// st.ctx is never canceled. That is safe because the queues outlive all streams.
	if err := queue.Submit(st.ctx, sub); err != nil {
		sub.Complete(policy.Overloaded)
	}
}

// Complete implements commit.Item. It never blocks.
func (s *submission) Complete(v policy.Verdict) {
	st := s.stream
	if s.size > 0 {
		st.svc.inFlight.Release(s.size)
		st.svc.backlog.Add(-1)
	}
	st.svc.metrics.recordVerdict(st.ctx, s.job.ValidatedEvent, v, time.Since(s.received))
	s.endSpan(v)
	verdict := &ingestv1.Verdict{
		Ref: s.ref, Reason: v.Reason, Message: v.Message, Code: string(v.Code), RetryAfterNanos: int64(v.RetryAfter),
	}
	// The wait for a commit counts as work, because it depends on the database's distance and on the community's
	// own writes. Large events have few workers, so they can wait while ingest has capacity to spare.
	if !s.verified.IsZero() && s.size <= verify.LargeEvent {
		verdict.WorkNanos = rpc.WorkNanos(time.Since(s.verified))
	}
	st.mu.Lock()
	st.pending--
	st.verdicts = append(st.verdicts, verdict)
	st.mu.Unlock()
	select {
	case st.wake <- struct{}{}:
	default:
	}
}

func (s *submission) endSpan(v policy.Verdict) {
	if s.span == nil {
		return
	}
	s.span.SetAttributes(attribute.String(telemetry.KeyReason, fault.Label(v.Reason)),
		attribute.Int64(telemetry.KeyCommunity, int64(s.job.Submission.Community)))
	if ve := s.job.ValidatedEvent; ve != nil {
		s.span.SetAttributes(attribute.Int(telemetry.KeyKind, int(ve.Event.Kind)))
	}
	if v.Reason == fault.InternalFault || v.Reason == fault.Overloaded {
		s.span.SetStatus(codes.Error, v.Message)
	}
	s.span.End()
}

// write sends verdicts in batches. It returns when the stream fails, or when no submissions are
// pending after the reader has ended or draining has begun.
func (st *stream) write(ctx context.Context, srv ingestv1.IngestService_PublishServer) error {
	ended := st.ended
	draining := st.svc.draining
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-st.wake:
		case <-ended:
			ended = nil
		case <-draining:
			draining = nil
		}
		pending, err := st.send(srv)
		switch {
		case err != nil:
			return err
		case pending > 0:
		case ended == nil:
			return st.endErr
		case draining == nil:
			return errDraining
		}
	}
}

// send sends the available verdicts and returns the number of submissions still without one.
func (st *stream) send(srv ingestv1.IngestService_PublishServer) (pending int, err error) {
	for {
		st.mu.Lock()
		ready := st.verdicts[:min(len(st.verdicts), maxVerdicts)]
		st.verdicts = st.verdicts[len(ready):]
		pending = st.pending
		st.mu.Unlock()
		if len(ready) == 0 {
			return pending, nil
		}
		if err := srv.Send(&ingestv1.PublishResponse{Verdicts: ready}); err != nil {
			return pending, err
		}
		for range ready {
			<-st.slots
		}
	}
}
