package bus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

const (
	// heartbeatInterval is how often the server reports an idle consumer's position. Replays use a
	// shorter interval because they may need a heartbeat to finish.
	heartbeatInterval = 2 * time.Second
	replayHeartbeat   = 20 * time.Millisecond
	// catchUpAttempts and catchUpDelay limit the wait for a new stream leader to catch up.
	catchUpAttempts = 10
	catchUpDelay    = 100 * time.Millisecond
	// gapCheckInterval is how often a consumer checks whether unread messages were discarded.
	gapCheckInterval = time.Second
	// inactiveThreshold is how long the server keeps an abandoned consumer.
	inactiveThreshold = 2 * time.Minute
	// createTimeoutStep is the timeout of the first attempt to create a consumer, and the increase for
	// each further attempt.
	createTimeoutStep = 250 * time.Millisecond
	// createAttempts limits those attempts. The last one has the default API timeout.
	createAttempts = 6

	initialBackoff = 20 * time.Millisecond
	maxBackoff     = 2 * time.Second
	deleteTimeout  = time.Second
)

// errRestart ends a session. The next session detects and reports any gap or epoch change.
var errRestart = errors.New("consumer must be restarted")

// fatalError marks an error that must not be retried.
type fatalError struct{ error }

func (e fatalError) Unwrap() error { return e.error }

// OrderedOption configures ConsumeOrdered and Replay.
type OrderedOption func(*ordered)

// WithEpoch sets the epoch of the start sequence. The default is the stream's current epoch.
func WithEpoch(epoch uint64) OrderedOption { return func(o *ordered) { o.epoch = epoch } }

// OnGap sets the callback for possibly lost messages. It is called in order with the messages. If
// it returns nil, consumption continues after the gap. Without it, a gap returns a *GapError.
func OnGap(fn func(ctx context.Context, g Gap) error) OrderedOption {
	return func(o *ordered) { o.onGap = fn }
}

// OnRecreated sets the callback for a recreated stream. It is called in order with the messages. If
// it returns nil, consumption continues at the start of the new stream. Without it, a recreated
// stream returns a *RecreatedError.
func OnRecreated(fn func(ctx context.Context, r Recreated) error) OrderedOption {
	return func(o *ordered) { o.onRecreated = fn }
}

// OnProgress sets a callback that runs every few seconds while the subject is idle. Every message
// up to sequence has been handled or reported as lost. Callers use it to keep an idle subject's
// position within the stream's retention.
func OnProgress(fn func(ctx context.Context, epoch, sequence uint64) error) OrderedOption {
	return func(o *ordered) { o.onProgress = fn }
}

// ConsumeOrdered calls handle once for each message on subject, in order, starting at startSeq. It
// survives disconnects and server restarts, and waits for a missing stream. It returns nil if
// handle returns ErrStop. Otherwise it returns a callback's error, the cause of ctx, a *GapError or
// a *RecreatedError.
//
// A slow handler applies backpressure. Gaps are always reported, but up to two seconds late and
// possibly after later messages. Only the positions passed to OnProgress are known to be gap-free.
func (b *Bus) ConsumeOrdered(
	ctx context.Context, stream, subject string, startSeq uint64, handle func(context.Context, Msg) error,
	opts ...OrderedOption,
) error {
	return b.newOrdered(stream, subject, startSeq, handle, opts).run(ctx)
}

// Replay is like ConsumeOrdered but returns nil after handling the sequences in [from, to]. The
// range must not extend past the stream's LastSeq. A recreated stream always returns a
// *RecreatedError.
func (b *Bus) Replay(
	ctx context.Context, stream, subject string, from, to uint64, handle func(context.Context, Msg) error,
	opts ...OrderedOption,
) error {
	if from > to {
		return nil
	}
	o := b.newOrdered(stream, subject, from, handle, opts)
	o.until = to
	return o.run(ctx)
}

