package ratelimit

import (
	"cmp"
	"time"

	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/nostr"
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
	Community  int64
	Key, Owner nostr.PubKey
}

// Person returns the key that the sender's work is charged to.
func (s Sender) Person() nostr.PubKey { return cmp.Or(s.Owner, s.Key) }

// personRate limits one type of message per person.
type personRate struct {
	perConnection Rate
	noun          string
	all, agents   *limit.Keyed[Caller]
}

func newPersonRate(r Rate, noun string) personRate {
	times := func(n int) *limit.Keyed[Caller] {
		return perSecond[Caller](Rate{PerSecond: n * r.PerSecond, Burst: n * r.Burst}, maxTrackedKeys)
	}
	return personRate{perConnection: r, noun: noun, all: times(personConnections), agents: times(agentConnections)}
}

func (c *Client) chargePerson(r personRate, s Sender, tokens int, now time.Time) error {
	if s.Key.IsZero() {
		return nil
	}
	person := Caller{s.Community, s.Person()}
	if !s.Owner.IsZero() {
		if wait, ok := r.agents.Allow(person, tokens, now); !ok {
			c.penalize(wait)
			return quotaExceeded(wait, agentConnections*r.perConnection.PerSecond, "agent "+r.noun+" per second per owner")
		}
	}
	if wait, ok := r.all.Allow(person, tokens, now); !ok {
		c.penalize(wait)
		return quotaExceeded(wait, personConnections*r.perConnection.PerSecond, r.noun+" per second per person")
	}
	return nil
}

// CheckPersonEvent returns an error unless an event of size bytes is within the rate of the sender's
// person. A denial also delays the next read.
func (c *Client) CheckPersonEvent(s Sender, size int, now time.Time) error {
	return c.chargePerson(c.limiter.personEvents, s, c.limiter.eventCost(size), now)
}

// CheckPersonRequest is like CheckPersonEvent for a query.
func (c *Client) CheckPersonRequest(s Sender, now time.Time) error {
	return c.chargePerson(c.limiter.personRequests, s, 1, now)
}

// ChargeResumePage counts a further page of a resume, and returns how long to wait before reading it.
// A person's pages have the rate of one connection's queries. A community's anonymous clients count as
// one person.
func (c *Client) ChargeResumePage(s Sender, now time.Time) time.Duration {
	return c.limiter.resumePages.Spend(Caller{s.Community, s.Person()}, 1, now)
}
