// Package outbox appends batches to the commit log, publishes them to JetStream and trims the log.
//
// A transaction appends an Entry, which creates an outbox row. The Publisher sends the rows that
// this replica commits, in commit order, and never blocks a commit. If that fails, the Sweeper on
// any replica sends the row later, possibly out of order. A row always has the same message IDs, so
// JetStream discards duplicates.
//
// After JetStream acknowledges a row, the row leaves the outbox and the journal records its stream
// positions. Fan-out uses the journal to recover messages that the stream has lost. Durable
// consumers read the log through package commitlog.
package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Marker marks rows as published. *Store implements it.
type Marker interface {
	MarkPublished(ctx context.Context, p Published) error
}

// Publisher limits. Rows that exceed them are deferred to the Sweeper.
const (
	maxQueued      = 1024
	maxQueuedBytes = 64 << 20
	maxInFlight    = 256
	maxUnmarked    = 64 << 10
	ackTimeout     = 5 * time.Second
)

const (
	// markRows and markBytes limit one MarkPublished transaction.
	markRows  = 1024
	markBytes = 4 << 20
	// markDelay batches acknowledged rows. It also keeps the transaction from competing for CPU and
	// disk with the live delivery of their events.
	markDelay      = 50 * time.Millisecond
	markTimeout    = 5 * time.Second
	markRetryDelay = 500 * time.Millisecond
)

// Publisher publishes rows as soon as they are committed. It is a pipeline of three goroutines that
// send messages, wait for acknowledgments and mark rows as published.
type Publisher struct {
	stream  *Stream
	marker  Marker
	log     *slog.Logger
	observe func(ctx context.Context, took time.Duration, ok bool)

	queue    chan *queued
	inFlight chan *sent
	acked    chan *sent

	mu      sync.Mutex
	pending int           // rows in the pipeline; guarded by mu
	bytes   int           // total size of pending rows; guarded by mu
	idle    chan struct{} // closed while pending is 0; guarded by mu
}

type queued struct {
	row      *Row
	queuedAt time.Time
}

// sent is a row whose messages have all been sent.
type sent struct {
	*queued
	epoch     uint64 // stream epoch observed before sending
	futures   []*bus.Future
	sequences []uint64 // set after acknowledgment
}

// NewPublisher returns a Publisher. If observe is not nil, it is called for each row with the
// latency from commit to acknowledgment. ok is false if the row was deferred to the Sweeper.
func NewPublisher(
	stream *Stream, marker Marker, log *slog.Logger, observe func(ctx context.Context, took time.Duration, ok bool),
) *Publisher {
	if observe == nil {
		observe = func(context.Context, time.Duration, bool) {}
	}
	idle := make(chan struct{})
	close(idle)
	return &Publisher{
		stream: stream, marker: marker, log: log, observe: observe, idle: idle,
		queue: make(chan *queued, maxQueued), inFlight: make(chan *sent, maxInFlight), acked: make(chan *sent, maxUnmarked),
	}
}

// Publish queues a committed row without blocking. If the queue is full, the row is deferred to the
// Sweeper.
func (p *Publisher) Publish(ctx context.Context, row *Row) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytes+row.Size() <= maxQueuedBytes {
		select {
		case p.queue <- &queued{row, time.Now()}:
			if p.pending == 0 {
				p.idle = make(chan struct{})
			}
			p.pending++
			p.bytes += row.Size()
			return
		default:
		}
	}
	p.observe(ctx, 0, false)
}

// Pending returns the number of rows in the pipeline.
func (p *Publisher) Pending() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pending
}

// Run publishes rows until ctx is done. Unfinished rows stay in the outbox.
func (p *Publisher) Run(ctx context.Context, ready func()) error {
	var stages sync.WaitGroup
	stages.Go(func() { p.sendLoop(ctx) })
	stages.Go(func() { p.ackLoop(ctx) })
	stages.Go(func() { p.markLoop(ctx) })
	ready()
	stages.Wait()
	return nil
}

// Drain waits until the pipeline is empty or ctx is done.
func (p *Publisher) Drain(ctx context.Context) error {
	p.mu.Lock()
	idle := p.idle
	p.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("publish %d outbox rows: %w", p.Pending(), ctx.Err())
	}
}

func (p *Publisher) sendLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case q := <-p.queue:
			_ = p.stream.bus.Notify(ctx, subject.Committed, nil) // best effort: consumers also poll
			epoch := p.stream.lastEpoch(ctx)
			futures, err := publish(ctx, p.stream.bus, q.row)
			if err != nil {
				p.deferToSweeper(ctx, q, err)
				continue
			}
			select {
			case p.inFlight <- &sent{queued: q, epoch: epoch, futures: futures}:
			case <-ctx.Done():
				return
			}
		}
	}
}

