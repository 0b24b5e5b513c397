package outbox

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
)

// stateTimeout limits a stream state request, which may run while epochLock is held.
const stateTimeout = 2 * time.Second

// Bus is the subset of *bus.Bus that this package uses.
type Bus interface {
	Connected() bool
	Notify(ctx context.Context, subject string, payload []byte) error
	PublishAsync(ctx context.Context, subject, msgID string, payload []byte) (*bus.Future, error)
	StreamState(ctx context.Context, stream string) (bus.State, error)
}

// Journal stores the current epoch. *Store implements it.
type Journal interface {
	SyncEpoch(ctx context.Context, streamState func(context.Context) (bus.State, error)) (uint64, error)
}

// Stream tracks the epoch of the EVENTS stream. An acknowledgment does not include the epoch, so a
// message is known to be in an epoch only if that epoch was observed both before the send and after
// the acknowledgment. Stream is safe for concurrent use.
type Stream struct {
	bus     Bus
	journal Journal

	streamEpoch  atomic.Uint64 // last epoch reported by NATS; 0 if unknown
	journalEpoch atomic.Uint64 // cached epoch of the journal; 0 if unknown
}

// NewStream returns a Stream. It performs no I/O.
func NewStream(b Bus, journal Journal) *Stream { return &Stream{bus: b, journal: journal} }

// Sync fetches the stream's epoch, switches the journal to it if necessary, and returns it.
func (s *Stream) Sync(ctx context.Context) (uint64, error) {
	state, err := s.streamState(ctx)
	if err != nil || state.Epoch == s.journalEpoch.Load() {
		return state.Epoch, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*stateTimeout)
	defer cancel()
	epoch, err := s.journal.SyncEpoch(ctx, s.streamState)
	s.journalEpoch.Store(epoch)
	return epoch, err
}

// invalidate makes the next Sync read the journal's epoch from Postgres.
func (s *Stream) invalidate() { s.journalEpoch.Store(0) }

// lastEpoch returns the most recently observed epoch, or 0 if none is available.
func (s *Stream) lastEpoch(ctx context.Context) uint64 {
	if s.streamEpoch.Load() == 0 {
		_, _ = s.streamState(ctx) // on failure the epoch stays 0 and the Sweeper republishes the row
	}
	return s.streamEpoch.Load()
}

func (s *Stream) streamState(ctx context.Context) (bus.State, error) {
	if !s.bus.Connected() {
		return bus.State{}, bus.ErrDisconnected
	}
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	state, err := s.bus.StreamState(ctx, subject.StreamEvents)
	if err != nil {
		return bus.State{}, err
	}
	s.streamEpoch.Store(state.Epoch)
	return state, nil
}
