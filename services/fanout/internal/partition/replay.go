package partition

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/panics"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/index"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// replay catches up one gateway's resumed subscriptions to the partition's position. Subscriptions
// can join it while it is queued. When it begins, they are added to the live index, and their live
// deliveries are buffered until it has read up to that point.
type replay struct {
	peer   *peer
	queue  *replayQueue
	ctx    context.Context // canceled when the replay ends or has no subscriptions
	cancel context.CancelFunc
	// bounds passes the range to read from Run to the worker.
	bounds   chan bounds
	begun    bool
	subs     map[*subscription]*index.Entry[*subscription]
	topics   map[topicKey]*index.Index[*subscription]
	upto     position.Cursor
	batch    batch
	buffered []bufferedDelivery
	bytes    int
}

// failoverKey is the key of the replay queue for failovers. Community IDs are positive.
const failoverKey int64 = 0

// replayQueue runs one class of a gateway's replays, one at a time. Any client can request a long
// replay with an old cursor, so each community's clients have their own queue.
type replayQueue struct {
	key   int64                // community ID or failoverKey
	slots *limit.FairSemaphore // node-wide; rotates among keys
	// Subscriptions that resume after running has begun join queued.
	running, queued *replay
}

// bounds is the range (from, upto] that a replay reads from each stream.
type bounds struct{ from, upto position.Cursor }

// bufferedDelivery is a live delivery that is waiting for a replay to finish.
type bufferedDelivery struct {
	delivery *deliver.Delivery
	batch    batch
}

// queueReplay adds s to its gateway's queued replay, creating one if necessary.
func (p *Partition) queueReplay(ctx context.Context, s *subscription) {
	key := failoverKey
	slots := p.deps.ReplaySlots
	if s.ClientReplay {
		key = s.Community
		slots = p.deps.ClientReplaySlots
	}
	q := s.peer.replays[key]
	if q == nil {
		q = &replayQueue{key: key, slots: slots}
		s.peer.replays[key] = q
	}
	if q.queued == nil {
		r := &replay{
			peer:   s.peer,
			queue:  q,
			bounds: make(chan bounds, 1),
			subs:   make(map[*subscription]*index.Entry[*subscription]),
			topics: make(map[topicKey]*index.Index[*subscription]),
		}
		r.ctx, r.cancel = context.WithCancel(ctx)
		q.queued = r
		p.launchQueued(q)
	}
	q.queued.subs[s] = nil
	s.replay = q.queued
}

// launchQueued starts the worker for q's queued replay, unless another replay is running.
func (p *Partition) launchQueued(q *replayQueue) {
	if r := q.queued; r != nil && q.running == nil {
		p.workers.Go(func() { p.runReplay(r) })
	}
}

