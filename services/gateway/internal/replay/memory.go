package replay

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

const (
	// maxPerMinute limits a community's tokens whose dates are in one minute. It allows 4,000 reads a second.
	// A community has tokens in at most five minutes, so it cannot reach maxTokens alone.
	maxPerMinute = 1 << 18
	// maxTokens limits all tokens together. Each takes about 30 bytes.
	maxTokens = 1 << 21
	// headroom is the part of each limit by which it may be exceeded. The counts of the gateways differ a
	// little, and each must still have room for the tokens that the others take for remembered.
	headroom = 8
	// retention is how long a token is kept after its date. The margin covers the wait of a request
	// whose token has been verified.
	retention = auth.HTTPWindow + time.Minute
)

// tokenID is the start of an event ID. It is too long for anyone to match another person's token.
type tokenID [16]byte

type token struct {
	community tenant.ID
	createdAt int64 // Unix seconds
	id        tokenID
}

// period identifies the tokens that are limited and freed together.
type period struct {
	community tenant.ID
	minute    int64
}

func (t token) period() period { return period{t.community, t.createdAt / 60} }

type tokenSet struct {
	ids map[tokenID]struct{}
	// full stays set once a limit was reached, because later tokens may be known only to Postgres.
	full bool
}

// memory is a bounded set of tokens. It is not safe for concurrent use.
type memory struct {
	periods map[period]*tokenSet
	size    int
}

func newMemory() memory { return memory{periods: map[period]*tokenSet{}} }

func (m *memory) has(t token) bool {
	set := m.periods[t.period()]
	if set == nil {
		return false
	}
	_, ok := set.ids[t.id]
	return ok
}

// add stores t if there is room. It returns false if t's period has reached a limit.
func (m *memory) add(t token) bool {
	set := m.periods[t.period()]
	if set == nil {
		set = &tokenSet{ids: map[tokenID]struct{}{}}
		m.periods[t.period()] = set
	}
	n := len(set.ids)
	set.full = set.full || n >= maxPerMinute || m.size >= maxTokens
	if n < maxPerMinute+maxPerMinute/headroom && m.size < maxTokens+maxTokens/headroom {
		set.ids[t.id] = struct{}{}
		m.size += len(set.ids) - n
	}
	return !set.full
}

func (m *memory) expire(now time.Time) {
	oldest := token{createdAt: now.Add(-retention).Unix()}.period().minute
	for p, set := range m.periods {
		if p.minute < oldest {
			m.size -= len(set.ids)
			delete(m.periods, p)
		}
	}
}
