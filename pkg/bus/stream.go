package bus

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// lookupTimeout limits a stream lookup. A cluster without a leader drops the request, so it is
// faster to time out and retry than to wait.
const lookupTimeout = 2 * time.Second

// keepCapacity raises replicas and maxBytes to the existing stream's values, so that one
// misconfigured process cannot discard data. It warns once per stream.
func (b *Bus) keepCapacity(
	ctx context.Context, have *jetstream.StreamConfig, replicas int, maxBytes int64,
) (int, int64) {
	if have.Replicas > replicas || have.MaxBytes > maxBytes {
		if _, warned := b.oversized.LoadOrStore(have.Name, true); !warned {
			b.log.LogAttrs(ctx, slog.LevelWarn,
				"stream exceeds the configured replicas or size; use nats stream edit to reduce it",
				slog.String("stream", have.Name), slog.Int("replicas", have.Replicas), slog.Int64("max_bytes", have.MaxBytes))
		}
	}
	return max(have.Replicas, replicas), max(have.MaxBytes, maxBytes)
}

// StreamState fetches a stream's state. It returns ErrNoStream if the stream does not exist.
func (b *Bus) StreamState(ctx context.Context, stream string) (State, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	s, err := b.js.Stream(ctx, stream)
	if err != nil {
		return State{}, fmt.Errorf("read state of stream %s: %w", stream, translate(err))
	}
	info := s.CachedInfo()
	if info.Config.Replicas > 1 && info.Cluster != nil && info.Cluster.Leader == "" {
		// A follower responded, and its state may be stale.
		return State{}, fmt.Errorf("read state of stream %s: no leader: %w", stream, ErrUnacknowledged)
	}
	created := info.Created
	state := State{
		Epoch: uint64(created.UnixNano()), FirstSeq: info.State.FirstSeq, LastSeq: info.State.LastSeq,
		Messages: info.State.Msgs, Bytes: info.State.Bytes,
		Restored: info.State.Msgs > 0 && info.State.FirstTime.Before(created),
	}
	if state.Messages == 0 {
		state.FirstSeq = state.LastSeq + 1
	}
	return state, nil
}

// stateCache lets the consumers of a Bus share their periodic state requests.
type stateCache struct {
	mu    sync.Mutex
	at    time.Time // when state was requested
	state State
}

// stateSince returns a stream state that was requested no earlier than since.
func (b *Bus) stateSince(ctx context.Context, stream string, since time.Time) (State, error) {
	b.mu.Lock()
	cache, ok := b.states[stream]
	if !ok { // bounded: there is one entry for each stream that is consumed
		cache = &stateCache{}
		b.states[stream] = cache
	}
	b.mu.Unlock()
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if !cache.at.Before(since) {
		return cache.state, nil
	}
	at := time.Now()
	state, err := b.StreamState(ctx, stream)
	if err != nil {
		return State{}, err
	}
	cache.at = at
	cache.state = state
	return state, nil
}
