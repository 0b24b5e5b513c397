package protocol

import (
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// requestTracker counts in-flight requests so that a graceful close can wait for their responses.
type requestTracker struct {
	mu     sync.Mutex
	count  int
	closed bool
	idle   chan struct{} // created by close; closed when count reaches zero
}

// tryAdd counts a new frame. It returns false after close.
func (t *requestTracker) tryAdd() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.count++
	return true
}

// add counts asynchronous work started by a frame that is still counted. It works after close.
func (t *requestTracker) add() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count++
}

func (t *requestTracker) done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count--
	if t.count == 0 && t.idle != nil {
		close(t.idle)
	}
}

// close rejects new frames and returns a channel that is closed when all requests are done.
func (t *requestTracker) close() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	if t.idle == nil {
		t.idle = make(chan struct{})
		if t.count == 0 {
			close(t.idle)
		}
	}
	return t.idle
}

// isIdle reports whether the connection is open and has no request in flight.
func (t *requestTracker) isIdle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count == 0 && !t.closed
}

// Move asks the client to reconnect, with status 1012, so that it may reach a lighter gateway. It does so only for
// an idle connection with access that was opened before the given time, and reports whether it did.
func (s *Socket) Move(openedBefore time.Time) bool {
	if !s.opened.Before(openedBefore) || s.requestPrincipal() == nil || !s.inFlight.isIdle() {
		return false
	}
	s.srv.LoginQueue.Expect(s.ctx, s.user(s.sender(s.Principal()).Key))
	s.closeGracefully(DrainTimeout, websocket.StatusServiceRestart, "rebalancing", metrics.OutcomeRebalanced)
	return true
}

// DrainTimeout is how long a closing connection waits for its in-flight requests. It must be
// shorter than the WebSocket library's timeout for reporting a protocol error.
const DrainTimeout = 1500 * time.Millisecond

// AwaitReplies stops accepting frames and waits up to DrainTimeout for in-flight requests. It
// implements conn.Handler.
func (s *Socket) AwaitReplies() { s.waitInFlight(DrainTimeout) }

func (s *Socket) waitInFlight(timeout time.Duration) {
	idle := s.inFlight.close()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-idle:
	case <-timer.C:
	case <-s.ctx.Done():
	}
}

// closeGracefully closes the connection once in-flight requests finish or timeout expires. New
// frames are discarded meanwhile. It does not block.
func (s *Socket) closeGracefully(timeout time.Duration, code websocket.StatusCode, reason, cause string) {
	select {
	case <-s.inFlight.close():
		s.conn.Close(code, reason, cause)
	default:
		go func() {
			s.waitInFlight(timeout)
			s.conn.Close(code, reason, cause)
		}()
	}
}
