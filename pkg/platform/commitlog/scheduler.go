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

// scheduler decides which communities to read next. Each has one batch in progress at most, and then
// goes to the back of the queue. It is not safe for concurrent use.
type scheduler struct {
	queue  []tenant.ID
	states map[tenant.ID]schedule
	busy   int
}

// schedule is the state of one community.
type schedule struct {
	queued    bool
	busy      bool
	notBefore time.Time
	backoff   time.Duration // 0 unless the last batch failed
	// waiting is released by the next batch, and served by the batch in progress.
	waiting, served []Waiter
}

// outcome is the result of a community's batch.
type outcome struct {
	community tenant.ID
	more      bool
	failed    bool
	rest      time.Duration // how long to wait before the next batch, unless this one failed
}

func (s *scheduler) add(community tenant.ID) {
	state := s.states[community]
	if !state.queued {
		state.queued = true
		s.states[community] = state
		s.queue = append(s.queue, community)
	}
}

// hurry queues a batch that does not rest first, unless the last batch failed.
func (s *scheduler) hurry(w Waiter) {
	state := s.states[w.Community]
	if state.backoff > 0 {
		close(w.Done)
		return
	}
	state.waiting = append(state.waiting, w)
	s.states[w.Community] = state
	s.add(w.Community)
}

func release(waiters []Waiter) {
	for _, w := range waiters {
		close(w.Done)
	}
}

// take starts the batches that are due. If there are none, it returns when the next batch will be
// due, or limit if that is earlier. A community that has failed is returned alone, in case its read
// causes the failure.
func (s *scheduler) take(now, limit time.Time) (taken []tenant.ID, next time.Time) {
	next = limit
	room := maxBusy - s.busy
	if room < maxBusy/2 { // wait until one read can serve many communities
		return nil, next
	}
	s.queue = slices.DeleteFunc(s.queue, func(community tenant.ID) bool {
		if room == 0 {
			return false
		}
		state := s.states[community]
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
		s.states[community] = schedule{busy: true, backoff: state.backoff, served: state.waiting}
		s.busy++
		taken = append(taken, community)
		return true
	})
	return taken, next
}

func (s *scheduler) finish(o outcome, now time.Time) {
	previous := s.states[o.community]
	release(previous.served)
	state := schedule{queued: previous.queued, notBefore: now.Add(o.rest), waiting: previous.waiting}
	if o.failed {
		release(state.waiting)
		state.waiting = nil
		state.backoff = min(max(2*previous.backoff, minBackoff), maxBackoff)
		state.notBefore = now.Add(state.backoff)
	}
	s.states[o.community] = state
	s.busy--
	if o.more || o.failed {
		s.add(o.community)
	}
}

// forgetIdle frees the state of the communities that are not waiting for anything.
func (s *scheduler) forgetIdle(now time.Time) {
	maps.DeleteFunc(s.states, func(_ tenant.ID, state schedule) bool {
		return !state.queued && !state.busy && state.notBefore.Before(now)
	})
}
