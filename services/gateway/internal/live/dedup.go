package live

import (
	"slices"
	"sync"

	"github.com/apiary-relay/apiary/pkg/recent"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

const (
	// dedupEvents is the cache size per partition and source. It must cover the last few commits
	// before an ingest replica crashes or a stream is lost.
	dedupEvents = 4096
	// maxLostEpochs is the number of lost epochs that are tracked.
	maxLostEpochs = 3
)

// eventKey identifies a delivery. dueAt distinguishes a reminder's second delivery, when it is due,
// from a duplicate.
type eventKey struct {
	community int64
	id        [32]byte
	dueAt     int64
}

// dedupCache records the first position of each partition's recent events. It is safe for
// concurrent use.
//
// A stream can contain an event twice: after a gateway resubmits an ephemeral event, after the
// outbox republishes beyond JetStream's deduplication window, or after a lost stream is recreated.
// Fan-out nodes drop duplicates too, but a node that took over between the copies has seen only the
// second.
type dedupCache []partitionDedup

type partitionDedup struct {
	mu        sync.Mutex
	ephemeral sourceCache
	committed []*sourceCache // oldest first
}

// sourceCache holds the recent events of one epoch, from either the stream or recovery.
type sourceCache struct {
	epoch     uint64
	recovered bool

	first *recent.Map[eventKey, position] // allocated on first use
}

func newDedupCache(partitions uint32) dedupCache { return make(dedupCache, partitions) }

// record records a delivery at p and reports whether it is a duplicate for all attachments. The
// copy with the lowest position never is, even if a replay delivers it last.
//
// earlier lists the event's positions in lost epochs. It is a duplicate only for attachments that
// had reached one of them.
func (r dedupCache) record(from origin, h *commonv1.Header, p position) (duplicate bool, earlier []position) {
	if from.partition >= uint32(len(r)) || len(h.GetId()) != len(eventKey{}.id) {
		return false, nil
	}
	key := eventKey{community: h.GetCommunity(), id: [32]byte(h.GetId()), dueAt: h.GetDueAt()}
	part := &r[from.partition]
	part.mu.Lock()
	defer part.mu.Unlock()
	if from.stream == ephemeral {
		return part.ephemeral.isDuplicate(key, p), nil
	}
	own := part.source(p.epoch, from.recovered)
	duplicate = own.isDuplicate(key, p)
	for _, m := range part.committed {
		if m == own {
			continue
		}
		if first, known := m.first.Get(key); known && first.compare(p) < 0 {
			duplicate = duplicate || m.recovered
			earlier = append(earlier, first)
		}
	}
	return duplicate, earlier
}

// source returns or creates a cache for committed events. The caller holds mu.
func (r *partitionDedup) source(epoch uint64, recovered bool) *sourceCache {
	for _, m := range r.committed {
		if m.epoch == epoch && m.recovered == recovered {
			return m
		}
	}
	if len(r.committed) > 2*maxLostEpochs {
		r.committed = slices.Delete(r.committed, 0, 1)
	}
	m := &sourceCache{epoch: epoch, recovered: recovered}
	r.committed = append(r.committed, m)
	return m
}

func (m *sourceCache) isDuplicate(key eventKey, p position) bool {
	if m.first == nil {
		m.first = recent.New[eventKey, position](dedupEvents)
	}
	first, _ := m.first.Add(key, p)
	if p.compare(*first) > 0 {
		return true
	}
	*first = p
	return false
}
