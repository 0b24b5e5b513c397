package position

import "github.com/apiary-relay/apiary/pkg/nostr"

// Key identifies an event for deduplication. It includes the community because a client may publish
// the same event to several.
type Key struct {
	Community int64
	ID        nostr.ID
	// DueAt distinguishes a reminder's two deliveries: when it is stored (0) and when it is due.
	DueAt int64
}

// Recent is a fixed-size FIFO cache of the position at which each event first appeared. Both
// streams can share one, because an event's kind determines its stream. It is not safe for
// concurrent use.
type Recent struct {
	first map[Key]Position
	ring  []Key // in order of arrival; full once len == cap
	next  int   // the slot to overwrite when full
}

// NewRecent returns a cache that holds max(limit, 1) events.
func NewRecent(limit int) *Recent {
	limit = max(limit, 1)
	return &Recent{first: make(map[Key]Position), ring: make([]Key, 0, limit)}
}

// Add records that key appeared at p, evicting the oldest entry if the cache is full. It returns
// false and changes nothing if key is already present.
func (r *Recent) Add(key Key, p Position) bool {
	if _, seen := r.first[key]; seen {
		return false
	}
	if len(r.ring) < cap(r.ring) {
		r.ring = append(r.ring, key)
	} else {
		delete(r.first, r.ring[r.next])
		r.ring[r.next] = key
		r.next = (r.next + 1) % len(r.ring)
	}
	r.first[key] = p
	return true
}

// First returns the recorded position of key, if present.
func (r *Recent) First(key Key) (Position, bool) {
	p, ok := r.first[key]
	return p, ok
}
