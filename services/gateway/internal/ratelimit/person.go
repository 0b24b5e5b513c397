package ratelimit

import (
	"cmp"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// A person may use the rates of personConnections connections. Their agents may use only
// agentConnections of those, so that an owner can always stop an agent that misbehaves.
const (
	personConnections = 4
	agentConnections  = 3
)

// Sender identifies the key that sent a request. Key is zero for an anonymous client, which has no
// per-person limits. Owner is zero unless the key is an agent.
type Sender struct {
	Community  tenant.ID
	Key, Owner nostr.PubKey
}

// Person returns the key that the sender's work is charged to.
func (s Sender) Person() nostr.PubKey { return cmp.Or(s.Owner, s.Key) }

func (s Sender) quotaOwner() limit.QuotaOwner {
	p := limit.QuotaOwner{Community: s.Community, Person: s.Person()}
	if !s.Owner.IsZero() {
		p.Via = string(s.Key[:])
	}
	return p
}

var (
	perAgent = limit.Scope{Name: "agent", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
		return limit.QuotaOwner{Community: p.Community, Via: p.Via}, true
	}}
	// perOwner is all agents of one person.
	perOwner = limit.Scope{Name: "owner", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
		return limit.QuotaOwner{Community: p.Community, Person: p.Person}, p.Via != ""
	}}
)

// personPolicy limits one type of message per person. r is the rate of one connection.
func personPolicy(r Rate) limit.Policy {
	times := func(n int, scope limit.Scope) limit.Rate {
		return limit.Rate{Per: scope, PerSecond: float64(n * r.PerSecond), Burst: n * r.Burst}
	}
	return limit.Rated(times(agentConnections, perOwner), times(personConnections, limit.PerKnownPerson))
}

func (c *Client) chargePerson(rates *limit.Shares, noun string, s Sender, tokens int, now time.Time) error {
	refusal := rates.Charge(s.quotaOwner(), tokens, now)
	if refusal == nil {
		return nil
	}
	c.penalize(refusal.Wait)
	if refusal.Scope == perOwner.Name {
		noun = "agent " + noun
	}
	return quotaExceeded(refusal.Wait, int(refusal.Max), noun+" per second per "+refusal.Scope)
}

// CheckPersonEvent returns an error unless an event of size bytes is within the rate of the sender's
// person. A denial also delays the next read.
func (c *Client) CheckPersonEvent(s Sender, size int, now time.Time) error {
	return c.chargePerson(c.limiter.personEvents, "events", s, c.limiter.eventCost(size), now)
}

// CheckPersonRequest is like CheckPersonEvent for a query.
func (c *Client) CheckPersonRequest(s Sender, now time.Time) error {
	return c.chargePerson(c.limiter.personRequests, "requests", s, 1, now)
}

// ChargeResumePage counts a further page of a resume, and returns how long to wait before reading it.
// A person's pages have the rate of one connection's queries. A community's anonymous clients count as
// one person.
func (c *Client) ChargeResumePage(s Sender, now time.Time) time.Duration {
	return c.limiter.resumePages.Spend(s.quotaOwner(), 1, now)
}
