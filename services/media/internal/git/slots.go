package git

import (
	"context"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// slotTimeout is how long a request waits for a slot. Git does not retry rejected requests.
const slotTimeout = 30 * time.Second

// slots is a semaphore of which a key may hold an eighth, and a community half of what the other
// communities leave.
type slots struct {
	size int

	mu    sync.Mutex
	held  map[any]int   // by user and by community; the total is under nil
	freed chan struct{} // closed and replaced on every release
}

func newSlots(size int) *slots {
	return &slots{size: size, held: map[any]int{}, freed: make(chan struct{})}
}

func (s *slots) acquire(ctx context.Context, u catalog.User) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, slotTimeout)
	defer cancel()
	for {
		freed, ok := s.tryAcquire(u)
		if ok {
			return func() { s.release(u) }, nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return nil, fault.New(fault.RateLimited, "too many concurrent git operations, try again").After(5 * time.Second)
		}
	}
}

func (s *slots) tryAcquire(u catalog.User) (freed <-chan struct{}, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if free := s.size - s.held[nil]; s.held[u.Community] >= free || s.held[u] >= s.size/8 {
		return s.freed, false
	}
	s.addLocked(u, 1)
	return nil, true
}

func (s *slots) release(u catalog.User) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addLocked(u, -1)
	close(s.freed)
	s.freed = make(chan struct{})
}

func (s *slots) addLocked(u catalog.User, n int) {
	for _, holder := range []any{nil, u.Community, u} {
		s.held[holder] += n
		if s.held[holder] == 0 {
			delete(s.held, holder)
		}
	}
}
