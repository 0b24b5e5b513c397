package bus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/apiary-relay/apiary/pkg/bus/subject"
)

// These are not configurable because the delivery guarantees depend on them.
const (
	eventsMaxAge         = 24 * time.Hour
	eventsDedupWindow    = 10 * time.Minute
	ephemeralMaxAge      = 60 * time.Second
	ephemeralDedupWindow = 60 * time.Second
	defaultPartitions    = 64
	// lookupTimeout limits a stream lookup. A cluster without a leader drops the request, so it is
	// faster to time out and retry than to wait.
	lookupTimeout = 2 * time.Second
	// metaPartitions is the stream metadata key for the number of partitions.
	metaPartitions = "apiary.partitions"
	// metaEpoch is the metadata key that pins a replicated stream's creation time, in Unix
	// nanoseconds. In NATS 2.12, the nodes can report different times after one has restarted, so a
	// leader change would look like a new stream.
	metaEpoch = "apiary.epoch"
)

// ErrPartitions means that the streams were created with a different number of partitions.
var ErrPartitions = errors.New("the number of partitions cannot change")

// StreamOptions configures the streams. Zero values select the defaults.
type StreamOptions struct {
	// Replicas is the replication factor. The default is 1.
	Replicas int
	// Partitions cannot change once the streams exist. The default is 64.
	Partitions uint32
	// EventsMaxBytes limits EVENTS on disk. The default is 8 GiB.
	EventsMaxBytes int64
	// EphemeralMaxBytes limits EPHEMERAL in memory. The default is 256 MiB.
	EphemeralMaxBytes int64
}

func (o *StreamOptions) setDefaults() {
	if o.Replicas == 0 {
		o.Replicas = 1
	}
	if o.Partitions == 0 {
		o.Partitions = defaultPartitions
	}
	if o.EventsMaxBytes == 0 {
		o.EventsMaxBytes = 8 << 30
	}
	if o.EphemeralMaxBytes == 0 {
		o.EphemeralMaxBytes = 256 << 20
	}
}

func (o *StreamOptions) configs() []jetstream.StreamConfig {
	meta := map[string]string{metaPartitions: strconv.FormatUint(uint64(o.Partitions), 10)}
	return []jetstream.StreamConfig{{
		Name: subject.StreamEvents, Subjects: []string{subject.AllEvents}, Storage: jetstream.FileStorage,
		Description: "Committed events, by partition.", Retention: jetstream.LimitsPolicy, Discard: jetstream.DiscardOld,
		MaxAge: eventsMaxAge, MaxBytes: o.EventsMaxBytes, Duplicates: eventsDedupWindow, Replicas: o.Replicas, Metadata: meta,
	}, {
		Name: subject.StreamEphemeral, Subjects: []string{subject.AllEphemeral}, Storage: jetstream.MemoryStorage,
		Description: "Ephemeral events, by partition.", Retention: jetstream.LimitsPolicy, Discard: jetstream.DiscardOld,
		MaxAge: ephemeralMaxAge, MaxBytes: o.EphemeralMaxBytes, Duplicates: ephemeralDedupWindow, Replicas: o.Replicas,
		Metadata: meta,
	}}
}

// EnsureStreams creates or updates the streams, but never reduces their replicas or size. It is
// idempotent, and several processes may call it concurrently. It returns ErrDisconnected without a
// connection, ErrUnacknowledged if the cluster has no leader, and ErrPartitions if the partition
// count differs.
func (b *Bus) EnsureStreams(ctx context.Context, opts StreamOptions) error {
	opts.setDefaults()
	configs := opts.configs()
	for i := range configs {
		if err := b.ensureStream(ctx, configs[i]); err != nil {
			return fmt.Errorf("ensure stream %s: %w", configs[i].Name, err)
		}
	}
	return nil
}

func (b *Bus) ensureStream(ctx context.Context, want jetstream.StreamConfig) error {
	lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	stream, err := b.js.Stream(lookupCtx, want.Name)
	cancel()
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		var createErr error
		stream, createErr = b.js.CreateStream(ctx, want)
		if createErr != nil {
			// Another process may have just created the stream with different settings. The server reports
			// that in several ways, so look the stream up again.
			if stream, err = b.js.Stream(ctx, want.Name); errors.Is(err, jetstream.ErrStreamNotFound) {
				err = createErr
			}
		} else {
			err = nil
		}
	}
	if err != nil {
		return translate(err)
	}
	have := stream.CachedInfo().Config
	if p, ok := have.Metadata[metaPartitions]; ok && p != want.Metadata[metaPartitions] {
		return fmt.Errorf("%w: the stream has %s, but %s are configured", ErrPartitions, p, want.Metadata[metaPartitions])
	}
	want.Replicas, want.MaxBytes = b.keepCapacity(ctx, &have, want.Replicas, want.MaxBytes)
	if want.Replicas > 1 || have.Metadata[metaEpoch] != "" {
		want.Metadata = maps.Clone(want.Metadata)
		want.Metadata[metaEpoch] = strconv.FormatInt(createdAt(stream.CachedInfo()).UnixNano(), 10)
	}
	if sameConfig(have, want) {
		return nil
	}
	if _, err := b.js.UpdateStream(ctx, want); err != nil {
		return translate(err)
	}
	return nil
}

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

// sameConfig compares only the fields that this package sets.
func sameConfig(a, b jetstream.StreamConfig) bool {
	return len(a.Subjects) == 1 && a.Subjects[0] == b.Subjects[0] && a.Storage == b.Storage &&
		a.Description == b.Description &&
		a.Retention == b.Retention && a.Discard == b.Discard && a.MaxAge == b.MaxAge && a.MaxBytes == b.MaxBytes &&
		a.Duplicates == b.Duplicates && a.Replicas == b.Replicas &&
		a.Metadata[metaPartitions] == b.Metadata[metaPartitions] &&
		a.Metadata[metaEpoch] == b.Metadata[metaEpoch]
}

// createdAt returns the stream's creation time, which is its epoch.
func createdAt(info *jetstream.StreamInfo) time.Time {
	if pinned, err := strconv.ParseInt(info.Config.Metadata[metaEpoch], 10, 64); err == nil {
		return time.Unix(0, pinned)
	}
	return info.Created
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
	created := createdAt(info)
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
