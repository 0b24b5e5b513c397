package commitlog

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	// PollInterval is how often a consumer looks for work that NATS has not announced. It backs off while
	// the relay is [lifecycle.Quiet], unless it has no other way to hear of entries.
	PollInterval = time.Second
	// maxPollStretch is the highest number of intervals between two polls of one replica.
	maxPollStretch = 4
	// queryTimeout limits each of the consumer's own statements.
	queryTimeout = 10 * time.Second
	// maxWorkers limits concurrent calls to Handle. It leaves most of a default pool to the service.
	maxWorkers = 4
	// A community whose batch has busyMessages is read next at a random time within busySpread of the next poll.
	busyMessages = 16
	busySpread   = 200 * time.Millisecond
)

// Consumer is one replica of a durable consumer. Do not change its fields after calling Run.
type Consumer struct {
	// Name is the consumer's row in commitlog.consumers.
	Name string
	// DB is a pool on the primary that uses the role apiary_<Name>. It may be read-only by default.
	DB *pgxpool.Pool
	// Bus wakes the consumer when events are committed. If it is nil, the consumer only polls.
	Bus *bus.Bus
	// Replicas, if set, divides the communities, so that a commit wakes only one replica. Each of n replicas
	// then polls every n intervals, up to four.
	Replicas *replicas.Set
	// Waiters, if set, supplies callers that cannot wait for the next wakeup.
	Waiters <-chan Waiter
	// Log is required.
	Log *slog.Logger
	// Tracer, if set, continues the traces of sampled events.
	Tracer trace.Tracer
	// Linger is how long a community waits after catching up, to trade latency for larger batches.
	Linger time.Duration
	// Triggers makes the consumer read at once, without lingering, after an event that can start or resume a workflow.
	Triggers bool
	// Kinds, if not empty, selects the events to read. The cursor passes the others.
	Kinds []nostr.Kind

	// Handle processes a batch. It must move the cursor in the transaction of its effect, using
	// Batch.Advance or Batch.Move. If it returns nil without having called either, the batch had no
	// effect, and the consumer moves the cursor. If it returns an error, which must wrap any error of
	// the move, the community is read again after a delay. Handle must set its own timeouts. It is
	// called concurrently for different communities, and is nil for a consumer that only takes purges.
	//
	// If Handle panics, or Postgres rejects its data (SQLSTATE classes 22 and 54), it is called again
	// with fewer entries, and those that fail on their own become dead letters. No other error causes
	// one, however long an outage lasts. Panics in goroutines that Handle starts are not recovered.
	Handle func(ctx context.Context, b *Batch) error
	// Purge deletes part of the service's data for p and reports whether all of it is gone. Each call
	// has 20 seconds, and calls repeat until one returns true. A purge starts only after the cursor
	// has passed all earlier entries. It is called serially, and is required.
	Purge func(ctx context.Context, p Purge) (done bool, err error)

	replica int64 // identifies this replica in commitlog.cursors
}

// Waiter asks a consumer to handle a community's next batch now, without lingering.
type Waiter struct {
	Community tenant.ID
	// Done is closed when a batch that was read after the request has been handled, or has failed. It is
	// closed at once if the community belongs to another replica, or is waiting to retry.
	Done chan<- struct{}
}

// Run consumes until ctx is done, and then returns nil. It logs and retries all failures, including
// panics in Purge. It implements lifecycle.Service.
func (c *Consumer) Run(ctx context.Context, ready func()) error {
	c.replica = rand.Int64() //nolint:gosec // not a secret
	d := &dispatcher{
		Consumer:  c,
		scheduler: scheduler{states: map[tenant.ID]schedule{}},
		woken:     make(chan *busv1.Committed, 256),
		finished:  make(chan outcome, maxBusy),
		purges:    make(chan []int64, 1),
		workers:   make(chan struct{}, maxWorkers),
	}
	if c.Handle != nil && c.Bus != nil {
		d.running.Go(func() { d.listen(ctx) })
	}
	d.running.Go(func() { c.runPurges(ctx, d.purges) })
	ready()
	d.run(ctx)
	d.running.Wait()
	return nil
}

// dispatcher reads batches and hands each to a goroutine. Only run's goroutine uses scheduler, foreign and
// the times.
type dispatcher struct {
	*Consumer
	scheduler scheduler
	foreign   map[tenant.ID]bool    // other replicas' communities that were pending at the last poll
	woken     chan *busv1.Committed // what NATS has announced
	finished  chan outcome          // has room for every batch in progress
	purges    chan []int64          // the purges that a poll found
	workers   chan struct{}         // limits the calls to Handle
	running   sync.WaitGroup
	// polledAt is the time of the last poll, and foundAt that of the last one that found work or failed.
	polledAt, foundAt time.Time
}

func (d *dispatcher) listen(ctx context.Context) {
	wake := func(ctx context.Context, m bus.Msg) {
		var committed busv1.Committed
		if proto.Unmarshal(m.Data, &committed) != nil {
			return
		}
		select {
		case d.woken <- &committed:
		case <-ctx.Done():
		}
	}
	// The next poll makes up for lost messages.
	err := d.Bus.Listen(ctx, subject.Committed, wake, func(context.Context) {})
	if ctx.Err() == nil {
		d.Log.LogAttrs(ctx, slog.LevelWarn, "commit notifications unavailable, polling only", slog.Any("error", err))
	}
}

func (d *dispatcher) run(ctx context.Context) {
	var nextPoll time.Time
	for ctx.Err() == nil {
		now := time.Now()
		poll := !now.Before(nextPoll)
		if poll {
			// Ingest announces a busy community on the same tick, so both lead to one batch.
			skipped := time.Duration(min(len(d.Replicas.Others()), maxPollStretch-1))
			nextPoll = time.Now().Add(lifecycle.UntilTick(PollInterval) + skipped*PollInterval)
			d.scheduler.forgetIdle(now)
			poll = !d.backsOff(ctx)
		}
		communities, next := d.scheduler.take(now, nextPoll)
		if poll || len(communities) > 0 {
			d.dispatch(ctx, communities, poll)
			next = now
		}
		d.receive(ctx, next)
	}
}

