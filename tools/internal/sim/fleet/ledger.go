package fleet

import (
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
)

// maxClockSkew is the assumed maximum difference between the clocks of two shards.
const maxClockSkew = 250 * time.Millisecond

// inbox is where messages must arrive: one connection, or all connections of a client that resumes by cursor.
type inbox struct {
	resumes bool
	// online reports whether the client can receive messages now.
	online func() bool
}

// ledger counts late, lost and duplicated deliveries. It is safe for concurrent use.
//
// A message is confirmed when the relay acknowledges it or delivers it to any inbox in this shard. It must
// then reach every inbox that was subscribed before it was sent. The ledger remembers a message until it has
// done so, because a slow relay would otherwise look like one that loses messages.
type ledger struct {
	timeout time.Duration

	mu          sync.Mutex
	subscribers map[string]map[*inbox]time.Time // by channel, with the time of the first EOSE
	messages    map[nostr.ID]*message
	counts      report.Deliveries
	lastLate    time.Time
}

type message struct {
	confirmed time.Time
	awaited   map[*inbox]bool
	received  map[*inbox]string // the subscription of the latest delivery
}

func newLedger(timeout time.Duration) *ledger {
	return &ledger{timeout: timeout, subscribers: map[string]map[*inbox]time.Time{}, messages: map[nostr.ID]*message{}}
}

// subscribe expects the later messages of channels in an inbox.
func (l *ledger) subscribe(in *inbox, channels []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, channel := range channels {
		if l.subscribers[channel] == nil {
			l.subscribers[channel] = map[*inbox]time.Time{}
		}
		if l.subscribers[channel][in].IsZero() {
			l.subscribers[channel][in] = time.Now()
		}
	}
}

func (l *ledger) unsubscribe(in *inbox, channels []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, channel := range channels {
		delete(l.subscribers[channel], in)
	}
}

// track requires l.mu.
func (l *ledger) track(event *nostr.Event, sent time.Time) *message {
	m := &message{awaited: map[*inbox]bool{}, received: map[*inbox]string{}}
	channel, _ := event.Channel()
	for in, since := range l.subscribers[channel] {
		if since.Before(sent) {
			m.awaited[in] = true
		}
	}
	l.messages[event.ID] = m
	return m
}

// publish tracks the message that send publishes.
func (l *ledger) publish(event *nostr.Event, send func() error) error {
	l.mu.Lock()
	m := l.track(event, time.Now())
	l.mu.Unlock()
	err := send()
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.confirmed.IsZero() {
		m.confirmed = time.Now()
		if err != nil {
			delete(l.messages, event.ID)
		}
	}
	return err
}

// excuse stops expecting a message that is about to be deleted, because a relay may then skip it.
func (l *ledger) excuse(id nostr.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := l.messages[id]; m != nil {
		clear(m.awaited)
	}
}

// delivery is the arrival of a message in an inbox.
type delivery struct {
	inbox *inbox
	subID string
	event *nostr.Event
	sent  time.Time
	// live is false for a message that the relay replays from a cursor. A replay is never late.
	live bool
}

// deliver records a delivery and reports whether the message is new to the inbox. A copy on another
// subscription is not a duplicate, because a subscription overlaps with its replacement.
func (l *ledger) deliver(d delivery) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.messages[d.event.ID]
	if m == nil {
		if time.Since(d.sent) >= l.timeout-maxClockSkew {
			return true // it may have expired, and must not be awaited again
		}
		m = l.track(d.event, d.sent.Add(-maxClockSkew)) // from another shard
	}
	if m.confirmed.IsZero() {
		m.confirmed = time.Now()
	}
	previous := m.received[d.inbox]
	if previous == d.subID {
		l.counts.Duplicated++
	}
	if d.live && m.awaited[d.inbox] && l.isOverdue(m) {
		l.counts.Late++
		l.lastLate = time.Now()
	}
	m.received[d.inbox] = d.subID
	delete(m.awaited, d.inbox)
	return previous == ""
}

func (l *ledger) isOverdue(m *message) bool { return time.Since(m.confirmed) >= l.timeout }

// expire settles the deliveries to connections that have ended. It reports whether a message that was
// confirmed by cutoff can still arrive: it is not overdue, or other overdue messages are still arriving.
func (l *ledger) expire(cutoff time.Time) (awaited bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	draining := time.Since(l.lastLate) < l.timeout
	for id, m := range l.messages {
		if m.confirmed.IsZero() {
			continue
		}
		overdue := l.isOverdue(m)
		for in := range m.awaited {
			if in.online() {
				awaited = awaited || !m.confirmed.After(cutoff) && (draining || !overdue)
			} else if !in.resumes {
				l.giveUp(m, in, overdue)
			}
		}
		if overdue && len(m.awaited) == 0 {
			delete(l.messages, id)
		}
	}
	return awaited
}

// close settles all remaining deliveries. Call it before the clients disconnect.
func (l *ledger) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.messages {
		for in := range m.awaited {
			l.giveUp(m, in, l.isLost(m, in))
		}
	}
}

// writeOff counts as lost what is overdue at a client that is online.
func (l *ledger) writeOff() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.messages {
		for in := range m.awaited {
			if l.isLost(m, in) {
				l.giveUp(m, in, true)
			}
		}
	}
}

func (l *ledger) isLost(m *message, in *inbox) bool {
	return in.online() && !m.confirmed.IsZero() && l.isOverdue(m)
}

// giveUp requires l.mu.
func (l *ledger) giveUp(m *message, in *inbox, lost bool) {
	delete(m.awaited, in)
	if lost {
		l.counts.Lost++
	} else {
		l.counts.Unverified++
	}
}

// take returns the counts since its previous call.
func (l *ledger) take() (counts report.Deliveries) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts, l.counts = l.counts, counts
	return counts
}
