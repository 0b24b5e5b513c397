// Package verify decodes events and verifies their signatures on a fixed pool of workers, which
// limits CPU use regardless of the number of streams. It performs no I/O.
//
// Jobs finish in any order. Clients are served round-robin, and large events have their own queue
// and workers, so neither a busy client nor a large event delays the others.
package verify

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Config configures a Pool.
type Config struct {
	// Workers and LargeWorkers are the numbers of workers for small and large events. Each is at least
	// 1.
	Workers, LargeWorkers int
	// Wire limits the event's JSON. Wire.Content is ignored because Policy enforces that limit.
	Wire wire.Limits
	// Policy limits the decoded event.
	Policy policy.Limits
	// Log receives recovered panics.
	Log *slog.Logger
	// Now is the clock.
	Now func() time.Time
	// Backlog, if set, returns the number of submissions that have no verdict yet.
	Backlog func() int64
	// Observe, if set, is called for each event with its share of the batch's duration.
	Observe func(ctx context.Context, took time.Duration)
}

// Job is a submission and its result. The pool owns it from Submit until Done is called.
type Job struct {
	Submission policy.Submission
	// ValidatedEvent is set if the event is valid.
	ValidatedEvent *policy.ValidatedEvent
	// Verdict is final if it is a rejection.
	Verdict policy.Verdict
	// Done, if set, is called on the worker when the result is ready. It must not block.
	Done func()
}

// Pool verifies events on a fixed number of workers. Submit is safe for concurrent use.
type Pool struct {
	cfg          Config
	small, large *queue
}

const (
	// queuePerWorker keeps the workers busy while the submitters are woken up.
	queuePerWorker = maxBatch
	// largeQueueSize is high enough that large events rarely block a stream's reader.
	largeQueueSize = 1024
	// LargeEvent is the size in bytes above which decoding and hashing cost more than the signature
	// check.
	LargeEvent = 16 << 10
)

// New allocates a pool; its workers start with Run.
func New(cfg Config) *Pool {
	cfg.Workers = max(cfg.Workers, 1)
	cfg.LargeWorkers = max(cfg.LargeWorkers, 1)
	cfg.Wire.Content = 0
	return &Pool{cfg: cfg, small: newQueue(queuePerWorker * cfg.Workers), large: newQueue(largeQueueSize)}
}

// Submit queues a job. It applies backpressure by blocking until the queue has capacity or ctx is
// done.
func (p *Pool) Submit(ctx context.Context, j *Job) error {
	if len(j.Submission.Raw) > LargeEvent {
		return p.large.add(ctx, j)
	}
	return p.small.add(ctx, j)
}

// Run runs the workers until ctx is done and then finishes the queued jobs. Do not call Submit
// after ctx is done.
func (p *Pool) Run(ctx context.Context, ready func()) error {
	var workers sync.WaitGroup
	for range p.cfg.Workers {
		workers.Go(func() { p.work(ctx, p.small, p.gatherBatch) })
	}
	for range p.cfg.LargeWorkers {
		workers.Go(func() { p.work(ctx, p.large, func(first *Job) []*Job { return []*Job{first} }) })
	}
	ready()
	workers.Wait()
	return nil
}

// Limits of one verification batch. Larger batches add latency but save little CPU.
const (
	maxBatch      = 256
	maxBatchBytes = 256 << 10
)

// work processes jobs from q. gather extends a job into a batch.
func (p *Pool) work(ctx context.Context, q *queue, gather func(first *Job) []*Job) {
	for {
		select {
		case <-q.queued:
			p.process(ctx, gather(q.take()))
		case <-ctx.Done():
			for { // drain the queue
				select {
				case <-q.queued:
					p.process(ctx, gather(q.take()))
				default:
					return
				}
			}
		}
	}
}

// Clients that each wait for their OK send events a few at a time, too few for a batch of signatures.
// While busyBacklog events wait for a commit anyway, a worker gathers for gatherDelay at no cost in
// throughput.
const (
	busyBacklog = 64
	gatherDelay = 5 * time.Millisecond
)

