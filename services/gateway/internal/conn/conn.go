package conn

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// Config holds the limits of a connection. All must be positive unless noted.
type Config struct {
	// FrameLimit is the maximum size of an incoming message in bytes.
	FrameLimit int
	// QueueFrames and QueueBytes are the budget for queued events.
	QueueFrames, QueueBytes int
	// Pressure, if not nil, limits the queued events of all connections together.
	Pressure *Pressure
	// ControlFrames and ControlBytes are the budget for queued control frames.
	ControlFrames, ControlBytes int
	// FlushFrames and FlushBytes limit one vectored write. Coalesced frames count as one.
	FlushFrames, FlushBytes int
	// PingInterval is the time between pings. A request and its response count as one. Zero disables them.
	PingInterval time.Duration
	// MissedPongs is the number of unanswered pings after which the connection is closed.
	MissedPongs int
	// A client whose event queue stays full for SlowStrikes times SlowInterval is disconnected.
	SlowStrikes  int
	SlowInterval time.Duration
	// WriteTimeout is how long a write may make no progress.
	WriteTimeout time.Duration
	// CloseTimeout limits the final flush and the closing handshake together.
	CloseTimeout time.Duration
}

// Handler receives a connection's events. All methods except OnWritable run on the reader goroutine
// and may block, which applies backpressure. Byte slices are valid only during the call.
type Handler interface {
	// OnMessage handles one complete message.
	OnMessage(text bool, msg []byte)
	// OnTooBig handles the head of an oversized message, before the connection is closed with status
	// 1009. If tail is not nil, it receives the remainder in chunks until it returns true. An empty
	// chunk means that no more will be read.
	OnTooBig(head []byte) (tail func(chunk []byte) (done bool))
	// AwaitReplies waits, for a bounded time, until the replies to earlier messages are queued. It is
	// called before the connection is closed because of a bad frame.
	AwaitReplies()
	// OnWritable is the callback requested by Conn.NotifyWritable.
	OnWritable()
}

// Conn is a client's WebSocket connection.
type Conn struct {
	cfg     *Config
	log     *slog.Logger
	metrics *metrics.Metrics
	socket  net.Conn
	ctx     context.Context
	cancel  context.CancelFunc
	handler Handler
	queue   queue
	program bool

	eventPace, reactionPace pace

	// The reader goroutine owns source and ws.
	source source
	ws     *websocket.Conn

	missedPongs atomic.Int32
	// lastMessage and lastControl are the times of the latest message from the client and of the latest
	// control frame to it, as durations since opened.
	lastMessage, lastControl atomic.Int64
	opened                   time.Time
	timers                   struct {
		sync.Mutex
		stopped             bool
		ping, strike, close *time.Timer
	}
}

var subprotocols = []string{wire.CodesProtocol}

// Upgrader creates connections. It must not be modified after first use.
type Upgrader struct {
	Config  Config
	Log     *slog.Logger
	Metrics *metrics.Metrics
}

// Upgrade performs the WebSocket handshake and returns a connection, which the caller must Start.
// On error it has already sent a response. The connection inherits ctx's values but not its
// cancellation.
//
// It ignores the origin, which the router checks.
func (u *Upgrader) Upgrade(
	ctx context.Context, w http.ResponseWriter, r *http.Request, throttle Throttle,
) (*Conn, error) {
	cfg := &u.Config
	c := &Conn{cfg: cfg, log: u.Log, metrics: u.Metrics, program: api.IsProgram(r), opened: time.Now()}
	c.ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.queue.control = budget{maxFrames: cfg.ControlFrames, maxBytes: cfg.ControlBytes}
	c.queue.events = budget{maxFrames: cfg.QueueFrames, maxBytes: cfg.QueueBytes, pressure: cfg.Pressure}
	c.queue.expire = c.flushHeld

	c.source = source{ctx: c.ctx, throttle: throttle}
	ws, err := websocket.Accept(hijacker{w, &c.source}, r, &websocket.AcceptOptions{
		Subprotocols:       subprotocols,
		InsecureSkipVerify: true,
		CompressionMode:    websocket.CompressionDisabled,
		OnPingReceived:     c.onPing,
		OnPongReceived:     c.onPong,
	})
	if err != nil {
		c.cancel()
		return nil, err
	}
	ws.SetReadLimit(-1) // readMessage enforces the limit, so that the Handler can reply first
	c.ws = ws
	c.socket = c.source.Conn
	return c, nil
}