// ordered holds a consumer's position across sessions. It is owned by the goroutine that calls run.
type ordered struct {
	bus         *Bus
	stream      string
	subject     string
	handle      func(context.Context, Msg) error
	onGap       func(context.Context, Gap) error
	onRecreated func(context.Context, Recreated) error
	onProgress  func(context.Context, uint64, uint64) error
	// The callbacks bound to the caller's context, so that a disconnect does not cancel them.
	deliver         func(trace headerCarrier, m Msg) error
	reportGap       func(Gap) error
	reportRecreated func(Recreated) error
	reportProgress  func(epoch, sequence uint64) error

	heartbeatInterval time.Duration
	gapCheckInterval  time.Duration
	attr              metric.MeasurementOption
	// until is the last sequence of a replay, or 0 for live consumption.
	until uint64
	// epoch is the epoch of next, or 0 if unknown.
	epoch uint64
	// next is the lowest sequence that can still be delivered.
	next uint64
	// verified is the sequence up to which every message was handled or reported as lost. The
	// sequences between verified and next have not been checked for gaps yet.
	verified uint64
}

func (b *Bus) newOrdered(
	stream, subject string, startSeq uint64, handle func(context.Context, Msg) error, opts []OrderedOption,
) *ordered {
	o := &ordered{
		bus: b, stream: stream, subject: subject, handle: handle, next: max(startSeq, 1),
		heartbeatInterval: heartbeatInterval, gapCheckInterval: gapCheckInterval, attr: streamAttr(stream),
	}
	o.verified = o.next - 1
	for _, opt := range opts {
		opt(o)
	}
	return o
}

func (o *ordered) bind(ctx context.Context) {
	o.deliver = func(trace headerCarrier, m Msg) error {
		if trace.Get("traceparent") == "" {
			return o.handle(ctx, m)
		}
		return o.handle(propagator.Extract(ctx, trace), m)
	}
	o.reportGap = func(g Gap) error { return o.onGap(ctx, g) }
	o.reportRecreated = func(r Recreated) error { return o.onRecreated(ctx, r) }
	o.reportProgress = func(epoch, sequence uint64) error { return o.onProgress(ctx, epoch, sequence) }
}

// run restarts sessions with backoff until one ends the consumption.
func (o *ordered) run(ctx context.Context) error {
	o.bind(ctx)
	retry := newBackoff()
	for {
		if err := o.bus.awaitConnection(ctx); err != nil {
			return err
		}
		start := o.next
		err := o.session(ctx)
		var fatal fatalError
		switch {
		case errors.Is(err, ErrStop):
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.As(err, &fatal):
			return fatal.error
		}
		o.bus.log.LogAttrs(ctx, slog.LevelDebug, "restarting consumer", slog.String("stream", o.stream),
			slog.String("subject", o.subject), slog.Any("error", err))
		if o.next > start {
			retry.Reset()
		}
		if !lifecycle.Sleep(ctx, retry.NextBackOff()) {
			return context.Cause(ctx)
		}
	}
}

func newBackoff() *backoff.ExponentialBackOff {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval = initialBackoff
	b.MaxInterval = maxBackoff
	b.Multiplier = 2
	return b
}

// session creates a server-side consumer and reads from it until an error occurs.
func (o *ordered) session(ctx context.Context) error {
	// A reconnect ends the session: in-flight messages or the consumer itself may have been lost.
	generation := o.bus.generation.Load()
	ctx, release := o.bus.untilChanged(ctx)
	defer release()
	before, err := o.caughtUpState(ctx)
	if err != nil {
		return err
	}
	if err := o.syncPosition(ctx, before); err != nil {
		return err
	}
	if o.until != 0 && o.next > o.until { // a gap covered the rest of the replay
		return ErrStop
	}
	consumer, err := o.bus.createConsumer(ctx, o.stream, jetstream.ConsumerConfig{
		FilterSubject: o.subject, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: o.next,
	})
	if err != nil {
		return err
	}
	defer o.bus.deleteConsumer(ctx, o.stream, consumer.CachedInfo().Name)
	// The stream may have discarded messages before the consumer was created.
	after, err := o.bus.StreamState(ctx, o.stream)
	if err != nil {
		return err
	}
	if after.Epoch != o.epoch || after.FirstSeq > o.verified+1 || o.bus.generation.Load() != generation {
		return errRestart
	}
	s := &session{ordered: o, consumer: consumer.CachedInfo().Name, candidate: o.next - 1, candidateAt: time.Now()}
	return s.consume(ctx)
}

