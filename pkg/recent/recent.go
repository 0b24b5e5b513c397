// Package recent provides a fixed-size FIFO map for deduplicating events. Unlike an LRU cache, it
// does not allocate per entry, which matters on the delivery path.
package recent

// Map holds the most recently added keys and their values. It is not safe for concurrent use.
type Map[K comparable, V any] struct {
	size   int
	values map[K]V
	ring   []K
	oldest int // index in ring
}

// New returns a map that grows to at most max(size, 1) entries.
func New[K comparable, V any](size int) *Map[K, V] {
	return &Map[K, V]{size: max(size, 1), values: make(map[K]V)}
}

// Get returns the value of key and whether it is present.
func (m *Map[K, V]) Get(key K) (V, bool) {
	v, ok := m.values[key]
	return v, ok
}

// Add inserts key, evicting the oldest entry if the map is full. If key is already present, it
// changes nothing and returns false.
func (m *Map[K, V]) Add(key K, value V) bool {
	if _, ok := m.values[key]; ok {
		return false
	}
	if len(m.ring) < m.size {
		m.ring = append(m.ring, key)
	} else {
		delete(m.values, m.ring[m.oldest])
		m.ring[m.oldest] = key
		m.oldest = (m.oldest + 1) % m.size
	}
	m.values[key] = value
	return true
}

// Set is like Add but replaces the value of a present key, without changing its age.
func (m *Map[K, V]) Set(key K, value V) {
	if !m.Add(key, value) {
		m.values[key] = value
	}
}

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return len(m.values) }
