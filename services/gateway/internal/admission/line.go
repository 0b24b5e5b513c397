package admission

import (
	"net/netip"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// Newcomers wait while this many people are busy. The smallest number still fills a gateway's query
// slots. An address or a community counts toward the next limit only up to its own, so that it
// cannot make the others wait.
const (
	busyPerAddress   = 16
	busyPerCommunity = 24
	busyTotal        = 32
)

// strainedWeight is how many times a busy person counts toward the limits of their address and community, and
// toward a round, once shedding all other work has not relieved that community.
const strainedWeight = 3

// If admitted clients stay busy, one newcomer still gets a turn per round. A round is readsPerRound
// reads for each busy person, up to maxRound reads.
const (
	readsPerRound = 2
	maxRound      = 256
)

// A client's reads arrive a round trip after its turn, and the backends look idle until then. As in
// TCP's slow start, the turns per rampStep therefore begin at rampBase, and at most double each step.
const (
	rampStep = 200 * time.Millisecond
	rampBase = 16
)

// line decides whose turn it is. Turns rotate among communities, and within each among addresses. It
// is not safe for concurrent use.
type line struct {
	communities map[tenant.ID]*community // those with busy or waiting clients
	rotation    []*community             // those with waiting clients, next first
	busy        map[person]reader
	level       func(tenant.ID) float64 // see strain
	load        int                     // counts toward busyTotal
	reads       int                     // completed since the last round ended
	ramp        ramp
}

// person is who counts as busy. network is set only if the key is unknown.
type person struct {
	User
	network netip.Prefix
}

func personOf(c Client) person {
	p := person{User: User{Community: c.Community, Key: c.Person}}
	if c.Person.IsZero() {
		p.network = c.Network
	}
	return p
}

// reader is a busy person, who counts at the address of their first read.
type reader struct {
	first Client
	reads int
}

type community struct {
	id      tenant.ID
	waiting limit.Queue[*ticket]
	busy    map[netip.Prefix]int // people
	load    int                  // counts toward busyPerCommunity
}

func (l *line) community(id tenant.ID) *community {
	if l.communities[id] == nil {
		l.communities[id] = &community{id: id, busy: map[netip.Prefix]int{}}
	}
	return l.communities[id]
}

func (l *line) forgetIfIdle(c *community) {
	if c.load == 0 && c.waiting.Empty() {
		delete(l.communities, c.id)
	}
}

func (l *line) beginRead(client Client) {
	r := l.busy[personOf(client)]
	if r.reads == 0 {
		r.first = client
		l.addBusy(client, 1)
	}
	r.reads++
	l.busy[personOf(client)] = r
}

func (l *line) endRead(client Client) {
	if len(l.rotation) > 0 {
		l.reads++
	}
	r := l.busy[personOf(client)]
	r.reads--
	l.busy[personOf(client)] = r
	if r.reads == 0 {
		delete(l.busy, personOf(client))
		l.addBusy(r.first, -1)
	}
}

func (l *line) addBusy(client Client, delta int) {
	c := l.community(client.Community)
	l.load -= min(c.load, busyPerCommunity)
	c.load -= min(c.busy[client.Network], busyPerAddress)
	c.busy[client.Network] += delta
	c.load += min(c.busy[client.Network], busyPerAddress)
	l.load += min(c.load, busyPerCommunity)
	if c.busy[client.Network] == 0 {
		delete(c.busy, client.Network)
	}
	l.forgetIfIdle(c)
}

func (l *line) push(t *ticket) {
	c := l.community(t.client.Community)
	if c.waiting.Empty() {
		l.rotation = append(l.rotation, c)
	}
	t.entry = c.waiting.Push(t, t.client.Network)
}

// remove takes t out of the line without using a turn.
func (l *line) remove(t *ticket) {
	c := l.communities[t.client.Community]
	c.waiting.Remove(t.entry)
	if c.waiting.Empty() {
		l.rotation = slices.DeleteFunc(l.rotation, func(other *community) bool { return other == c })
	}
	l.forgetIfIdle(c)
}

// pop removes and returns the ticket whose turn it is, or nil if everybody must wait.
func (l *line) pop() *ticket {
	if len(l.rotation) > 0 && l.reads >= min(l.weight(l.rotation[0])*readsPerRound*len(l.busy), maxRound) {
		l.reads = 0
		return l.take(0, l.rotation[0].waiting.Peek(nil))
	}
	if l.load >= busyTotal {
		return nil
	}
	for i, c := range l.rotation {
		weight := l.weight(c)
		if c.isFull(weight) {
			continue
		}
		hasRoom := func(t *ticket) bool { return weight*c.busy[t.client.Network] < busyPerAddress }
		if entry := c.waiting.Peek(hasRoom); entry != nil {
			return l.take(i, entry)
		}
	}
	return nil
}

func (l *line) weight(c *community) int {
	if l.level(c.id) > float64(logins) {
		return strainedWeight
	}
	return 1
}

func (c *community) isFull(weight int) bool {
	if c.load >= busyPerCommunity {
		return true
	}
	load := 0
	for _, people := range c.busy {
		load += min(weight*people, busyPerAddress)
	}
	return load >= busyPerCommunity
}

// take gives the turn to an entry of the community at index i of the rotation.
func (l *line) take(i int, entry *limit.Entry[*ticket]) *ticket {
	c := l.rotation[i]
	t := c.waiting.Pop(entry)
	l.rotation = slices.Delete(l.rotation, i, i+1)
	if !c.waiting.Empty() {
		l.rotation = append(l.rotation, c)
	}
	l.ramp.turns++
	return t
}

// ramp counts the turns of the current step.
type ramp struct {
	end            time.Time
	turns, allowed int
}

// delay returns the time until the next turn is allowed.
func (r *ramp) delay(now time.Time) time.Duration {
	if late := now.Sub(r.end); late >= 0 {
		if late >= rampStep {
			r.turns = 0
		}
		*r = ramp{end: now.Add(rampStep), allowed: max(rampBase, 2*r.turns)}
	}
	if r.turns < r.allowed {
		return 0
	}
	return r.end.Sub(now)
}
