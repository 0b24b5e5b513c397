package live

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/apiary-relay/apiary/pkg/recent"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

const (
	// rememberedEvents is the cache size per partition and source. It must cover the last few commits
	// before an ingest replica crashes or a stream is lost.
	rememberedEvents = 4096
	// rememberedEpochs is the number of lost epochs that are tracked.
	rememberedEpochs = 3
)

// eventKey identifies a delivery. dueAt distinguishes a reminder's second delivery, when it is due,
// from a duplicate.
type eventKey struct {
	community int64
	id        [32]byte
	dueAt     int64
}

// repeats records the first position of each partition's recent events. It is safe for concurrent
// use.
//
// A stream can contain an event twice: after a gateway resubmits an ephemeral event, after the
// outbox republishes beyond JetStream's deduplication window, or after a lost stream is recreated.
// Fan-out nodes drop duplicates too, but a node that took over between the copies has seen only the
// second.
type repeats struct {
	// Keys are stored as 64-bit hashes. The random seed prevents deliberate collisions.
	seed       maphash.Seed
	partitions []partitionRepeats
}

type partitionRepeats struct {
	mu        sync.Mutex
	ephemeral memory
	committed []*memory // oldest first
}

// memory holds the recent events of one epoch, from either the stream or recovery.
type memory struct {
	epoch     uint64
	recovered bool

	first *recent.Map[uint64, position] // allocated on first use
}

func newRepeats(partitions uint32) repeats {
	return repeats{seed: maphash.MakeSeed(), partitions: make([]partitionRepeats, partitions)}
}

// note records a delivery at p and reports whether it is a duplicate for all attachments. The copy
// with the lowest position never is, even if a replay delivers it last.
//
// earlier lists the event's positions in lost epochs. It is a duplicate only for attachments that
// had reached one of them.
func (r repeats) note(from origin, h *commonv1.Header, p position) (repeat bool, earlier []position) {
	if from.partition >= uint32(len(r.partitions)) || len(h.GetId()) != len(eventKey{}.id) {
		return false, nil
	}
	key := maphash.Comparable(r.seed, eventKey{community: h.GetCommunity(), id: [32]byte(h.GetId()), dueAt: h.GetDueAt()})
	of := &r.partitions[from.partition]
	of.mu.Lock()
	defer of.mu.Unlock()
	if from.stream == ephemeral {
		return of.ephemeral.isRepeat(key, p), nil
	}
	own := of.source(p.epoch, from.recovered)
	repeat = own.isRepeat(key, p)
	for _, m := range of.committed {
		if m == own {
			continue
		}
		if first, known := m.first.Get(key); known && first.compare(p) < 0 {
			repeat, earlier = repeat || m.recovered, append(earlier, first)
		}
	}
	return repeat, earlier
}

// source returns or creates a cache for committed events. The caller holds mu.
func (r *partitionRepeats) source(epoch uint64, recovered bool) *memory {
	for _, m := range r.committed {
		if m.epoch == epoch && m.recovered == recovered {
			return m
		}
	}
	if len(r.committed) > 2*rememberedEpochs {
		r.committed = slices.Delete(r.committed, 0, 1)
	}
	m := &memory{epoch: epoch, recovered: recovered}
	r.committed = append(r.committed, m)
	return m
}

func (m *memory) isRepeat(key uint64, p position) bool {
	if m.first == nil {
		m.first = recent.New[uint64, position](rememberedEvents)
	}
	if first, ok := m.first.Get(key); ok && p.compare(first) > 0 {
		return true
	}
	m.first.Set(key, p)
	return false
}
