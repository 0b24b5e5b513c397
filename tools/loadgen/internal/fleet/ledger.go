package fleet

import (
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/loadgen/internal/report"
)

// maxClockSkew is the assumed maximum difference between the clocks of two shards.
const maxClockSkew = 250 * time.Millisecond

// ledger counts lost and duplicated deliveries. It is safe for concurrent use.
//
// A message is confirmed when the relay acknowledges it or delivers it to any socket in this shard.
// It must then reach, within the timeout, every socket that was subscribed before it was sent.
type ledger struct {
	timeout time.Duration

	mu          sync.Mutex
	subscribers map[string]map[*socket]time.Time // by channel, with the time of the first EOSE
	messages    map[nostr.ID]*message
	counts      report.Deliveries
}

type message struct {
	confirmed time.Time
	awaited   map[*socket]bool
	received  map[*socket]string // the subscription of the latest delivery
}

func newLedger(timeout time.Duration) *ledger {
	return &ledger{timeout: timeout, subscribers: map[string]map[*socket]time.Time{}, messages: map[nostr.ID]*message{}}
}

// subscribe expects the later messages of channels on s.
func (l *ledger) subscribe(s *socket, channels []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, channel := range channels {
		if l.subscribers[channel] == nil {
			l.subscribers[channel] = map[*socket]time.Time{}
		}
		if l.subscribers[channel][s].IsZero() {
			l.subscribers[channel][s] = time.Now()
		}
	}
}

func (l *ledger) unsubscribe(s *socket, channels []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, channel := range channels {
		delete(l.subscribers[channel], s)
	}
}

// track requires l.mu.
func (l *ledger) track(event *nostr.Event, sent time.Time) *message {
	m := &message{awaited: map[*socket]bool{}, received: map[*socket]string{}}
	channel, _ := event.Channel()
	for s, since := range l.subscribers[channel] {
		if since.Before(sent) {
			m.awaited[s] = true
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

// deliver records a live message and reports whether it is new to s. A copy on another subscription
// is not a duplicate, because a subscription overlaps with its replacement.
func (l *ledger) deliver(s *socket, subID string, event *nostr.Event, due time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.messages[event.ID]
	if m == nil {
		if time.Since(due) >= l.timeout-maxClockSkew {
			return true // it may have expired, and must not be awaited again
		}
		m = l.track(event, due.Add(-maxClockSkew)) // from another shard
	}
	if m.confirmed.IsZero() {
		m.confirmed = time.Now()
	}
	previous := m.received[s]
	if previous == subID {
		l.counts.Duplicated++
	}
	m.received[s] = subID
	delete(m.awaited, s)
	return previous == ""
}

// expire counts overdue deliveries as lost. It reports whether any message confirmed by cutoff is
// still awaited.
func (l *ledger) expire(cutoff time.Time) (awaited bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, m := range l.messages {
		if m.confirmed.IsZero() {
			continue
		}
		for s := range m.awaited {
			if isClosed(s.done) {
				l.counts.Unverified++
				delete(m.awaited, s)
			}
		}
		if time.Since(m.confirmed) >= l.timeout {
			l.counts.Lost += int64(len(m.awaited))
			delete(l.messages, id)
		} else if len(m.awaited) > 0 && !m.confirmed.After(cutoff) {
			awaited = true
		}
	}
	return awaited
}

// take returns the counts since its previous call.
func (l *ledger) take() (counts report.Deliveries) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts, l.counts = l.counts, counts
	return counts
}