// Start starts the reader goroutine. It must be called exactly once. onClosed runs after the socket
// is closed and the flusher and timers have stopped.
func (c *Conn) Start(h Handler, onClosed func()) {
	c.handler = h
	c.startHeartbeat()
	go func() {
		defer c.recoverPanic()
		c.readLoop()
		s := c.queue.closeState()
		close(s.readerDone)
		<-s.flusherDone
		c.ws.CloseNow()
		c.stopTimers()
		onClosed()
	}()
}

// Context returns a context that is canceled when the socket is closed.
func (c *Conn) Context() context.Context { return c.ctx }

// IsProgram reports whether the handshake had [api.ProgramUserAgent].
func (c *Conn) IsProgram() bool { return c.program }

// WantsCodes reports whether the client negotiated [wire.CodesProtocol].
func (c *Conn) WantsCodes() bool { return c.ws.Subprotocol() != "" }

// ErrorCode returns the code to send with err. It is empty if err is nil or the client wants no codes.
func (c *Conn) ErrorCode(err error) string {
	if err == nil || !c.WantsCodes() {
		return ""
	}
	return string(fault.CodeOf(err))
}

// Cause returns the metrics outcome with which the connection was closed.
func (c *Conn) Cause() string {
	if s := c.queue.closeState(); s != nil {
		return s.cause
	}
	return metrics.OutcomePeer
}

// SendControl queues a frame that must not be dropped. It aborts the connection if the control
// budget is exhausted.
func (c *Conn) SendControl(f wsframe.Frame) {
	c.lastControl.Store(int64(time.Since(c.opened)))
	if !c.send(control, f) {
		c.Abort(websocket.StatusPolicyViolation, "client is not reading", metrics.OutcomeStuck)
	}
}

// SendEvents queues live event frames in order. If one does not fit, it drops that frame and all
// later ones and returns false. A closing connection discards the frames and returns true.
func (c *Conn) SendEvents(frames ...wsframe.Frame) bool { return c.send(event, frames...) }

// PaceEvents is like SendEvents, but on a connection that gets more than 40 such calls a second, the frames
// wait for up to 20 ms. A write costs much the same for one frame as for several.
func (c *Conn) PaceEvents(frames ...wsframe.Frame) bool {
	return c.hold(c.eventPace.wait(eventPacing, time.Since(c.opened)), frames)
}

// PaceReactions is like PaceEvents for reactions, which come in storms after an announcement. Up to ten calls a
// second do not wait. Beyond that, they share one write every 250 ms.
func (c *Conn) PaceReactions(frames ...wsframe.Frame) bool {
	return c.hold(c.reactionPace.wait(reactionPacing, time.Since(c.opened)), frames)
}

// HoldEvents is like SendEvents, but the frames wait for about a second unless another frame follows.
func (c *Conn) HoldEvents(frames ...wsframe.Frame) bool { return c.hold(holdTime, frames) }

func (c *Conn) hold(wait time.Duration, frames []wsframe.Frame) bool {
	ok, startFlusher := c.queue.hold(wait, frames)
	if startFlusher {
		go c.flush()
	}
	return ok
}

func (c *Conn) flushHeld() {
	if _, startFlusher := c.queue.push(event); startFlusher {
		c.flush()
	}
}

// SendHistory queues a stored event regardless of the budget. Callers use WaitWritable first, so
// each exceeds the budget by at most one frame.
func (c *Conn) SendHistory(f wsframe.Frame) { c.send(history, f) }

func (c *Conn) send(cl class, frames ...wsframe.Frame) bool {
	ok, startFlusher := c.queue.push(cl, frames...)
	if startFlusher {
		go c.flush()
	}
	return ok
}

// Writable reports whether at most half of the event budget is used or the connection is
// closing. The other half is reserved for live events.
func (c *Conn) Writable() bool { return c.queue.waitChan(event) == nil }

// WaitWritable blocks until the connection is writable or ctx is done.
func (c *Conn) WaitWritable(ctx context.Context) error { return c.waitWritable(ctx, event) }

