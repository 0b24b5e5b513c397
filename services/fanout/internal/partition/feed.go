package partition

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/recent"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

const (
	// inputBufferSize is the number of decoded messages buffered per stream.
	inputBufferSize = 4
	// requestTimeout is the timeout for reading the stream heads or one page of the journal.
	requestTimeout = 5 * time.Second
)

// feed is one run of the partition's consumers. Each feed has its own channels, so leftover
// messages from a closed feed cannot reach its successor.
type feed struct {
	cancel context.CancelFunc
	opened chan heads
	inputs [position.NumStreams]chan input
	open   bool // owned by Run
}

// heads holds the end of each stream at the time the feed opened.
type heads struct {
	ctx    context.Context // canceled when the feed closes
	cursor position.Cursor
}

// message is a decoded message of one of the partition's streams.
type message struct {
	epoch     uint64
	sequence  uint64
	pending   uint64
	envelopes []*commonv1.Envelope
}

// input is a notification from a consumer or replay to Run. At most one of message, recreated,
// progress and err is set.
type input struct {
	message   *message
	recreated *bus.Recreated
	// progress is a position up to which the stream has no more messages for this partition.
	progress position.Position
	// err is the error that stopped the consumer or replay.
	err error

	// The remaining fields are set only by replays. begin requests the replay's bounds, and end
	// reports that it has finished or failed.
	replay     *replay
	stream     position.Stream // of a replayed message
	begin, end bool
}

func (p *Partition) isOpen() bool { return p.feed != nil && p.feed.open }

// openFeed creates the feed and reads the stream heads in the background.
func (p *Partition) openFeed(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	f := &feed{cancel: cancel, opened: make(chan heads, 1)}
	for i := range f.inputs {
		f.inputs[i] = make(chan input, inputBufferSize)
	}
	p.feed = f
	p.recent = recent.New[position.Key, position.Position](p.cfg.DedupEvents)
	p.workers.Go(func() { p.readHeads(ctx, f) })
}

// readHeads sends the stream heads to f.opened, retrying until it succeeds or ctx is done.
func (p *Partition) readHeads(ctx context.Context, f *feed) {
	log := telemetry.Sampled(p.deps.Log, requestTimeout)
	cursor, err := backoff.Retry(ctx, func() (position.Cursor, error) { return p.heads(ctx) },
		backoff.WithBackOff(&backoff.ExponentialBackOff{
			InitialInterval: 100 * time.Millisecond, MaxInterval: 2 * time.Second, Multiplier: 2,
		}),
		backoff.WithMaxElapsedTime(0),
		backoff.WithNotify(func(err error, _ time.Duration) {
			log.LogAttrs(ctx, slog.LevelWarn, "reading stream state failed, retrying", slog.Any(telemetry.KeyError, err))
		}))
	if err == nil {
		f.opened <- heads{ctx: ctx, cursor: cursor}
	}
}

func (p *Partition) heads(ctx context.Context) (c position.Cursor, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for stream := range position.NumStreams {
		state, err := p.deps.Bus.StreamState(ctx, stream.Name())
		if err != nil {
			return c, err
		}
		c[stream] = position.After(state.Epoch, state.LastSeq)
	}
	return c, nil
}

// startConsumers starts a consumer at the head of each stream and attaches the waiting
// subscriptions.
func (p *Partition) startConsumers(ctx context.Context, h heads) {
	f := p.feed
	f.open = true
	p.cursor = h.cursor
	p.stats.open.Store(true)
	for stream := range position.NumStreams {
		p.workers.Go(func() { p.consume(h.ctx, f, stream, h.cursor[stream]) })
	}
	p.attachWaiting(ctx)
	if p.subs == 0 {
		p.idleSince = time.Now()
	}
}

// closeFeed stops the consumers. The partition must have no subscriptions.
func (p *Partition) closeFeed() {
	p.feed.cancel()
	p.feed = nil
	p.recent = nil
	p.work = nil
	p.cursor = position.Cursor{}
	p.stats.open.Store(false)
	for i := range p.stats.lag {
		p.stats.lag[i].Store(0)
	}
}

