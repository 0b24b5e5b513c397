package server

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// shareDivisors gives the fraction of the slots and of the spool that a key, an IP address and a
// community may use, in that order.
var shareDivisors = [...]int{8, 4, 2}

var (
	errNoSlot  = fault.New(fault.RateLimited, "too many concurrent uploads").After(time.Second)
	errNoSpace = fault.New(fault.RateLimited, "too much data in concurrent uploads").After(10 * time.Second)
)

// uploadSlots limits concurrent uploads so that no key, IP address or community can monopolize the
// slots, the spool or the image decoder.
type uploadSlots struct {
	maxUploads int
	maxBytes   int64
	// minShareBytes keeps every share large enough for one upload of the maximum size.
	minShareBytes int64

	mu      sync.Mutex
	uploads int
	shares  map[any]*share
}

// share is the usage of one key, IP address or community.
type share struct {
	owner    any
	uploads  int
	bytes    int64
	decoding *semaphore.Weighted
}

// slot is the usage of one upload.
type slot struct {
	slots  *uploadSlots
	shares [len(shareDivisors)]*share
	bytes  int64
}

func (s *uploadSlots) acquire(u catalog.User, network netip.Prefix) (*slot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sl := &slot{slots: s}
	for i, owner := range []any{u, network, u.Community} {
		sh := s.shares[owner]
		if sh == nil {
			sh = &share{owner: owner, decoding: semaphore.NewWeighted(1)}
		}
		if s.uploads >= s.maxUploads || sh.uploads >= s.maxUploads/shareDivisors[i] {
			return nil, errNoSlot
		}
		sl.shares[i] = sh
	}
	s.uploads++
	for _, sh := range sl.shares {
		sh.uploads++
		s.shares[sh.owner] = sh
	}
	return sl, nil
}

func (sl *slot) release() {
	s := sl.slots
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uploads--
	for _, sh := range sl.shares {
		sh.bytes -= sl.bytes
		if sh.uploads--; sh.uploads == 0 {
			delete(s.shares, sh.owner)
		}
	}
}

// Write counts p against the slot's shares of the spool, or returns errNoSpace.
func (sl *slot) Write(p []byte) (int, error) {
	s, n := sl.slots, int64(len(p))
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, sh := range sl.shares {
		if sh.bytes+n > max(s.maxBytes/int64(shareDivisors[i]), s.minShareBytes) {
			return 0, errNoSpace
		}
	}
	sl.bytes += n
	for _, sh := range sl.shares {
		sh.bytes += n
	}
	return len(p), nil
}

// decode runs fn once no other upload of the same key, IP address or community is decoding. Each
// therefore has at most one image in the next queue, and its backlog cannot starve the others.
func (sl *slot) decode(ctx context.Context, fn func() error) error {
	for _, sh := range sl.shares {
		if err := sh.decoding.Acquire(ctx, 1); err != nil {
			return err
		}
		defer sh.decoding.Release(1) // held until fn returns
	}
	return fn()
}