// NotifyWritable requests a call to Handler.OnWritable once at most half of the event budget is
// used. The call is synchronous if that is already the case. Otherwise the slow-client timer
// starts.
func (c *Conn) NotifyWritable() {
	switch first, writable := c.queue.markBlocked(); {
	case writable:
		c.handler.OnWritable()
	case first:
		c.startStrikes()
	}
}

func (c *Conn) waitWritable(ctx context.Context, cl class) error {
	for {
		wake := c.queue.waitChan(cl)
		if wake == nil {
			return nil
		}
		select {
		case <-wake:
		case <-c.ctx.Done():
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// flushScratch is pooled so that idle connections hold no write buffers.
type flushScratch struct {
	frames []wsframe.Frame
	writer wsframe.Writer
}

var scratchPool = sync.Pool{New: func() any { return new(flushScratch) }}

// flush is the flusher goroutine. It writes until the queue is empty, then completes a pending
// close.
func (c *Conn) flush() {
	s := scratchPool.Get().(*flushScratch)
	defer func() {
		clear(s.frames[:cap(s.frames)])
		scratchPool.Put(s)
	}()
	for {
		var closing *closeState
		s.frames, closing = c.queue.nextBatch(s.frames[:0], c.cfg.FlushFrames, c.cfg.FlushBytes)
		if closing != nil {
			c.finishClose(closing, &s.writer)
		}
		if len(s.frames) == 0 {
			return
		}
		if err := s.writer.Write(c.socket, c.cfg.WriteTimeout, s.frames...); err != nil {
			c.kill(metrics.OutcomeStuck)
			continue
		}
		frames, size, unblocked := c.queue.pop(len(s.frames))
		c.metrics.Flushed(frames, size)
		if unblocked {
			c.unblock()
		}
	}
}

func (c *Conn) unblock() {
	defer c.recoverPanic()
	c.handler.OnWritable()
}

// startHeartbeat schedules the first ping with jitter, so that connections opened together do not
// ping in lockstep.
func (c *Conn) startHeartbeat() {
	if c.cfg.PingInterval <= 0 {
		return
	}
	half := c.cfg.PingInterval / 2
	first := half + rand.N(half+1) //nolint:gosec // jitter
	c.timers.Lock()
	defer c.timers.Unlock()
	c.timers.ping = time.AfterFunc(first, c.ping)
}

// ping sends a ping, unless frames have gone both ways within the interval. Those show that the client is
// alive, and keep proxies from closing the connection.
func (c *Conn) ping() {
	if c.missedPongs.Load() >= int32(c.cfg.MissedPongs) {
		c.Abort(websocket.StatusPolicyViolation, "no pong", metrics.OutcomeNoPong)
		return
	}
	next := c.cfg.PingInterval
	exchanged := time.Duration(min(c.lastMessage.Load(), c.lastControl.Load()))
	if left := exchanged + next - time.Since(c.opened); exchanged > 0 && left > 0 && c.missedPongs.Load() == 0 {
		next = left
	} else {
		c.missedPongs.Add(1)
		c.SendControl(wsframe.Ping())
	}
	c.timers.Lock()
	defer c.timers.Unlock()
	if !c.timers.stopped {
		c.timers.ping.Reset(next)
	}
}

func (c *Conn) startStrikes() {
	c.timers.Lock()
	defer c.timers.Unlock()
	if c.timers.stopped {
		return
	}
	if c.timers.strike == nil {
		c.timers.strike = time.AfterFunc(c.cfg.SlowInterval, c.strike)
		return
	}
	c.timers.strike.Reset(c.cfg.SlowInterval)
}

// strike runs every Config.SlowInterval while the event queue is blocked.
func (c *Conn) strike() {
	n := c.queue.strike()
	switch {
	case n == 0:
	case n >= c.cfg.SlowStrikes:
		c.Abort(websocket.StatusPolicyViolation, "client too slow", metrics.OutcomeSlow)
	default:
		c.startStrikes()
	}
}

func (c *Conn) stopTimers() {
	c.timers.Lock()
	defer c.timers.Unlock()
	c.timers.stopped = true
	for _, t := range []*time.Timer{c.timers.ping, c.timers.strike, c.timers.close} {
		if t != nil {
			t.Stop()
		}
	}
}
