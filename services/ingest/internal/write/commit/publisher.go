package commit

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// publishBacklog is the number of commits that can wait for NATS. Each holds up to a batch of events.
const publishBacklog = 64

// Publisher announces commits on NATS. That is only the fast path: whatever it drops, fanout and the
// consumers find in the log within about a second. It therefore never retries and never blocks a commit.
type Publisher struct {
	bus     Bus
	dropped func(context.Context)
	queue   chan events.Published
}

// NewPublisher returns a publisher that calls dropped for each commit that it could not announce.
func NewPublisher(b Bus, dropped func(context.Context)) *Publisher {
	return &Publisher{bus: b, dropped: dropped, queue: make(chan events.Published, publishBacklog)}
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
		case <-ctx.Done():
		}
	}
	return nil
}

func (p *Publisher) send(ctx context.Context, published events.Published) error {
	wake := &busv1.Committed{}
	var errs []error
	for community, batch := range published {
		wake.Communities = append(wake.Communities, int64(community))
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
	return errors.Join(append(errs, p.notify(ctx, subject.Committed, wake))...)
}

func (p *Publisher) notify(ctx context.Context, to string, message proto.Message) error {
	payload, err := proto.Marshal(message)
	if err != nil {
		return fmt.Errorf("encode message for %s: %w", to, err)
	}
	return p.bus.Notify(ctx, to, payload)
}
