package admission

import (
	"net/netip"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// Newcomers wait while this many clients are busy. The smallest number still fills a gateway's query
// slots. An address or a community counts toward the next limit only up to its own, so that it
// cannot make the others wait.
const (
	busyPerAddress   = 16
	busyPerCommunity = 24
	busyTotal        = 32
)

// If admitted clients stay busy, one newcomer still gets a turn per round. A round is readsPerRound
// reads for each busy client, up to maxRound reads.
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
	busy        map[Client]int           // reads in progress
	load        int                      // counts toward busyTotal
	reads       int                      // completed since the last round ended
	ramp        ramp
}

type community struct {
	id      tenant.ID
	waiting limit.Queue[*ticket]
	busy    map[netip.Prefix]int // clients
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
	l.busy[client]++
	if l.busy[client] == 1 {
		l.addBusy(client, 1)
	}
}

func (l *line) endRead(client Client) {
	if len(l.rotation) > 0 {
		l.reads++
	}
	l.busy[client]--
	if l.busy[client] == 0 {
		delete(l.busy, client)
		l.addBusy(client, -1)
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
	if len(l.rotation) > 0 && l.reads >= min(readsPerRound*len(l.busy), maxRound) {
		l.reads = 0
		return l.take(0, l.rotation[0].waiting.Peek(nil))
	}
	if l.load >= busyTotal {
		return nil
	}
	for i, c := range l.rotation {
		if c.load >= busyPerCommunity {
			continue
		}
		hasRoom := func(t *ticket) bool { return c.busy[t.client.Network] < busyPerAddress }
		if entry := c.waiting.Peek(hasRoom); entry != nil {
			return l.take(i, entry)
		}
	}
	return nil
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
