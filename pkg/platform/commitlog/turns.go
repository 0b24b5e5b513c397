package commitlog

import (
	"maps"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

const (
	// maxBusy is the number of batches that a replica holds in memory.
	maxBusy = 32
	// A community that fails waits for minBackoff, and then twice as long each time.
	minBackoff = 250 * time.Millisecond
	maxBackoff = 8 * time.Second
)

// turns decides which communities to read next. Each has one batch in progress at most, and then
// goes to the back of the queue. It is not safe for concurrent use.
type turns struct {
	queue  []tenant.ID
	states map[tenant.ID]turn
	busy   int
}

type turn struct {
	queued    bool
	busy      bool
	notBefore time.Time
	backoff   time.Duration // 0 unless the last turn failed
	// waiting is released by the next turn, and served by the one in progress.
	waiting, served []Waiter
}

// outcome is the result of a community's turn.
type outcome struct {
	community tenant.ID
	more      bool
	failed    bool
	rest      time.Duration // how long to wait before the next turn, unless this one failed
}

func (t *turns) add(community tenant.ID) {
	state := t.states[community]
	if !state.queued {
		state.queued = true
		t.states[community] = state
		t.queue = append(t.queue, community)
	}
}

// hurry queues a turn that does not rest first, unless the last one failed.
func (t *turns) hurry(w Waiter) {
	state := t.states[w.Community]
	if state.backoff > 0 {
		close(w.Done)
		return
	}
	state.waiting = append(state.waiting, w)
	t.states[w.Community] = state
	t.add(w.Community)
}

func release(waiters []Waiter) {
	for _, w := range waiters {
		close(w.Done)
	}
}

// take starts the turns that are due. If there are none, it returns when the next one will be, or
// limit if that is earlier. A community that has failed is returned alone, in case its read is what fails.
func (t *turns) take(now, limit time.Time) (taken []tenant.ID, next time.Time) {
	next = limit
	room := maxBusy - t.busy
	if room < maxBusy/2 { // wait until one read can serve many communities
		return nil, next
	}
	t.queue = slices.DeleteFunc(t.queue, func(community tenant.ID) bool {
		if room == 0 {
			return false
		}
		state := t.states[community]
		if state.busy || state.backoff > 0 && len(taken) > 0 {
			return false
		}
		if state.notBefore.After(now) && len(state.waiting) == 0 {
			if state.notBefore.Before(next) {
				next = state.notBefore
			}
			return false
		}
		room--
		if state.backoff > 0 {
			room = 0
		}
		t.states[community] = turn{busy: true, backoff: state.backoff, served: state.waiting}
		t.busy++
		taken = append(taken, community)
		return true
	})
	return taken, next
}

func (t *turns) finish(o outcome, now time.Time) {
	previous := t.states[o.community]
	release(previous.served)
	state := turn{queued: previous.queued, notBefore: now.Add(o.rest), waiting: previous.waiting}
	if o.failed {
		release(state.waiting)
		state.waiting = nil
		state.backoff = min(max(2*previous.backoff, minBackoff), maxBackoff)
		state.notBefore = now.Add(state.backoff)
	}
	t.states[o.community] = state
	t.busy--
	if o.more || o.failed {
		t.add(o.community)
	}
}

// forgetIdle frees the state of the communities that are not waiting for anything.
func (t *turns) forgetIdle(now time.Time) {
	maps.DeleteFunc(t.states, func(_ tenant.ID, state turn) bool {
		return !state.queued && !state.busy && state.notBefore.Before(now)
	})
}
