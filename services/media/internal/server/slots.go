package server

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// shareLimits gives the fraction of the slots and of the spool that each type of owner may use.
var shareLimits = [...]struct {
	scope   string
	divisor int
}{{"person", 8}, {"IP address", 4}, {"community", 2}}

// Indexes of shareLimits.
const (
	personShare = iota
	addressShare
	communityShare
)

// unreserved returns the part of a limit that anyone may use. The last quarter of the replica's
// slots, and of a community's slots and bytes, is reserved for addresses that use almost none.
// Without it, two addresses could fill a community's share and four the replica.
func unreserved[N int | int64](limit N) N { return limit - limit/4 }

// reservedBytesDivisor gives the fraction of a community's bytes up to which an address may draw on
// the reserve. It takes 16 addresses to empty the reserve.
const reservedBytesDivisor = 64

func tooManyUploads(limit int, scope string) error {
	message := fmt.Sprintf("too many concurrent uploads (maximum %d per %s)", limit, scope)
	return fault.New(fault.RateLimited, message).After(time.Second)
}

// uploadSlots limits concurrent uploads so that no person, IP address or community can monopolize the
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

// share is the usage of one person, IP address or community.
type share struct {
	owner    any
	uploads  int
	bytes    int64
	decoding *semaphore.Weighted
}

// slot is the usage of one upload.
type slot struct {
	slots  *uploadSlots
	shares [len(shareLimits)]*share
	bytes  int64
}

func (s *uploadSlots) acquire(person catalog.User, network netip.Prefix) (*slot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.uploads >= s.maxUploads {
		return nil, tooManyUploads(s.maxUploads, "server")
	}
	sl := &slot{slots: s}
	for i, owner := range []any{person, network, person.Community} {
		sh := s.shares[owner]
		if sh == nil {
			sh = &share{owner: owner, decoding: semaphore.NewWeighted(1)}
		}
		if limit := s.maxUploads / shareLimits[i].divisor; sh.uploads >= limit {
			return nil, tooManyUploads(limit, shareLimits[i].scope)
		}
		sl.shares[i] = sh
	}
	busy := s.uploads >= unreserved(s.maxUploads) ||
		sl.shares[communityShare].uploads >= unreserved(s.maxUploads/shareLimits[communityShare].divisor)
	if busy && sl.shares[personShare].uploads+sl.shares[addressShare].uploads > 0 {
		return nil, tooManyUploads(1, "person and IP address while the server is busy")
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
		sh.uploads--
		if sh.uploads == 0 {
			delete(s.shares, sh.owner)
		}
	}
}

// Write counts p against the slot's shares of the spool, or returns fault.RateLimited.
func (sl *slot) Write(p []byte) (int, error) {
	s := sl.slots
	n := int64(len(p))
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, sh := range sl.shares {
		if limit := max(s.maxBytes/int64(shareLimits[i].divisor), s.minShareBytes); sh.bytes+n > limit {
			message := fmt.Sprintf("too much data in concurrent uploads (maximum %s per %s)",
				humanize.IBytes(uint64(limit)), shareLimits[i].scope)
			return 0, fault.New(fault.RateLimited, message).After(10 * time.Second)
		}
	}
	limit := s.maxBytes / int64(shareLimits[communityShare].divisor)
	busy := sl.shares[communityShare].bytes+n > max(unreserved(limit), s.minShareBytes)
	if busy && sl.shares[addressShare].bytes+n > limit/reservedBytesDivisor {
		return 0, fault.New(fault.RateLimited, "too much data in the community's concurrent uploads").After(10 * time.Second)
	}
	sl.bytes += n
	for _, sh := range sl.shares {
		sh.bytes += n
	}
	return len(p), nil
}

// decode runs fn once no other upload of the same person, IP address or community is decoding. Each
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
