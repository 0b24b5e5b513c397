package admission

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// Work is a kind of work that an overloaded gateway gives up. Lower values go first.
type Work int

// The kinds of Work.
const (
	// Typing is a typing indicator.
	Typing Work = iota + 1
	// PresencePoll is a query for who is online. Heartbeats that repeat a status are shed with it.
	PresencePoll
	// Refresh is a query that an app repeats on a timer, in case it has missed a live event.
	Refresh
	// logins are slowed down by the line, and never shed.
	logins
)

// ErrShed refuses Work. It must not be a rate limit: after one, Buzz's apps hold back all their requests,
// including messages and the reads of an open channel.
var ErrShed = fault.New(fault.Overloaded, "overloaded, try again later")

// Observe records how long a backend took for a read or a stored event of a person, on this process's clock.
// For a read, delay must leave out the wait for a slot, which other communities can lengthen.
func (g *Gate) Observe(community tenant.ID, person nostr.PubKey, delay time.Duration) {
	g.strain.observe(User{Community: community, Key: person}, delay)
}

// MayShed reports whether Sheds can currently refuse w in a community. It saves the cost of classifying a request.
func (g *Gate) MayShed(community tenant.ID, w Work) bool {
	return g.strain.level(community) > float64(w)
}

// Sheds reports whether the caller must answer one piece of u's work with ErrShed. An app that is starting
// loses nothing. The answer therefore shows whether u is online, so u must be verified.
func (g *Gate) Sheds(u User, w Work) bool {
	return g.MayShed(u.Community, w) && g.strain.isSettled(u, g.connected(u.Community, u.Key)) &&
		g.ShedsUnverified(u.Community, w)
}

// ShedsUnverified is like Sheds, but ignores the sender. It suits work that no app needs in order to start.
func (g *Gate) ShedsUnverified(community tenant.ID, w Work) bool {
	if !g.strain.sheds(community, w) {
		return false
	}
	g.metrics.shed[w].Add(1)
	return true
}
