package commit

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// StateReader reads the state needed to authorize ephemeral events.
type StateReader interface {
	ReadState(ctx context.Context, validated []*policy.ValidatedEvent) (*policy.State, error)
}

// Bus is the subset of *bus.Bus that this package uses.
type Bus interface {
	Notify(ctx context.Context, subject string, payload []byte) error
}

// Presence tracks online users. *presence.Service implements it.
type Presence interface {
	// Repeats returns the presence events that leave their author's status as it is.
	Repeats(ctx context.Context, announcements []*policy.ValidatedEvent) map[*policy.ValidatedEvent]bool
	// Announce records accepted presence events. It is called before the client gets its OK, so later
	// queries see the new status.
	Announce(ctx context.Context, announcements []*policy.ValidatedEvent)
}

// Ephemeral flushes batches of events that are never stored. It authorizes them with one read and
// publishes them. An event is accepted once the NATS client has taken it; delivery is best effort.
type Ephemeral struct {
	Store StateReader
	Bus   Bus
	// Timeout limits the processing of one batch.
	Timeout  time.Duration
	Presence Presence
	// Frames rate-limits agent observer frames.
	Frames *FrameLimiter
	// Log should be sampled, because an outage fails every batch.
	Log *slog.Logger
}

// ephemeralInterval caps the Postgres reads for typing and presence at 50 per second, unless there
// is a backlog.
const ephemeralInterval = 20 * time.Millisecond

// NewQueue returns a queue whose batches go to e. The arguments are those of [NewQueue].
func (e *Ephemeral) NewQueue(size int, limits func() Limits) *Queue {
	q := NewQueue(size, limits, e.flush)
	q.interval = ephemeralInterval
	return q
}

// flush authorizes and publishes a batch, and gives each item its verdict.
func (e *Ephemeral) flush(ctx context.Context, batch []Item) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	validated := make([]*policy.ValidatedEvent, len(batch))
	for i, it := range batch {
		validated[i] = it.ValidatedEvent()
	}
	var state *policy.State
	verdicts := make([]policy.Verdict, len(batch))
	err := lifecycle.CatchPanic(ctx, e.Log, func() (err error) {
		if state, err = e.Store.ReadState(ctx, validated); err != nil {
			return err
		}
		for i, c := range validated {
			verdicts[i] = policy.Authorize(c, state)
		}
		return nil
	})
	if err != nil {
		e.Log.LogAttrs(ctx, slog.LevelWarn, "failed to authorize ephemeral batch", slog.Int("events", len(batch)),
			slog.Any("error", err))
		completeAll(batch, policy.Overloaded)
		return
	}
	repeats := e.repeats(ctx, validated, verdicts)
	authorized := make(map[tenant.ID][]Item)
	var unpublished []Item
	for i, it := range batch {
		v := verdicts[i]
		if v.Accepted() {
			v = e.Frames.allow(it.ValidatedEvent())
		}
		if !v.Accepted() || it.ValidatedEvent().IsDropped() || repeats[it.ValidatedEvent()] {
			it.Complete(v)
			continue
		}
		if len(validated[i].PresentAgents) > 0 { // Buzz's apps query presence, and expect no such events
			unpublished = append(unpublished, it)
			continue
		}
		authorized[validated[i].Community] = append(authorized[validated[i].Community], it)
	}
	for community, items := range authorized {
		if err := e.publish(ctx, community, items, state); err != nil {
			e.Log.LogAttrs(ctx, slog.LevelWarn, "failed to publish ephemeral batch", slog.Int("events", len(items)),
				slog.Any("error", err))
			completeAll(items, policy.Undelivered)
			continue
		}
		e.accept(ctx, items)
	}
	e.accept(ctx, unpublished)
}

// repeats returns the accepted presence events that no subscriber needs.
func (e *Ephemeral) repeats(
	ctx context.Context, validated []*policy.ValidatedEvent, verdicts []policy.Verdict,
) map[*policy.ValidatedEvent]bool {
	var announcements []*policy.ValidatedEvent
	for i, c := range validated {
		if verdicts[i].Accepted() && c.IsPresenceUpdate() {
			announcements = append(announcements, c)
		}
	}
	if len(announcements) == 0 {
		return nil
	}
	return e.Presence.Repeats(ctx, announcements)
}

// publish sends one community's events in one message.
func (e *Ephemeral) publish(ctx context.Context, community tenant.ID, items []Item, state *policy.State) error {
	batch := &busv1.EnvelopeBatch{}
	for _, it := range items {
		ve := it.ValidatedEvent()
		header := events.NewHeader(ve, state, state.Channels[ve.ChannelKey()])
		batch.Envelopes = append(batch.Envelopes, &commonv1.Envelope{Header: header, Raw: ve.Raw})
	}
	payload, err := proto.Marshal(batch)
	if err != nil {
		return fmt.Errorf("encode envelopes: %w", err)
	}
	return e.Bus.Notify(ctx, subject.Ephemeral(community), payload)
}

// accept completes authorized items, once their events are published.
func (e *Ephemeral) accept(ctx context.Context, items []Item) {
	var announcements []*policy.ValidatedEvent
	var announcing []Item
	for _, it := range items {
		if ve := it.ValidatedEvent(); ve.IsPresenceUpdate() || len(ve.PresentAgents) > 0 {
			announcements = append(announcements, ve)
			announcing = append(announcing, it)
		} else {
			it.Complete(policy.Verdict{})
		}
	}
	if len(announcements) > 0 {
		e.Presence.Announce(ctx, announcements)
		completeAll(announcing, policy.Verdict{})
	}
}
