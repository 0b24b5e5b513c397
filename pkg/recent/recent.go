// Package recent keeps recent state in bounded memory: a fixed-size FIFO map for deduplicating
// events, and the last error of an operation.
package recent

import "hash/maphash"

// Map holds the values of the most recently added keys. It allocates all of its memory in New: 20
// bytes per entry plus the value. It is not safe for concurrent use.
//
// Keys are stored as 64-bit hashes, so Map mistakes a new key for a present one with probability
// size/2⁶⁴. The seed is random, which prevents deliberate collisions.
type Map[K comparable, V any] struct {
	seed maphash.Seed
	// Entries are numbered from 1 in insertion order, and entry n is ring[n%len(ring)]. Each bucket
	// starts a chain from newest to oldest. A chain ends at the first entry that has been overwritten,
	// so eviction does not need to unlink it.
	ring    []entry[V]
	buckets []uint64
	newest  uint64
}

type entry[V any] struct {
	hash  uint64
	older uint64 // number of the next entry in the chain, or 0
	value V
}

// New returns a map that holds max(size, 1) entries.
func New[K comparable, V any](size int) *Map[K, V] {
	size = max(size, 1)
	return &Map[K, V]{seed: maphash.MakeSeed(), ring: make([]entry[V], size), buckets: make([]uint64, (size+1)/2)}
}

// Get returns the value of key and whether it is present.
func (m *Map[K, V]) Get(key K) (value V, ok bool) {
	if e := m.find(maphash.Comparable(m.seed, key)); e != nil {
		return e.value, true
	}
	return value, false
}

// Add inserts key if it is absent, evicting the oldest entry of a full map. It returns a pointer to
// the key's value, which is valid until the next call, and reports whether it inserted the key.
func (m *Map[K, V]) Add(key K, value V) (stored *V, added bool) {
	hash := maphash.Comparable(m.seed, key)
	if e := m.find(hash); e != nil {
		return &e.value, false
	}
	m.newest++
	e := &m.ring[m.newest%uint64(len(m.ring))]
	bucket := m.bucket(hash)
	*e = entry[V]{hash: hash, older: *bucket, value: value}
	*bucket = m.newest
	return &e.value, true
}

func (m *Map[K, V]) bucket(hash uint64) *uint64 { return &m.buckets[hash%uint64(len(m.buckets))] }

func (m *Map[K, V]) find(hash uint64) *entry[V] {
	size := uint64(len(m.ring))
	for n := *m.bucket(hash); n != 0 && m.newest-n < size; {
		e := &m.ring[n%size]
		if e.hash == hash {
			return e
		}
		n = e.older
	}
	return nil
}
