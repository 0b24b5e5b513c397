// Package faultproxy provides a TCP proxy that injects network faults: latency, connection resets
// and partitions. Faults apply to both existing and new connections. Proxy is safe for concurrent
// use.
package faultproxy

import (
	"context"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

const (
	chunkSize = 32 << 10
	// maxQueuedChunks limits the data buffered in each direction.
	maxQueuedChunks = 256
	dialTimeout     = 5 * time.Second
)

type mode int

const (
	forwarding mode = iota
	cut
	blackholed
)

// Proxy forwards connections to a target.
type Proxy struct {
	listener net.Listener
	dial     func(context.Context) (net.Conn, error)
	ctx      context.Context // parent of all connection contexts
	cancel   func()
	wg       sync.WaitGroup

	mu      sync.Mutex
	mode    mode
	delay   time.Duration
	changed chan struct{}    // closed and replaced when mode changes
	links   map[*link]func() // open connections and their cancel functions
}

// New calls Listen and closes the proxy when the test finishes.
func New(tb testing.TB, target string) *Proxy {
	tb.Helper()
	p, err := Listen(tb.Context(), target)
	if err != nil {
		tb.Fatalf("start proxy: %v", err)
	}
	tb.Cleanup(p.Close)
	return p
}

// Listen starts a proxy on a free loopback port. It runs until Close, even if ctx is canceled.
// target is a host:port or the absolute path of a Unix socket, and need not be listening yet.
func Listen(ctx context.Context, target string) (*Proxy, error) {
	network := "tcp"
	if filepath.IsAbs(target) {
		network = "unix"
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, err
	}
	return start(ctx, listener, func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, target)
	}), nil
}

// Serve is like New, but forwards the connections of listener to those that dial opens. With in-memory
// connections, the proxy can run inside synctest.Test.
func Serve(tb testing.TB, listener net.Listener, dial func(context.Context) (net.Conn, error)) *Proxy {
	tb.Helper()
	p := start(tb.Context(), listener, dial)
	tb.Cleanup(p.Close)
	return p
}

func start(ctx context.Context, listener net.Listener, dial func(context.Context) (net.Conn, error)) *Proxy {
	p := &Proxy{listener: listener, dial: dial, changed: make(chan struct{}), links: make(map[*link]func())}
	p.ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	p.wg.Go(p.accept)
	return p
}

// Close stops the proxy, resets all connections, and waits for its goroutines to exit.
func (p *Proxy) Close() {
	p.cancel()
	p.listener.Close()
	p.Cut()
	p.wg.Wait()
}

// Addr returns the proxy's host:port.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Delay adds latency d in each direction without limiting bandwidth. Zero removes the delay.
func (p *Proxy) Delay(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = d
}

// Cut resets all existing connections, and all new connections until Heal is called.
func (p *Proxy) Cut() {
	p.setMode(cut)
	p.Reset()
}

// Reset resets all existing connections. New connections are unaffected.
func (p *Proxy) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, cancel := range p.links {
		cancel()
	}
}

// Blackhole stops forwarding without closing connections, simulating packet loss. New connections
// are still accepted. Data sent in the meantime is delivered after Heal.
func (p *Proxy) Blackhole() { p.setMode(blackholed) }

// Heal undoes Cut, Blackhole and Delay.
func (p *Proxy) Heal() {
	p.Delay(0)
	p.setMode(forwarding)
}

func (p *Proxy) setMode(m mode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mode = m
	close(p.changed)
	p.changed = make(chan struct{})
}

// due returns the delivery time for a chunk read now.
func (p *Proxy) due() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Add(p.delay)
}

// awaitOpen blocks while the proxy is blackholed. It returns false if ctx is done.
func (p *Proxy) awaitOpen(ctx context.Context) bool {
	for {
		p.mu.Lock()
		m := p.mode
		changed := p.changed
		p.mu.Unlock()
		if m != blackholed {
			return ctx.Err() == nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

func (p *Proxy) accept() {
	for {
		conn, err := p.listener.Accept()
		if err != nil {
			return // closed
		}
		ctx, cancel := context.WithCancel(p.ctx)
		l := &link{proxy: p, ctx: ctx, client: conn}
		p.mu.Lock()
		refused := p.mode == cut || p.ctx.Err() != nil
		if !refused {
			p.links[l] = cancel
		}
		p.mu.Unlock()
		if refused {
			cancel()
			reset(conn)
			continue
		}
		p.wg.Go(func() {
			l.run()
			cancel()
			p.mu.Lock()
			delete(p.links, l)
			p.mu.Unlock()
		})
	}
}

// reset closes conn with a TCP RST, so that the peer sees an error instead of EOF.
func reset(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		tcp.SetLinger(0) //nolint:errcheck // fails only if already closed
	}
	conn.Close()
}
