package feed

import (
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
)

// Limits of an inbox, which fills while its feed waits for search.
const (
	// maxCommands is the number of commands at which new subscriptions are rejected.
	maxCommands = 1 << 17
	// maxMessageBytes is the size at which NATS messages are dropped. The log replaces stored events.
	maxMessageBytes = 16 << 20
)

// inbox holds the input that a feed has not handled yet.
type inbox struct {
	commands []command
	messages []message
	bytes    int                // of messages
	tick     bool               // the poll has run
	head     *commonv1.Position // its result; nil if it failed
	checked  *joiners           // the check of new subscriptions has ended
	page     *catchUpResult     // the read for those that are behind has ended
}

// command has exactly one field set.
type command struct {
	subscribe   *Subscribe
	unsubscribe *deliver.Handle
}

// message is an encoded busv1.LogBatch or, if it is ephemeral, busv1.EnvelopeBatch.
type message struct {
	payload   []byte
	ephemeral bool
}

// post calls change with the inbox locked and wakes the feed.
func (f *feed) post(change func(*inbox)) {
	f.mu.Lock()
	change(&f.inbox)
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *feed) postSubscribe(c *Subscribe) (ok bool) {
	f.post(func(in *inbox) {
		ok = len(in.commands) < maxCommands
		if ok {
			in.commands = append(in.commands, command{subscribe: c})
		}
	})
	return ok
}

func (f *feed) postMessage(m message) (ok bool) {
	f.post(func(in *inbox) {
		ok = in.bytes < maxMessageBytes
		if ok {
			in.messages = append(in.messages, m)
			in.bytes += len(m.payload)
		}
	})
	return ok
}

func (f *feed) takeInbox() inbox {
	f.mu.Lock()
	defer f.mu.Unlock()
	in := f.inbox
	f.inbox = inbox{}
	return in
}

func (f *feed) takeChecked() *joiners {
	f.mu.Lock()
	defer f.mu.Unlock()
	j := f.inbox.checked
	f.inbox.checked = nil
	return j
}

func (f *feed) hasCommands() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.inbox.commands) > 0
}

func (f *feed) queued() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.inbox.messages)
}
