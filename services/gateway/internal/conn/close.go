package conn

import (
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// closeReplyTimeout is how long to wait for the peer's close frame after sending ours.
const closeReplyTimeout = 5 * time.Second

// closeState records how a connection is being closed.
type closeState struct {
	frame wsframe.Frame // zero to skip the closing handshake
	cause string

	readerDone, flusherDone chan struct{}
}

// Close starts the closing handshake after the queued frames have been sent. Later frames are
// discarded. reason is at most 123 bytes, and cause is a metrics outcome. If the connection is
// already closing, the earlier code and cause stand.
func (c *Conn) Close(code websocket.StatusCode, reason, cause string) {
	c.startClose(wsframe.Close(code, reason), cause, false)
}

// Abort is like Close but discards the queued frames.
func (c *Conn) Abort(code websocket.StatusCode, reason, cause string) {
	c.startClose(wsframe.Close(code, reason), cause, true)
}

// Kill closes the socket immediately, without a closing handshake.
func (c *Conn) Kill() { c.kill(metrics.OutcomeRestart) }

// Preempt is like Kill, for a connection that must make room before it has authenticated.
func (c *Conn) Preempt() { c.kill(metrics.OutcomeAuth) }

// recoverPanic logs a panic and closes the connection with status 1011. It must be deferred
// directly.
func (c *Conn) recoverPanic() {
	if v := recover(); v != nil {
		c.log.LogAttrs(c.ctx, slog.LevelError, "panic while serving connection",
			slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
		c.Close(websocket.StatusInternalError, "internal error", metrics.OutcomePanic)
	}
}

func (c *Conn) kill(cause string) {
	c.startClose(wsframe.Frame{}, cause, true)
	c.closeSocket()
}

func (c *Conn) startClose(frame wsframe.Frame, cause string, discard bool) {
	c.startCloseTimer()
	if c.queue.close(frame, cause, discard) {
		go c.flush()
	}
}

// closeSocket interrupts any read, write or wait. It is idempotent.
func (c *Conn) closeSocket() {
	c.socket.Close()
	c.cancel()
}

// startCloseTimer closes the socket Config.CloseTimeout after its first call.
func (c *Conn) startCloseTimer() {
	c.timers.Lock()
	defer c.timers.Unlock()
	if !c.timers.stopped && c.timers.close == nil {
		c.timers.close = time.AfterFunc(c.cfg.CloseTimeout, c.closeSocket)
	}
}

// finishClose is the flusher's last step. It performs the closing handshake and closes the socket.
func (c *Conn) finishClose(s *closeState, w *wsframe.Writer) {
	defer close(s.flusherDone)
	defer c.closeSocket()
	c.source.unthrottled.Store(true)
	if s.frame.Size() == 0 || w.Write(c.socket, c.cfg.WriteTimeout, s.frame) != nil {
		return
	}
	// The half-close lets the peer finish even if the reader is busy or can no longer parse frames.
	if tcp, ok := c.socket.(interface{ CloseWrite() error }); ok {
		_ = tcp.CloseWrite()
	}
	select {
	case <-s.readerDone:
	case <-c.ctx.Done():
	case <-time.After(closeReplyTimeout):
	}
}
