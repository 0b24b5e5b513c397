package commit

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/panics"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// StateReader reads the state needed to authorize ephemeral events.
type StateReader interface {
	ReadState(ctx context.Context, candidates []*policy.Candidate) (*policy.State, error)
}

// Bus is the subset of *bus.Bus that this package uses.
type Bus interface {
	PublishAsync(ctx context.Context, subject, msgID string, payload []byte) (*bus.Future, error)
}

// Presence tracks online users. *presence.Service implements it.
type Presence interface {
	// Announce records accepted presence events. It is called before the client gets its OK, so later
	// queries see the new status.
	Announce(ctx context.Context, announcements []*policy.Candidate)
}

// Ephemeral flushes batches of events that are never stored. It authorizes them with one read and
// publishes them to the in-memory stream. An event is accepted once JetStream acknowledges it.
type Ephemeral struct {
	Store StateReader
	Bus   Bus
	// Partitions is the cluster's number of partitions.
	Partitions uint32
	// Timeout limits the processing of one batch.
	Timeout  time.Duration
	Presence Presence
	// Frames rate-limits agent observer frames.
	Frames *FrameLimiter
	// Log should be sampled, because an outage fails every batch.
	Log *slog.Logger

	// Components of the message ID, owned by the queue's goroutine.
	batches  uint64
	instance string
}

// ephemeralInterval caps the Postgres reads for typing and presence at 50 per second, unless there
// is a backlog. Unlike a cache, it keeps revocation immediate.
const ephemeralInterval = 20 * time.Millisecond

// NewQueue returns a queue whose batches go to e. The arguments are those of [NewQueue].
func (e *Ephemeral) NewQueue(size int, limits func() Limits) *Queue {
	q := NewQueue(size, limits, e.flush)
	q.interval = ephemeralInterval
	return q
}

// pendingMessage is a message awaiting acknowledgment.
type pendingMessage struct {
	items  []Item
	future *bus.Future
	err    error
}

// flush authorizes and publishes a batch, and gives each item its verdict.
func (e *Ephemeral) flush(ctx context.Context, batch []Item) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	candidates := make([]*policy.Candidate, len(batch))
	for i, it := range batch {
		candidates[i] = it.Candidate()
	}
	var state *policy.State
	verdicts := make([]policy.Verdict, len(batch))
	err := panics.Catch(ctx, e.Log, func() (err error) {
		if state, err = e.Store.ReadState(ctx, candidates); err != nil {
			return err
		}
		for i, c := range candidates {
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
	authorized := make(map[uint32][]Item)
	envelopes := &outbox.Entry{}
	for i, it := range batch {
		v := verdicts[i]
		if v.Accepted() {
			v = e.Frames.allow(it.Candidate())
		}
		if !v.Accepted() || it.Candidate().IsDropped() {
			it.Complete(v)
			continue
		}
		header := e.header(it.Candidate(), state)
		p := header.GetPartition()
		envelopes.AddEnvelope(p, &commonv1.Envelope{Header: header, Raw: it.Candidate().Raw})
		authorized[p] = append(authorized[p], it)
	}
	e.publish(ctx, authorized, envelopes)
}

func (e *Ephemeral) header(c *policy.Candidate, state *policy.State) *commonv1.Header {
	h := events.NewHeader(c, e.Partitions)
	h.HistoryId = state.History
	h.CommunityAclVersion = state.Communities[c.Community].ACLVersion
	h.ChannelAclVersion = state.Channels[c.ChannelKey()].ACLVersion
	h.AuthorizedAt = state.ReadAt
	return h
}

// publish sends all messages before waiting for any acknowledgment.
func (e *Ephemeral) publish(ctx context.Context, authorized map[uint32][]Item, envelopes *outbox.Entry) {
	messages, err := envelopes.Messages()
	if err != nil {
		internal := fault.Internal(err)
		e.Log.LogAttrs(ctx, slog.LevelError, "failed to encode ephemeral batch", slog.Any("error", internal))
		for _, items := range authorized {
			completeAll(items, policy.Verdict{Reason: internal.Reason, Message: internal.Message})
		}
		return
	}
	if e.instance == "" {
		e.instance = rand.Text()
	}
	e.batches++
	list := make([]pendingMessage, 0, len(authorized))
	for _, p := range messages {
		s := pendingMessage{items: authorized[p.Partition]}
		// Batches are never republished. The ID only deduplicates the NATS client's own retries.
		id := fmt.Sprintf("%s.%d.%d", e.instance, e.batches, p.Partition)
		s.future, s.err = e.Bus.PublishAsync(ctx, subject.Ephemeral(p.Partition), id, p.Data)
		list = append(list, s)
	}
	for _, s := range list {
		if s.err == nil {
			_, s.err = s.future.Wait(ctx)
		}
		if s.err != nil {
			e.Log.LogAttrs(ctx, slog.LevelWarn, "failed to publish ephemeral batch", slog.Int("events", len(s.items)),
				slog.Any("error", s.err))
			completeAll(s.items, policy.Undelivered)
			continue
		}
		e.accept(ctx, s.items)
	}
}

// accept completes items whose events were published.
func (e *Ephemeral) accept(ctx context.Context, items []Item) {
	var announcements []*policy.Candidate
	var announcing []Item
	for _, it := range items {
		if c := it.Candidate(); c.IsPresenceUpdate() {
			announcements = append(announcements, c)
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
