package server

import (
	"net/netip"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// uploadSlots limits concurrent uploads so that no key, IP address or community can take them all.
type uploadSlots struct {
	total int

	mu   sync.Mutex
	used map[any]int // by user, network or community; the nil key counts all uploads
}

func (s *uploadSlots) acquire(u catalog.User, network netip.Prefix) (release func(), err error) {
	limits := map[any]int{nil: s.total, u.Community: s.total / 2, network: s.total / 4, u: s.total / 8}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, limit := range limits {
		if s.used[key] >= limit {
			return nil, fault.New(fault.RateLimited, "too many concurrent uploads").After(time.Second)
		}
	}
	for key := range limits {
		s.used[key]++
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for key := range limits {
			if s.used[key]--; s.used[key] == 0 {
				delete(s.used, key)
			}
		}
	}, nil
}
