package session

import (
	"context"
	"sync"
	"time"

	"github.com/coder/websocket"
)

// hand counts what a session has in hand: the frame that it handles, EVENTs without a verdict, REQs
// without an EOSE and COUNTs without an answer.
type hand struct {
	mu    sync.Mutex
	held  int
	shut  bool          // nothing new is taken
	empty chan struct{} // closed once nothing is held after shut; nil until then
}

// take adds what is new, and reports false if nothing is taken any more.
func (h *hand) take() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.shut {
		return false
	}
	h.held++
	return true
}

// split adds what comes of something that is held.
func (h *hand) split() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held++
}

// release takes one off.
func (h *hand) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held--
	if h.held == 0 && h.empty != nil {
		close(h.empty)
	}
}

// close takes nothing new any more and returns a channel that is closed once nothing is held.
func (h *hand) close() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shut = true
	if h.empty == nil {
		h.empty = make(chan struct{})
		if h.held == 0 {
			close(h.empty)
		}
	}
	return h.empty
}

// SettleTime is how long a connection that is to be closed waits for what it has in hand. It is
// less than the library gives an error of the protocol to be told.
const SettleTime = 1500 * time.Millisecond

// Settle implements conn.Handler.
func (s *Session) Settle() { s.settle(SettleTime) }

func (s *Session) settle(within time.Duration) {
	settled := s.hand.close()
	timer := time.NewTimer(within)
	defer timer.Stop()
	select {
	case <-settled:
	case <-timer.C:
	case <-s.ctx.Done():
	}
}

// depart closes the connection once it has settled, without waiting for that. What comes meanwhile
// is discarded.
func (s *Session) depart(within time.Duration, code websocket.StatusCode, reason, cause string) {
	select {
	case <-s.hand.close():
		s.conn.Close(code, reason, cause)
	default:
		// It ends with the connection at the latest.
		go func() {
			s.settle(within)
			s.conn.Close(code, reason, cause)
		}()
	}
}

// work has a REQ or COUNT done as soon as its turn comes.
func (s *Session) work(do func()) {
	s.hand.split()
	if !s.jobs.add(s.ctx, func() {
		defer s.hand.release()
		do()
	}) {
		s.hand.release()
	}
}

// jobs runs REQs and COUNTs of a connection, some at a time and the others in order after them.
type jobs struct {
	max   int
	slots chan struct{} // a place for each job that runs or queues
	wg    sync.WaitGroup

	mu      sync.Mutex
	running int
	queue   []func()
}

func (j *jobs) init(running, total int) {
	j.max, j.slots = running, make(chan struct{}, total)
}

// add starts or queues a job. It blocks while as many wait as may, which only happens to a client
// that replaces subscriptions faster than they open. It reports false when ctx has ended before:
// then the job is not done.
func (j *jobs) add(ctx context.Context, do func()) bool {
	select {
	case j.slots <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.running >= j.max {
		j.queue = append(j.queue, do)
		return true
	}
	j.running++
	j.wg.Go(func() { j.work(do) })
	return true
}

func (j *jobs) work(do func()) {
	for {
		do()
		<-j.slots
		j.mu.Lock()
		if len(j.queue) == 0 {
			j.running--
			j.queue = nil
			j.mu.Unlock()
			return
		}
		do = j.queue[0]
		j.queue[0] = nil
		j.queue = j.queue[1:]
		j.mu.Unlock()
	}
}

// inHand returns how many jobs run or queue.
func (j *jobs) inHand() int { return len(j.slots) }

func (j *jobs) wait() { j.wg.Wait() }
