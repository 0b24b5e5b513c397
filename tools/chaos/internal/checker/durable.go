package checker

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Reconcile counts the acknowledged events that are not in stored. An event is discarded if it may
// have committed between from and until, the period that a restore or an asynchronous failover
// rolled back. Check then treats it as unacknowledged. Any other missing event is lost.
func (l *Log) Reconcile(stored map[nostr.ID]bool, from, until time.Duration) (lost, discarded int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, i := range l.byID {
		switch e := &l.events[i]; {
		case e.ephemeral, e.acked == never, stored[id]:
		case from <= e.acked && e.sent < until:
			e.acked = never
			discarded++
		default:
			lost++
		}
	}
	return lost, discarded
}