// consume decodes one stream's messages and sends them to Run until ctx is done or the consumer
// fails. It runs in a worker goroutine.
func (p *Partition) consume(ctx context.Context, f *feed, stream position.Stream, from position.Position) {
	send := func(ctx context.Context, in input) error {
		select {
		case f.inputs[stream] <- in:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r := &reader{p: p, send: func(ctx context.Context, m *message) error { return send(ctx, input{message: m}) }}
	err := p.deps.Bus.ConsumeOrdered(ctx, stream.Name(), stream.Subject(p.number), from.Next(), r.handle,
		bus.WithEpoch(from.Epoch),
		bus.OnGap(func(ctx context.Context, g bus.Gap) error {
			if stream == position.Ephemeral {
				p.deps.Metrics.drop(ctx, dropGap, 1) // ephemeral events cannot be recovered
			} else if err := r.fillGap(ctx, g); err != nil {
				return fmt.Errorf("%w: %w", &bus.GapError{Gap: g}, err)
			}
			return send(ctx, input{progress: position.After(g.Epoch, g.To)})
		}),
		bus.OnRecreated(func(ctx context.Context, rec bus.Recreated) error {
			if stream == position.Ephemeral && rec.NewEpoch == rec.OldEpoch &&
				p.deps.Bus.RenewEphemeralEpoch(ctx, rec.OldEpoch) {
				return nil // the consumer reports the new epoch next
			}
			return send(ctx, input{recreated: &rec})
		}),
		bus.OnProgress(func(ctx context.Context, epoch, seq uint64) error {
			return send(ctx, input{progress: position.After(epoch, seq)})
		}),
	)
	if ctx.Err() == nil {
		_ = send(ctx, input{err: err}) // fails only if the feed was closed
	}
}

// decode unmarshals m. A malformed message is logged and treated as empty, so the cursor still
// advances past it.
func (p *Partition) decode(ctx context.Context, m bus.Msg) *message {
	out := &message{epoch: m.Epoch, sequence: m.Sequence, pending: m.Pending}
	var batch busv1.EnvelopeBatch
	if err := proto.Unmarshal(m.Data, &batch); err != nil {
		p.deps.Metrics.drop(ctx, dropMalformed, 1)
		p.deps.Log.LogAttrs(ctx, slog.LevelError, "skipping malformed stream message",
			slog.Uint64("sequence", m.Sequence), slog.Any(telemetry.KeyError, err))
		return out
	}
	out.envelopes = batch.GetEnvelopes()
	return out
}

// handleFeedInput processes an input from a stream consumer.
func (p *Partition) handleFeedInput(ctx context.Context, stream position.Stream, in input) {
	switch {
	case in.message != nil:
		p.stats.lag[stream].Store(in.message.pending)
		if after(in.message).IsAfter(p.cursor[stream]) {
			p.work = &work{stream: stream, message: in.message}
		}
	case in.recreated != nil:
		p.handleRecreated(ctx, stream, *in.recreated)
	case in.err != nil:
		p.deps.Log.LogAttrs(ctx, slog.LevelWarn, "stream consumer failed, resetting partition",
			slog.String("stream", stream.Name()), slog.Any(telemetry.KeyError, in.err))
		if _, isGap := errors.AsType[*bus.GapError](in.err); isGap {
			p.reset(ctx, fault.NotFound, errUnrecoverable.Error(), dropGap)
			return
		}
		p.reset(ctx, fault.Overloaded, "stream consumer failed", dropConsumerFailed)
	case in.progress.IsAfter(p.cursor[stream]):
		p.cursor[stream] = in.progress
	}
}

// handleRecreated responds to a stream that was recreated or rolled back.
func (p *Partition) handleRecreated(ctx context.Context, stream position.Stream, r bus.Recreated) {
	switch {
	case r.NewEpoch <= r.OldEpoch:
		// Positions that gateways have already seen will be reused for different events.
		p.reset(ctx, fault.NotFound, "stream was rolled back", dropGap)
	case stream == position.Events:
		// Gateways will resubscribe, and their replays will read the old stream's tail from the journal.
		p.reset(ctx, fault.Overloaded, "stream was recreated", dropGap)
	default:
		p.deps.Metrics.drop(ctx, dropGap, 1)
		p.cursor[stream] = position.After(r.NewEpoch, r.Next-1)
	}
}

// reset drops all subscriptions and closes the feed. The next subscription reopens it.
func (p *Partition) reset(ctx context.Context, reason fault.Reason, message, label string) {
	p.dropAll(ctx, reason, message, label)
	p.closeFeed()
}

// after returns the position after a message.
func after(m *message) position.Position { return position.After(m.epoch, m.sequence) }