// gatherBatch returns first plus this worker's share of the queued jobs. It waits only under load.
func (p *Pool) gatherBatch(first *Job) []*Job {
	if queued := int64(len(p.small.queued)); p.cfg.Backlog != nil && queued < busyBacklog/2 &&
		p.cfg.Backlog()-queued >= busyBacklog {
		<-time.After(gatherDelay)
	}
	batch := []*Job{first}
	bytes := len(first.Submission.Raw)
	for share := min(len(p.small.queued)/p.cfg.Workers, maxBatch-1); share > 0 && bytes < maxBatchBytes; share-- {
		select {
		case <-p.small.queued:
			j := p.small.take()
			batch = append(batch, j)
			bytes += len(j.Submission.Raw)
		default:
			return batch
		}
	}
	return batch
}

func (p *Pool) process(ctx context.Context, batch []*Job) {
	start := time.Now()
	p.isolatePanics(ctx, batch)
	took := time.Since(start) / time.Duration(len(batch))
	for _, j := range batch {
		if p.cfg.Observe != nil {
			p.cfg.Observe(ctx, took)
		}
		if j.Done != nil {
			j.Done()
		}
	}
}

// isolatePanics checks batch, and rejects only the jobs that panic on their own.
func (p *Pool) isolatePanics(ctx context.Context, batch []*Job) {
	err := lifecycle.CatchPanic(ctx, p.cfg.Log, func() error {
		p.check(batch)
		return nil
	})
	switch {
	case err == nil:
	case len(batch) == 1:
		batch[0].ValidatedEvent = nil
		batch[0].Verdict = policy.Verdict{Reason: fault.InternalFault}
	default:
		for i := range batch {
			p.isolatePanics(ctx, batch[i:i+1])
		}
	}
}

// check runs the checks that need no database. Clients see the first failure in this order:
// syntax, kind, ID, signature, policy. Signatures are verified as a batch, but an invalid one fails
// only its own job.
func (p *Pool) check(batch []*Job) {
	jobs := make([]*Job, 0, len(batch))
	events := make([]*nostr.Event, 0, len(batch))
	for _, j := range batch {
		ev := p.decode(j)
		if ev == nil {
			continue
		}
		jobs = append(jobs, j)
		events = append(events, ev)
	}
	errs := nostr.VerifyEach(events)
	for i, j := range jobs {
		if errs != nil && errs[i] != nil {
			j.Verdict = reject(errs[i])
			continue
		}
		j.ValidatedEvent, j.Verdict = policy.Check(j.Submission, events[i], p.cfg.Policy, p.cfg.Now())
	}
}

// decode decodes the event and checks its kind. On failure it sets j.Verdict and returns nil.
func (p *Pool) decode(j *Job) *nostr.Event {
	ev, extra, err := wire.DecodeEventExtra(j.Submission.Raw, p.cfg.Wire)
	if err != nil {
		j.Verdict = reject(err)
		return nil
	}
	if v := policy.CheckKind(ev.Kind); !v.Accepted() && j.Submission.Import == nil {
		j.Verdict = v
		return nil
	}
	if extra {
		// Drop unknown JSON keys. They are unsigned, but readers might trust them.
		j.Submission.Raw = ev.AppendJSON(make([]byte, 0, len(j.Submission.Raw)))
	}
	return ev
}

// reject converts an error to a verdict, exposing only messages meant for clients.
func reject(err error) policy.Verdict {
	if decode, ok := errors.AsType[*wire.DecodeError](err); ok {
		return policy.Verdict{Reason: fault.Invalid, Message: decode.Msg}
	}
	if errors.Is(err, nostr.ErrBadID) || errors.Is(err, nostr.ErrBadSignature) {
		return policy.Verdict{Reason: fault.Invalid, Message: err.Error()}
	}
	return policy.Verdict{Reason: fault.Invalid, Message: "malformed event"}
}
