package git

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// slotTimeout is how long a request waits for a slot. Git does not retry rejected requests.
const slotTimeout = 30 * time.Second

// slots is a semaphore of which a community may hold half of what the other communities leave. Within a
// community, a person may hold an eighth of all slots, and an IP address three eighths.
type slots struct {
	size int
	// Requests wait for these first, so only a few of each person compete for a free slot.
	people    *limit.KeyedSemaphore[catalog.User]
	addresses *limit.KeyedSemaphore[address]

	mu    sync.Mutex
	total int
	held  map[tenant.ID]int
	freed chan struct{} // closed and replaced on every release
}

type address struct {
	community tenant.ID
	network   netip.Prefix
}

func newSlots(size int) *slots {
	return &slots{
		size: size, held: map[tenant.ID]int{}, freed: make(chan struct{}),
		people:    limit.NewKeyedSemaphore[catalog.User](int64(size / 8)),
		addresses: limit.NewKeyedSemaphore[address](int64(size * 3 / 8)),
	}
}

func (s *slots) acquire(ctx context.Context, person catalog.User, network netip.Prefix) (release func(), err error) {
	busy := fault.New(fault.RateLimited, "too many concurrent git operations, try again").After(5 * time.Second)
	ctx, cancel := context.WithTimeout(ctx, slotTimeout)
	defer cancel()
	if s.people.Acquire(ctx, person, 1) != nil {
		return nil, busy
	}
	from := address{person.Community, network}
	if s.addresses.Acquire(ctx, from, 1) != nil {
		s.people.Release(person, 1)
		return nil, busy
	}
	releaseShares := func() {
		s.addresses.Release(from, 1)
		s.people.Release(person, 1)
	}
	for {
		freed, ok := s.tryAcquire(person.Community)
		if ok {
			return func() {
				s.release(person.Community)
				releaseShares()
			}, nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			releaseShares()
			return nil, busy
		}
	}
}

func (s *slots) tryAcquire(community tenant.ID) (freed <-chan struct{}, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held[community] >= s.size-s.total {
		return s.freed, false
	}
	s.total++
	s.held[community]++
	return nil, true
}

func (s *slots) release(community tenant.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	s.held[community]--
	if s.held[community] == 0 {
		delete(s.held, community)
	}
	close(s.freed)
	s.freed = make(chan struct{})
}