// backsOff reports whether to skip a poll. A consumer of audit records has no Bus, because services other than ingest
// append them without an announcement.
func (d *dispatcher) backsOff(ctx context.Context) bool {
	onlyPolls := d.Handle != nil && d.Bus == nil
	return !onlyPolls && lifecycle.Quiet(ctx) && time.Since(d.foundAt) >= lifecycle.QuietInterval &&
		time.Since(d.polledAt) < lifecycle.QuietInterval-PollInterval
}

// receive applies the wakeups and outcomes that have arrived. It waits for one until the deadline.
func (d *dispatcher) receive(ctx context.Context, deadline time.Time) {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	for range max(1, len(d.woken)+len(d.finished)) {
		expired := timer.C
		if len(d.woken)+len(d.finished) > 0 {
			expired = nil
		}
		select {
		case committed := <-d.woken:
			d.wake(committed)
		case w := <-d.Waiters:
			if d.Replicas.Owns(w.Community) {
				d.scheduler.hurry(w)
			} else {
				close(w.Done) // moving the cursor here would make its owner stand back for seconds
			}
		case o := <-d.finished:
			d.scheduler.finish(o, time.Now())
		case <-expired:
		case <-ctx.Done():
		}
	}
}

func (d *dispatcher) wake(committed *busv1.Committed) {
	for _, community := range committed.GetCommunities() {
		if d.Replicas.Owns(tenant.ID(community)) {
			d.scheduler.add(tenant.ID(community))
		}
	}
	for _, community := range committed.GetTriggering() {
		if d.Triggers && d.Replicas.Owns(tenant.ID(community)) {
			d.scheduler.hurry(Waiter{Community: tenant.ID(community), Done: make(chan struct{})})
		}
	}
}

// dispatch reads the batches of the communities that the scheduler has chosen, and starts to handle them.
func (d *dispatcher) dispatch(ctx context.Context, communities []tenant.ID, poll bool) {
	w, err := d.read(ctx, communities, poll)
	if err != nil {
		d.logFailure(ctx, err)
	}
	if poll {
		d.addPending(w.pending)
		d.polledAt = time.Now()
		if err != nil || len(w.pending)+len(w.purges) > 0 {
			d.foundAt = d.polledAt
		}
	}
	for _, community := range communities {
		if b := w.batches[community]; b != nil {
			d.running.Go(func() { d.finished <- d.work(ctx, b) })
		} else {
			d.scheduler.finish(outcome{community: community, failed: err != nil}, time.Now())
		}
	}
	if len(w.purges) > 0 {
		select {
		case d.purges <- w.purges:
		default: // the next poll finds them again
		}
	}
	if postgres.IsUnavailable(err) {
		lifecycle.Sleep(ctx, PollInterval)
	}
}

// addPending queues the communities that a poll found. It takes one from another replica only if the previous poll
// found it too, because that replica then seems unable to work.
func (d *dispatcher) addPending(pending []tenant.ID) {
	overdue := d.foreign
	d.foreign = map[tenant.ID]bool{}
	for _, community := range pending {
		switch {
		case d.scheduler.states[community].busy: // the poll probably saw the batch in progress
		case overdue[community] || d.Replicas.Owns(community):
			d.scheduler.add(community)
		default:
			d.foreign[community] = true
		}
	}
}

func (d *dispatcher) work(ctx context.Context, b *Batch) outcome {
	d.workers <- struct{}{}
	defer func() { <-d.workers }()
	o := outcome{community: b.Community}
	if ctx.Err() != nil {
		return o
	}
	more, err := d.process(ctx, b)
	switch {
	case sqlState(err) == codeOutdated: // another replica has the community; the next poll checks
	case err != nil:
		d.logFailure(tenant.With(ctx, b.Community), err)
		o.failed = true
	case more:
		o.more = true
	default:
		o.rest = d.restAfter(b)
	}
	return o
}

// restAfter returns how long a community waits after the batch with which it has caught up. All consumers poll, and
// hear of a busy community, on the same tick. If they all did a second's work then, live deliveries on the same
// processors would wait for the sum of it.
func (c *Consumer) restAfter(b *Batch) time.Duration {
	if len(b.Messages) < busyMessages {
		return c.Linger
	}
	return max(c.Linger, lifecycle.UntilTick(PollInterval)+rand.N(busySpread)) //nolint:gosec // jitter
}

func (c *Consumer) logFailure(ctx context.Context, err error) {
	if ctx.Err() == nil {
		c.Log.LogAttrs(ctx, slog.LevelWarn, "commit log consumer failed, retrying",
			slog.String("consumer", c.Name), slog.Any("error", err))
	}
}

var sqlBegin = stmt.Exec0(`BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE`)

var sqlCommit = stmt.Exec0(`COMMIT`)

// exec is like write for a statement without a result.
func (c *Consumer) exec(ctx context.Context, statement stmt.Command) error {
	return c.write(ctx, func(b *pgx.Batch) { statement.Queue(b) })
}

// write runs one statement in one round trip, in a transaction that overrides a read-only pool. If
// the statement fails, the pool discards the connection, which rolls back the transaction.
func (c *Consumer) write(ctx context.Context, queue func(*pgx.Batch)) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	b := &pgx.Batch{}
	sqlBegin().Queue(b)
	queue(b)
	sqlCommit().Queue(b)
	return c.DB.SendBatch(ctx, b).Close()
}