func (p *Publisher) ackLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-p.inFlight:
			var err error
			if s.sequences, err = wait(ctx, s.futures); err != nil {
				p.deferToSweeper(ctx, s.queued, err)
				continue
			}
			p.observe(ctx, time.Since(s.queuedAt), true)
			select {
			case p.acked <- s:
			default:
				p.finish(s.row) // Postgres is falling behind; the Sweeper will mark the row
			}
		}
	}
}

// markLoop marks acknowledged rows as published, in batches. It retries while Postgres is
// unavailable, because dropping the rows would cause them all to be republished.
func (p *Publisher) markLoop(ctx context.Context) {
	for behind := false; ; behind = len(p.acked) >= markRows || p.pendingBytes() >= markBytes {
		var batch []*sent
		select {
		case <-ctx.Done():
			return
		case s := <-p.acked:
			batch = append(batch, s)
		}
		if !behind && !lifecycle.Sleep(ctx, markDelay) {
			return
		}
		for bytes := batch[0].row.Size(); len(p.acked) > 0 && len(batch) < markRows && bytes < markBytes; {
			s := <-p.acked // cannot block: this is the only receiver
			batch = append(batch, s)
			bytes += s.row.Size()
		}
		for !p.mark(ctx, batch) {
			if !lifecycle.Sleep(ctx, markRetryDelay) {
				return
			}
		}
		for _, s := range batch {
			p.finish(s.row)
		}
	}
}

// mark marks rows as published and returns false if it should be retried. Rows that may belong to a
// lost epoch stay in the outbox.
func (p *Publisher) mark(ctx context.Context, batch []*sent) bool {
	opCtx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	epoch, err := p.stream.Sync(opCtx)
	if err != nil {
		return true // the Sweeper retries and logs the error
	}
	published := Published{Epoch: epoch}
	for _, s := range batch {
		if s.epoch == epoch {
			published.Receipts = append(published.Receipts, Receipt{Row: s.row, Sequences: s.sequences})
		}
	}
	err = p.marker.MarkPublished(opCtx, published)
	if errors.Is(err, ErrEpochMismatch) {
		p.stream.invalidate()
	}
	if err != nil && ctx.Err() == nil {
		p.log.LogAttrs(ctx, slog.LevelWarn, "failed to mark outbox rows as published", slog.Int("rows", len(batch)),
			slog.Any("error", err))
	}
	return err == nil
}

func (p *Publisher) deferToSweeper(ctx context.Context, q *queued, err error) {
	if ctx.Err() == nil {
		p.log.LogAttrs(ctx, slog.LevelWarn, "publish failed, deferring to the outbox sweeper", slog.Any("error", err))
	}
	p.observe(ctx, time.Since(q.queuedAt), false)
	p.finish(q.row)
}

func (p *Publisher) pendingBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}

func (p *Publisher) finish(row *Row) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes -= row.Size()
	p.pending--
	if p.pending == 0 {
		close(p.idle)
	}
}

// publish sends a row's messages without waiting for acknowledgments.
func publish(ctx context.Context, b Bus, row *Row) ([]*bus.Future, error) {
	if !b.Connected() {
		return nil, bus.ErrDisconnected
	}
	futures := make([]*bus.Future, 0, len(row.Messages))
	for _, m := range row.Messages {
		f, err := b.PublishAsync(ctx, subject.Events(m.Partition), messageID(row, m), m.Data)
		if err != nil {
			return nil, fmt.Errorf("publish outbox row %d: %w", row.ID, err)
		}
		futures = append(futures, f)
	}
	return futures, nil
}

// messageID returns the JetStream deduplication ID. It includes the transaction time because a
// restored database reuses row IDs that JetStream may have seen.
func messageID(row *Row, m Message) string {
	return fmt.Sprintf("%d.%d.%s", row.ID, m.Partition, strconv.FormatInt(row.CreatedAt.UnixMicro(), 36))
}

// wait waits until all messages are acknowledged, and returns their sequences.
func wait(ctx context.Context, futures []*bus.Future) ([]uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	sequences := make([]uint64, len(futures))
	for i, f := range futures {
		ack, err := f.Wait(ctx)
		if err != nil {
			return nil, fmt.Errorf("wait for acknowledgment: %w", err)
		}
		sequences[i] = ack.Sequence
	}
	return sequences, nil
}
