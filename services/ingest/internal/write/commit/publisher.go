package commit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// publishBacklog is the number of commits that can wait for NATS. Each holds up to a batch of events.
const publishBacklog = 64

// A community wakes the log's consumers for each of its first wakeBurst commits, and regains one such
// commit every five seconds. Its other commits share one wakeup a second. Live delivery, revocations and
// agents' prompts do not pass through a consumer.
const (
	wakeBurst = 64
	wakeRate  = 0.2
	// wakeBuckets is the number of communities whose rate is remembered.
	wakeBuckets = 4096
)

// Publisher announces commits on NATS. That is only the fast path: whatever it drops, fanout and the
// consumers find in the log within about a second. It therefore never retries and never blocks a commit.
type Publisher struct {
	bus     Bus
	dropped func(context.Context)
	queue   chan events.Published

	// The remaining fields are owned by the Run goroutine.
	wakes    *limit.Keyed[tenant.ID]
	deferred map[int64]bool   // the communities for the next shared wakeup
	due      <-chan time.Time // nil while deferred is empty
}

// NewPublisher returns a publisher that calls dropped for each commit that it could not announce.
func NewPublisher(b Bus, dropped func(context.Context)) *Publisher {
	return &Publisher{
		bus: b, dropped: dropped, queue: make(chan events.Published, publishBacklog),
		wakes: limit.NewKeyed[tenant.ID](wakeRate, wakeBurst, wakeBuckets), deferred: map[int64]bool{},
	}
}

// Publish queues a commit. It implements events.Config.Publish.
func (p *Publisher) Publish(ctx context.Context, published events.Published) {
	select {
	case p.queue <- published:
	default:
		p.dropped(ctx)
	}
}

// Pending returns the number of queued commits.
func (p *Publisher) Pending() int { return len(p.queue) }

// Run publishes until ctx is done and the queue is empty. It implements lifecycle.Service.
func (p *Publisher) Run(ctx context.Context, ready func()) error {
	ready()
	for ctx.Err() == nil || len(p.queue) > 0 {
		select {
		case published := <-p.queue:
			if err := p.send(ctx, published); err != nil {
				p.dropped(ctx)
			}
		case <-p.due:
			if err := p.wake(ctx, slices.Collect(maps.Keys(p.deferred))); err != nil {
				p.dropped(ctx)
			}
			clear(p.deferred)
			p.due = nil
		case <-ctx.Done():
		}
	}
	return nil
}

func (p *Publisher) send(ctx context.Context, published events.Published) error {
	var quiet []int64
	var errs []error
	for community, batch := range published {
		if _, ok := p.wakes.Allow(community, 1, time.Now()); ok {
			quiet = append(quiet, int64(community))
		} else {
			p.wakeLater(community)
		}
		if batch == nil {
			continue
		}
		err := p.notify(ctx, subject.Log(community), batch)
		if errors.Is(err, bus.ErrTooLarge) {
			err = p.notify(ctx, subject.Log(community), &busv1.LogBatch{Upto: batch.GetUpto()})
		}
		errs = append(errs, err)
		for _, c := range batch.GetAccessChanges() {
			if c.GetChannelId() == 0 {
				change := &busv1.Revocation{Target: &busv1.Revocation_Change{Change: c}}
				errs = append(errs, p.notify(ctx, subject.Control(community), change))
			}
		}
	}
	return errors.Join(append(errs, p.wake(ctx, quiet))...)
}

func (p *Publisher) wake(ctx context.Context, communities []int64) error {
	if len(communities) == 0 {
		return nil
	}
	return p.notify(ctx, subject.Committed, &busv1.Committed{Communities: communities})
}

func (p *Publisher) wakeLater(community tenant.ID) {
	p.deferred[int64(community)] = true
	if p.due == nil {
		p.due = time.After(lifecycle.UntilTick(commitlog.PollInterval))
	}
}

func (p *Publisher) notify(ctx context.Context, to string, message proto.Message) error {
	payload, err := proto.Marshal(message)
	if err != nil {
		return fmt.Errorf("encode message for %s: %w", to, err)
	}
	return p.bus.Notify(ctx, to, payload)
}
