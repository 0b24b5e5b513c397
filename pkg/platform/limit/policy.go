package limit

import (
	"net/netip"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// QuotaOwner is who work is charged to. Leave unknown fields zero. Quota owners that lack the same field count as
// one in its scope.
type QuotaOwner struct {
	Community tenant.ID
	// Person is a user's key, or the owner's key if an agent, token, workflow or webhook does the
	// work.
	Person nostr.PubKey
	// Network is the client's IPv4 address, or the /64 of its IPv6 address.
	Network netip.Prefix
	// Via names what the work goes through, such as an agent, a webhook or a push service.
	Via string
	// FreeKeys is set if the client could have chosen any key as Person. A fair queue then groups by
	// Network before Person, so that generating keys does not increase a host's share.
	FreeKeys bool
	// NonMember is set if the work is by or for a non-member, for pools that limit such work separately.
	NonMember bool
}

func (p QuotaOwner) path() []any {
	if p.FreeKeys {
		return []any{p.Community, p.Network, p.Person}
	}
	return []any{p.Community, p.Person, p.Network}
}

// Scope groups the quota owners that share a limit.
type Scope struct {
	// Name is the value of the metrics' scope label.
	Name string
	// Key returns the fields of p that identify its group, and whether the limit applies to p.
	Key func(p QuotaOwner) (group QuotaOwner, applies bool)
}

// The standard scopes.
var (
	// PerPerson is a person in one community. Its anonymous clients count as one person.
	PerPerson = Scope{"person", func(p QuotaOwner) (QuotaOwner, bool) {
		return QuotaOwner{Community: p.Community, Person: p.Person}, true
	}}
	// PerKnownPerson is like PerPerson but exempts anonymous clients.
	PerKnownPerson = Scope{"person", func(p QuotaOwner) (QuotaOwner, bool) {
		return QuotaOwner{Community: p.Community, Person: p.Person}, !p.Person.IsZero()
	}}
	// PerAddress is a network, in all communities together.
	PerAddress = Scope{"address", func(p QuotaOwner) (QuotaOwner, bool) { return QuotaOwner{Network: p.Network}, true }}
	// PerCommunity is a community.
	PerCommunity = Scope{"community", func(p QuotaOwner) (QuotaOwner, bool) {
		return QuotaOwner{Community: p.Community}, true
	}}
	// Total is the whole pool.
	Total = Scope{"total", func(QuotaOwner) (QuotaOwner, bool) { return QuotaOwner{}, true }}
)

// Policy says how a pool is divided. Get one from FairQueue, Capped or Rated.
type Policy struct {
	caps  []Cap
	rates []Rate
}

// FairQueue is the policy for units that are held briefly, such as database connections. One quota owner may hold
// all of them, but waiters are served round-robin by community, and then by person and address. A community
// with one waiter is thus served as often as a community with a hundred. size must be positive.
func FairQueue(size int) Policy { return Capped(Cap{Per: Total, Max: int64(size)}) }

// Capped is the policy for units that can be held for long, where a fair queue alone would help only once
// a holder is done. List the narrowest scope first. Each cap has its own fair queue.
func Capped(caps ...Cap) Policy { return Policy{caps: caps} }

// Rated is the policy for units that are used up, and refill with time. List the narrowest scope first.
func Rated(rates ...Rate) Policy { return Policy{rates: rates} }

// Cap limits the units that each group of a scope holds at a time.
type Cap struct {
	Per Scope
	// Max is the limit. Zero disables it.
	Max int64
	// Reserve is the last part of Max, which only light users get. It keeps a few heavy users from taking
	// everything together.
	Reserve int64
	// Light is the most that a light user holds in this scope, including the request. A quota owner
	// must stay within every nonzero Light of the policy. If the policy sets no Light, there are no
	// light users.
	Light int64
	// Unit, if set, makes n units count as 1 + n/Unit toward this cap. One cap can then limit both the
	// number and the size of requests.
	Unit int64
}

func (c *Cap) cost(n int64) int64 {
	if c.Unit > 0 {
		return 1 + n/c.Unit
	}
	return n
}

// Rate gives each group of a scope a token bucket.
type Rate struct {
	Per Scope
	// PerSecond and Burst are as for NewBucket.
	PerSecond float64
	Burst     int
	// MaxDebt, if set, is how far Charge may overdraw the bucket. Spend then does not cap the debt, so the
	// caller can use it to schedule work.
	MaxDebt time.Duration
}

// Refusal describes the limit that a request exceeded.
type Refusal struct {
	// Scope is the name of the limit's scope.
	Scope string
	// Max is Cap.Max, or Rate.PerSecond rounded down.
	Max int64
	// Reserved is set if units were left, but only for light users.
	Reserved bool
	// Wait is the time until a rate would allow the request.
	Wait time.Duration
}
