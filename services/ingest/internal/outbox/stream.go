package outbox

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
)

// lookTimeout bounds a look at the stream. Others may wait for the journal's lock meanwhile.
const lookTimeout = 2 * time.Second

// Bus publishes; *bus.Bus does.
type Bus interface {
	Connected() bool
	PublishAsync(ctx context.Context, subject, msgID string, payload []byte) (*bus.Future, error)
	StreamState(ctx context.Context, stream string) (bus.State, error)
}

// Journal is where published rows go; *store.Store is.
type Journal interface {
	FollowStream(ctx context.Context, head func(context.Context) (bus.State, error)) (uint64, error)
}

// Stream is the stream of committed events, and which incarnation of it there is. An
// acknowledgement does not say that: a message is certainly in the incarnation that was seen both
// before it was sent and after it was acknowledged. Safe for concurrent use.
type Stream struct {
	bus     Bus
	journal Journal

	seen     atomic.Uint64 // the epoch that NATS has said last; 0 before
	followed atomic.Uint64 // the epoch that the journal follows, as far as is known; 0 if nothing is
}

// NewStream returns a Stream that has asked nobody yet.
func NewStream(b Bus, journal Journal) *Stream { return &Stream{bus: b, journal: journal} }

// Follow asks NATS which incarnation there is, sees to it that the journal follows that one, and
// returns it.
func (s *Stream) Follow(ctx context.Context) (uint64, error) {
	state, err := s.head(ctx)
	if err != nil || state.Epoch == s.followed.Load() {
		return state.Epoch, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*lookTimeout)
	defer cancel()
	epoch, err := s.journal.FollowStream(ctx, s.head)
	s.followed.Store(epoch)
	return epoch, err
}

// doubt makes the next Follow ask the journal.
func (s *Stream) doubt() { s.followed.Store(0) }

// before returns an incarnation that was seen by now, 0 if none can be.
func (s *Stream) before(ctx context.Context) uint64 {
	if s.seen.Load() == 0 {
		_, _ = s.head(ctx) // without an answer what is sent now ends with the sweeper
	}
	return s.seen.Load()
}

func (s *Stream) head(ctx context.Context) (bus.State, error) {
	if !s.bus.Connected() {
		return bus.State{}, bus.ErrDisconnected
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	state, err := s.bus.StreamState(ctx, subject.StreamEvents)
	if err != nil {
		return bus.State{}, err
	}
	s.seen.Store(state.Epoch)
	return state, nil
}
