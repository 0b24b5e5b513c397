package mattermost

import (
	"cmp"
	"fmt"
	"sync"
	"time"
)

// ledger checks that each reader receives each event once. It is safe for concurrent use.
type ledger struct {
	mu sync.Mutex
	// due has the times at which the missing deliveries were sent, oldest first.
	due       map[delivery][]time.Time
	latencies []time.Duration
	// surplus describes the first delivery that was not due.
	surplus error
}

// delivery has the arguments of a reader's listener.
type delivery struct {
	reader       int
	author, what string
}

func (l *ledger) expect(d delivery, sent time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.due == nil {
		l.due = map[delivery][]time.Time{}
	}
	l.due[d] = append(l.due[d], sent)
}

func (l *ledger) receive(d delivery) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	sent := l.due[d]
	if len(sent) == 0 {
		l.surplus = cmp.Or(l.surplus, fmt.Errorf("person %d received %q twice, or as a non-member", d.reader, d.what))
		return
	}
	l.latencies = append(l.latencies, now.Sub(sent[0]))
	l.due[d] = sent[1:]
	if len(sent) == 1 {
		delete(l.due, d)
	}
}

// checkComplete fails while a delivery is missing.
func (l *ledger) checkComplete() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for d := range l.due {
		return fmt.Errorf("person %d did not receive %q", d.reader, d.what)
	}
	return nil
}

// take returns the latencies since the previous call. It fails if any delivery was not due.
func (l *ledger) take() ([]time.Duration, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	latencies := l.latencies
	l.latencies = nil
	return latencies, l.surplus
}