// createConsumer creates an unreplicated consumer with the subject and start position of cfg. A
// cluster assigns it to a random node, and for minutes that can be one that has stopped responding.
// The first attempts therefore time out quickly. Abandoned consumers expire on the server.
func (b *Bus) createConsumer(
	ctx context.Context, stream string, cfg jetstream.ConsumerConfig,
) (jetstream.Consumer, error) {
	cfg.AckPolicy = jetstream.AckNonePolicy
	cfg.MaxDeliver = 1
	cfg.MemoryStorage = true
	cfg.Replicas = 1
	cfg.InactiveThreshold = inactiveThreshold
	for attempt := 1; ; attempt++ {
		timeout := time.Duration(attempt) * createTimeoutStep
		last := attempt == createAttempts || b.conn.ConnectedClusterName() == ""
		if last {
			timeout = apiTimeout
		}
		cfg.Name = "ordered-" + nats.NewInbox()[len(nats.InboxPrefix):]
		attemptCtx, cancel := context.WithTimeout(ctx, timeout)
		consumer, err := b.js.CreateConsumer(attemptCtx, stream, cfg)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return consumer, translate(err)
		}
		if last {
			b.log.LogAttrs(ctx, slog.LevelWarn, "consumer creation timed out, retrying", slog.String("stream", stream))
			return nil, translate(err)
		}
	}
}

// caughtUpState returns the stream's state. If the stream appears to be behind the consumer, it
// waits briefly: a newly elected leader that is still catching up must not look like data loss.
func (o *ordered) caughtUpState(ctx context.Context) (State, error) {
	for try := 1; ; try++ {
		state, err := o.bus.StreamState(ctx, o.stream)
		if err != nil {
			return State{}, err
		}
		behind := (o.epoch == 0 || o.epoch == state.Epoch) && max(o.next-1, o.until) > state.LastSeq
		if !behind || try == catchUpAttempts {
			return state, nil
		}
		if !lifecycle.Sleep(ctx, catchUpDelay) {
			return State{}, context.Cause(ctx)
		}
	}
}

// syncPosition compares the position with the stream's state and reports any epoch change or gap.
func (o *ordered) syncPosition(ctx context.Context, state State) error {
	if o.epoch == 0 {
		o.epoch = state.Epoch
	}
	if o.epoch != state.Epoch || o.next > state.LastSeq+1 {
		r := Recreated{
			Stream: o.stream, Subject: o.subject, OldEpoch: o.epoch, NewEpoch: state.Epoch, Last: o.next - 1,
			Next: state.FirstSeq,
		}
		if r.OldEpoch == r.NewEpoch { // only the tail was lost; the rest was already handled
			r.Next = state.LastSeq + 1
		}
		o.bus.log.LogAttrs(ctx, slog.LevelWarn, "stream was recreated", slog.String("stream", o.stream),
			slog.String("subject", o.subject))
		o.bus.metrics.gaps.Add(ctx, 1, o.attr)
		if o.onRecreated == nil || o.until != 0 {
			return fatalError{&RecreatedError{Recreated: r}}
		}
		if err := o.reportRecreated(r); err != nil {
			return fatalError{err}
		}
		o.epoch = r.NewEpoch
		o.next = r.Next
		o.verified = r.Next - 1
	}
	if o.until > state.LastSeq {
		return fatalError{fmt.Errorf("replay %s to %d: stream %s ends at %d", o.subject, o.until, o.stream, state.LastSeq)}
	}
	if state.FirstSeq > o.verified+1 {
		g := Gap{
			Stream: o.stream, Subject: o.subject, Epoch: o.epoch, From: o.verified + 1, To: max(state.FirstSeq, o.next) - 1,
		}
		o.bus.log.LogAttrs(ctx, slog.LevelWarn, "stream discarded unread messages",
			slog.String("stream", o.stream),
			slog.String("subject", o.subject), slog.Uint64("from", g.From), slog.Uint64("to", g.To))
		o.bus.metrics.gaps.Add(ctx, 1, o.attr)
		if o.onGap == nil {
			return fatalError{&GapError{Gap: g}}
		}
		if err := o.reportGap(g); err != nil {
			return fatalError{err}
		}
		o.next = g.To + 1
	}
	o.verified = o.next - 1
	return nil
}

// wrapHandlerError marks a callback's error as fatal.
func wrapHandlerError(err error) error {
	if err == nil || errors.Is(err, ErrStop) {
		return err
	}
	return fatalError{fmt.Errorf("handle message: %w", err)}
}
