package limit

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// KeyedSemaphore is a set of equally sized weighted semaphores, one per key. A key uses memory only
// while it has holders or waiters.
type KeyedSemaphore[K comparable] struct {
	size int64

	mu   sync.Mutex
	keys map[K]*countedSemaphore
}

type countedSemaphore struct {
	*semaphore.Weighted
	refs int // holders and waiters
}

// NewKeyedSemaphore returns a set in which each key has size units. Zero disables the limit.
func NewKeyedSemaphore[K comparable](size int64) *KeyedSemaphore[K] {
	return &KeyedSemaphore[K]{size: size, keys: make(map[K]*countedSemaphore)}
}

// Acquire blocks until it has taken n of key's units, or all of them if n exceeds the size. If ctx
// is done first, it returns the cause.
func (s *KeyedSemaphore[K]) Acquire(ctx context.Context, key K, n int64) error {
	if s.ref(key, 1).Acquire(ctx, min(n, s.size)) != nil {
		s.ref(key, -1)
		return context.Cause(ctx)
	}
	return nil
}

// TryAcquire is like Acquire but returns false instead of blocking.
func (s *KeyedSemaphore[K]) TryAcquire(key K, n int64) bool {
	ok := s.ref(key, 1).TryAcquire(min(n, s.size))
	if !ok {
		s.ref(key, -1)
	}
	return ok
}

// Release undoes one successful acquisition of n units.
func (s *KeyedSemaphore[K]) Release(key K, n int64) { s.ref(key, -1).Release(min(n, s.size)) }

// ref adjusts key's reference count and returns its semaphore.
func (s *KeyedSemaphore[K]) ref(key K, delta int) *semaphore.Weighted {
	s.mu.Lock()
	defer s.mu.Unlock()
	sem := s.keys[key]
	if sem == nil {
		sem = &countedSemaphore{Weighted: semaphore.NewWeighted(s.size)}
		s.keys[key] = sem
	}
	sem.refs += delta
	if sem.refs == 0 {
		delete(s.keys, key)
	}
	return sem.Weighted
}
