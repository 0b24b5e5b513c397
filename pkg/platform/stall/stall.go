// Package stall bounds the time that a caller can wait for a server that stops responding without
// closing its connections, such as a frozen process or a host behind a broken link.
//
// It works on connections, so it covers every call of a client library, whatever its context:
//
//   - A connection fails if a read or write makes no progress for the timeout.
//   - A request that has had no response for two seconds starts a probe on a new connection.
//   - If the probe times out too, and no other connection has received anything meanwhile, the server is
//     stalled. All its connections are closed, and dials fail at once until a probe ends in any other way.
//
// A probe is always in flight during a stall, so calls succeed as soon as the server responds again.
// A server that refuses connections needs none of this, because its callers already fail at once.
package stall

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// probeAfter is shorter than the timeout of a health check, so an idle service notices a stall too.
const probeAfter = 2 * time.Second

// ErrStalled is wrapped in a *net.OpError by the connections and dials of a Guard.
var ErrStalled = errors.New("the server is not responding")

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Guard watches the connections to one server. It is safe for concurrent use. It needs no Close,
// because it probes only while someone is trying to use the server.
type Guard struct {
	dial    DialFunc
	timeout time.Duration
	probe   func(context.Context) error
	heard   atomic.Bool // a connection has received bytes during the current probe

	mu      sync.Mutex
	conns   map[*conn]struct{}
	probing bool
	stalled bool
	refused bool // a dial was refused during the current probe
}

// NewGuard returns a Guard whose connections fail after timeout without progress. probe must make a
// request on a connection that is not from the Guard, and return an error that wraps
// context.DeadlineExceeded if it gets no response within a few seconds.
func NewGuard(dial DialFunc, timeout time.Duration, probe func(context.Context) error) *Guard {
	return &Guard{dial: dial, timeout: timeout, probe: probe, conns: map[*conn]struct{}{}}
}

// Dial opens a watched connection. It fails at once while the server is stalled.
func (g *Guard) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if g.refuses() {
		return nil, &net.OpError{Op: "dial", Net: network, Err: ErrStalled}
	}
	slow := time.AfterFunc(probeAfter, func() { g.check(context.WithoutCancel(ctx)) })
	raw, err := g.dial(ctx, network, address)
	slow.Stop()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, guard: g, slow: slow}
	c.idle = time.AfterFunc(g.timeout, c.abort)
	c.idle.Stop()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.conns[c] = struct{}{}
	return c, nil
}

func (g *Guard) refuses() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refused = g.stalled
	return g.stalled
}

// check probes the server until it responds, unless another goroutine is doing so.
func (g *Guard) check(ctx context.Context) {
	g.mu.Lock()
	again := !g.probing
	g.probing = true
	g.mu.Unlock()
	for again {
		g.heard.Store(false)
		timedOut := errors.Is(g.probe(ctx), context.DeadlineExceeded)
		slow := timedOut && g.heard.Load()
		again = slow || g.record(timedOut)
	}
}

// record applies the result of a probe, and reports whether to probe again.
func (g *Guard) record(timedOut bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	unused := g.stalled && !g.refused
	g.stalled = timedOut && !unused
	g.probing = g.stalled
	g.refused = false
	if g.stalled {
		for c := range g.conns {
			c.abort()
		}
	}
	return g.stalled
}

// conn is a connection of a Guard. It uses timers, because its deadlines belong to its user.
type conn struct {
	net.Conn
	guard   *Guard
	slow    *time.Timer // runs from a write until the next byte arrives
	aborted atomic.Bool

	mu      sync.Mutex
	waiting int         // reads and writes in progress
	idle    *time.Timer // runs while waiting is not 0
}

func (c *conn) Read(p []byte) (int, error) {
	c.wait(1)
	n, err := c.Conn.Read(p)
	c.wait(-1)
	if n > 0 {
		c.guard.heard.Store(true)
		c.slow.Stop()
	}
	return n, c.explain("read", err)
}

func (c *conn) Write(p []byte) (int, error) {
	c.slow.Reset(probeAfter)
	c.wait(1)
	n, err := c.Conn.Write(p)
	c.wait(-1)
	if err != nil {
		c.slow.Stop()
	}
	return n, c.explain("write", err)
}

func (c *conn) Close() error {
	c.slow.Stop()
	c.guard.mu.Lock()
	delete(c.guard.conns, c)
	c.guard.mu.Unlock()
	return c.Conn.Close()
}

// wait counts a read or write that starts or finishes. Both are progress, because an HTTP client is
// already reading while it sends a long request.
func (c *conn) wait(delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting += delta
	if c.waiting == 0 {
		c.idle.Stop()
	} else {
		c.idle.Reset(c.guard.timeout)
	}
}

// abort fails the calls that are in progress and all later calls.
func (c *conn) abort() {
	c.aborted.Store(true)
	_ = c.Conn.Close() // it may be closed already
}

func (c *conn) explain(op string, err error) error {
	if err == nil || !c.aborted.Load() {
		return err
	}
	return &net.OpError{Op: op, Net: c.RemoteAddr().Network(), Addr: c.RemoteAddr(), Err: ErrStalled}
}