// runReplay acquires a replay slot, gets the bounds from Run and reads them. It runs in a worker
// goroutine.
func (p *Partition) runReplay(r *replay) {
	// The deadline includes the wait for a slot so that failing replays do not pile up.
	deadline := time.Now().Add(p.cfg.ReplayTimeout)
	if r.queue.slots.Acquire(r.ctx, 1, r.queue.key) != nil {
		return
	}
	defer r.queue.slots.Release(1)
	send := func(ctx context.Context, in input) error {
		in.replay = r
		select {
		case p.replayed <- in:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if send(r.ctx, input{begin: true}) != nil {
		return
	}
	select {
	case b := <-r.bounds:
		err := panics.Catch(r.ctx, p.deps.Log, func() error { return p.readRange(r.ctx, deadline, b, send) })
		_ = send(r.ctx, input{end: true, err: err}) // fails only if the replay was canceled
	case <-r.ctx.Done():
	}
}

// gapError is a failure to read committed events up to end. It does not affect subscriptions that
// resume from there or later.
type gapError struct {
	error
	end position.Position
}

func (e *gapError) Unwrap() error { return e.error }

// readRange sends every message within b, one stream at a time.
func (p *Partition) readRange(
	ctx context.Context, deadline time.Time, b bounds, send func(context.Context, input) error,
) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for stream := range position.NumStreams {
		from := b.from[stream]
		upto := b.upto[stream]
		if !upto.IsAfter(from) {
			continue
		}
		r := &reader{
			p: p, send: func(ctx context.Context, m *message) error { return send(ctx, input{message: m, stream: stream}) },
		}
		if from.Epoch < upto.Epoch {
			begin := position.After(upto.Epoch, 0)
			if stream == position.Events {
				if err := p.readJournal(ctx, position.After(from.Epoch, max(from.Next(), 1)-1), begin, r.handle); err != nil {
					return &gapError{err, begin}
				}
			}
			from = begin
			r.forwarded = nil
		}
		var gapErr error
		var gapEnd position.Position
		err := p.deps.Bus.Replay(ctx, stream.Name(), stream.Subject(p.number), from.Next(), upto.Sequence, r.handle,
			bus.WithEpoch(upto.Epoch), bus.OnGap(func(ctx context.Context, g bus.Gap) error {
				if stream == position.Events { // ephemeral events cannot be recovered
					g.To = min(g.To, upto.Sequence)
					gapErr = r.fillGap(ctx, g)
					gapEnd = position.After(g.Epoch, g.To)
				}
				return gapErr
			}))
		if gapErr != nil {
			return &gapError{errors.Join(errUnrecoverable, gapErr), gapEnd} // on a timeout, err would hide the gap
		}
		var recreated *bus.RecreatedError
		if stream == position.Ephemeral && errors.As(err, &recreated) {
			continue // the old stream's events are lost, and the feed delivers the new stream's
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// handleReplayInput processes an input from a replay. It ignores replays with no subscriptions.
func (p *Partition) handleReplayInput(ctx context.Context, in input) {
	r := in.replay
	switch {
	case len(r.subs) == 0:
	case in.begin:
		p.beginReplay(r)
	case in.end && in.err != nil:
		p.failReplay(ctx, r, in.err)
	case in.end:
		p.endReplay(ctx, r)
	default:
		p.work = &work{stream: in.stream, message: in.message, replay: r}
	}
}

// beginReplay indexes r's subscriptions at the current position and sends the worker its bounds.
func (p *Partition) beginReplay(r *replay) {
	r.begun = true
	r.queue.running = r
	r.queue.queued = nil
	r.upto = p.matchCursor()
	from := r.upto
	for s := range r.subs {
		p.addToIndex(s)
		x := r.topics[s.key()]
		if x == nil {
			x = index.New[*subscription]()
			r.topics[s.key()] = x
		}
		r.subs[s] = x.Add(s, s.Plan)
		for stream, at := range s.from {
			if from[stream].IsAfter(at) {
				from[stream] = at
			}
		}
	}
	r.bounds <- bounds{from: from, upto: r.upto}
}

// endReplay flushes the buffered deliveries and switches r's subscriptions to live delivery.
func (p *Partition) endReplay(ctx context.Context, r *replay) {
	p.deps.Metrics.replayed.Add(ctx, int64(len(r.subs)))
	for _, h := range r.buffered {
		p.push(ctx, r.peer.link, h.delivery, &h.batch)
	}
	for s := range r.subs {
		s.replay = nil
		r.peer.caughtUp = append(r.peer.caughtUp, s.Handle)
	}
	p.closeReplay(r)
}

func (p *Partition) failReplay(ctx context.Context, r *replay, err error) {
	if rec, ok := errors.AsType[*bus.RecreatedError](err); ok && rec.Recreated.NewEpoch > rec.Recreated.OldEpoch {
		// The feed has not noticed the new stream yet, and every replay would fail until it does.
		p.handleRecreated(ctx, position.Events, rec.Recreated)
		return
	}
	reason := fault.Overloaded
	message := "replay failed"
	if _, rolledBack := errors.AsType[*bus.RecreatedError](err); rolledBack || errors.Is(err, errUnrecoverable) {
		reason = fault.NotFound
		message = errUnrecoverable.Error()
	}
	p.deps.Log.LogAttrs(ctx, slog.LevelWarn, "replay failed",
		slog.Int("handles", len(r.subs)), slog.Any(telemetry.KeyError, err))
	gap, _ := errors.AsType[*gapError](err)
	for s := range r.subs {
		if gap != nil && !gap.end.IsAfter(s.from[position.Events]) {
			p.drop(ctx, s, fault.Overloaded, "replay failed for an older subscription", dropReplayFailed)
		}
	}
	for s := range r.subs {
		p.drop(ctx, s, reason, message, dropReplayFailed)
	}
}

// leaveReplay removes s from its replay and closes the replay if that leaves it empty.
func (p *Partition) leaveReplay(s *subscription) {
	r := s.replay
	if e := r.subs[s]; e != nil {
		r.topics[s.key()].Remove(e)
	}
	delete(r.subs, s)
	s.replay = nil
	if len(r.subs) == 0 {
		p.closeReplay(r)
	}
}

// closeReplay releases r and starts the next replay in its queue, if any.
func (p *Partition) closeReplay(r *replay) {
	r.cancel()
	clear(r.subs)
	r.buffered = nil
	switch r {
	case r.queue.queued:
		r.queue.queued = nil
	case r.queue.running:
		r.queue.running = nil
		p.launchQueued(r.queue)
	}
	if r.queue.running == nil && r.queue.queued == nil {
		delete(r.peer.replays, r.queue.key)
	}
}

// buffer buffers a live delivery until r finishes. If the buffer is full, it drops the recipients,
// and the gateway resumes them from the last replayed position.
func (p *Partition) buffer(ctx context.Context, r *replay, d *deliver.Delivery, b batch) {
	r.bytes += d.Size
	if len(r.buffered) >= p.cfg.ReplayBufferItems || r.bytes > p.cfg.ReplayBufferSize {
		for _, s := range b.subs {
			p.drop(ctx, s, fault.Overloaded, "replay buffer is full", dropReplayBufferFull)
		}
		return
	}
	r.buffered = append(r.buffered, bufferedDelivery{delivery: d, batch: b})
}
