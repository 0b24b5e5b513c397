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

// If admitted clients stay busy, one newcomer is still admitted per round. A round is readsPerRound
// reads for each busy person, up to maxRound reads.
const (
	readsPerRound = 2
	maxRound      = 256
)

// A client's reads arrive a round trip after its admission, and the backends look idle until then. As in
// TCP's slow start, the admissions per rampStep therefore begin at rampBase, and at most double each step.
const (
	rampStep = 200 * time.Millisecond
	rampBase = 16
)

// loginQueue decides who is admitted next, round-robin by community and then by address. It is not
// safe for concurrent use.
type loginQueue struct {
	communities map[tenant.ID]*community // those with busy or waiting clients
	rotation    []*community             // those with waiting clients, next first
	busy        map[person]reader
	load        int // counts toward busyTotal
	reads       int // completed since the last round ended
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

func (q *loginQueue) community(id tenant.ID) *community {
	if q.communities[id] == nil {
		q.communities[id] = &community{id: id, busy: map[netip.Prefix]int{}}
	}
	return q.communities[id]
}

func (q *loginQueue) forgetIfIdle(c *community) {
	if c.load == 0 && c.waiting.Empty() {
		delete(q.communities, c.id)
	}
}

func (q *loginQueue) beginRead(client Client) {
	r := q.busy[personOf(client)]
	if r.reads == 0 {
		r.first = client
		q.addBusy(client, 1)
	}
	r.reads++
	q.busy[personOf(client)] = r
}

func (q *loginQueue) endRead(client Client) {
	if len(q.rotation) > 0 {
		q.reads++
	}
	r := q.busy[personOf(client)]
	r.reads--
	q.busy[personOf(client)] = r
	if r.reads == 0 {
		delete(q.busy, personOf(client))
		q.addBusy(r.first, -1)
	}
}

func (q *loginQueue) addBusy(client Client, delta int) {
	c := q.community(client.Community)
	q.load -= min(c.load, busyPerCommunity)
	c.load -= min(c.busy[client.Network], busyPerAddress)
	c.busy[client.Network] += delta
	c.load += min(c.busy[client.Network], busyPerAddress)
	q.load += min(c.load, busyPerCommunity)
	if c.busy[client.Network] == 0 {
		delete(c.busy, client.Network)
	}
	q.forgetIfIdle(c)
}

func (q *loginQueue) push(t *ticket) {
	c := q.community(t.client.Community)
	if c.waiting.Empty() {
		q.rotation = append(q.rotation, c)
	}
	t.entry = c.waiting.Push(t, t.client.Network)
}

// remove takes t out of the queue without admitting it.
func (q *loginQueue) remove(t *ticket) {
	c := q.communities[t.client.Community]
	c.waiting.Remove(t.entry)
	if c.waiting.Empty() {
		q.rotation = slices.DeleteFunc(q.rotation, func(other *community) bool { return other == c })
	}
	q.forgetIfIdle(c)
}

// pop removes and returns the next ticket to admit, or nil if everybody must wait.
func (q *loginQueue) pop() *ticket {
	if len(q.rotation) > 0 && q.reads >= min(readsPerRound*len(q.busy), maxRound) {
		q.reads = 0
		return q.take(0, q.rotation[0].waiting.Peek(nil))
	}
	if q.load >= busyTotal {
		return nil
	}
	for i, c := range q.rotation {
		if c.load >= busyPerCommunity {
			continue
		}
		hasRoom := func(t *ticket) bool { return c.busy[t.client.Network] < busyPerAddress }
		if entry := c.waiting.Peek(hasRoom); entry != nil {
			return q.take(i, entry)
		}
	}
	return nil
}

// take removes an entry of the community at index i of the rotation.
func (q *loginQueue) take(i int, entry *limit.Entry[*ticket]) *ticket {
	c := q.rotation[i]
	t := c.waiting.Pop(entry)
	q.rotation = slices.Delete(q.rotation, i, i+1)
	if !c.waiting.Empty() {
		q.rotation = append(q.rotation, c)
	}
	q.ramp.admissions++
	return t
}

// ramp counts the admissions of the current step.
type ramp struct {
	end                 time.Time
	admissions, allowed int
}

// delay returns the time until the next admission is allowed.
func (r *ramp) delay(now time.Time) time.Duration {
	if late := now.Sub(r.end); late >= 0 {
		if late >= rampStep {
			r.admissions = 0
		}
		*r = ramp{end: now.Add(rampStep), allowed: max(rampBase, 2*r.admissions)}
	}
	if r.admissions < r.allowed {
		return 0
	}
	return r.end.Sub(now)
}
