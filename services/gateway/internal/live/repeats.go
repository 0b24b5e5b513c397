package live

import (
	"hash/maphash"
	"slices"
	"sync"

	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

const (
	// rememberedEvents is how many events of a partition and source are remembered: what may come
	// again is the last few commits of a replica of ingest that has died, or the last few before a
	// stream was lost.
	rememberedEvents = 4096
	// rememberedEpochs is of how many lost incarnations of the stream something is remembered.
	rememberedEpochs = 3
)

// eventKey names an event; an id is one event's only inside a community. A reminder comes once more
// when it is due, which is no repeat.
type eventKey struct {
	community int64
	id        [32]byte
	dueAt     int64
}

// repeats remembers where each partition's last events were first delivered, by whatever node. A
// stream may hold an event twice: an ephemeral one whose replica died before it answered was sent
// again, and the outbox may publish after the stream has forgotten the message id. Each node drops
// the second copy of what it has seen, but a node that took over in between has not seen the first
// one. And what was published just before a stream was lost is published again in the next one, for
// those who have missed it (ADR 0023). Safe for concurrent use.
type repeats struct {
	// seed makes the 64 bits by which an event is remembered; nobody outside can make two the same.
	seed       maphash.Seed
	partitions []partitionRepeats
}

type partitionRepeats struct {
	mu        sync.Mutex
	ephemeral memory
	committed []*memory // one for each source, in the order in which they turned up
}

// memory is the last events of one source: an incarnation of a stream, or what was recovered of it.
type memory struct {
	epoch     uint64
	recovered bool

	first map[uint64]position
	ring  []uint64 // in order of arrival; full once it has rememberedEvents
	next  int      // the slot to overwrite when full
}

func newRepeats(partitions uint32) repeats {
	return repeats{seed: maphash.MakeSeed(), partitions: make([]partitionRepeats, partitions)}
}

// note notes that an event is delivered at p. repeat says that it is a copy of one that everybody
// gets. The earliest copy never is, however late it comes: somebody who is brought up to date gets
// just that one. Otherwise earlier is where it was in streams that were lost since, in which some
// have come so far and others have not.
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
		if first, known := m.first[key]; known && first.compare(p) < 0 {
			repeat, earlier = repeat || m.recovered, append(earlier, first)
		}
	}
	return repeat, earlier
}

// source returns the memory of a source of committed events. Called with mu held.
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
	first, known := m.first[key]
	switch {
	case known && p.compare(first) > 0:
		return true
	case known:
		m.first[key] = p
		return false
	case m.first == nil:
		m.first = make(map[uint64]position)
	}
	if len(m.ring) < rememberedEvents {
		m.ring = append(m.ring, key)
	} else {
		delete(m.first, m.ring[m.next])
		m.ring[m.next] = key
		m.next = (m.next + 1) % len(m.ring)
	}
	m.first[key] = p
	return false
}
