// Package balance implements a round-robin TCP load balancer. When a backend closes a connection,
// the client's connection is closed immediately. A client that half-closes still receives the rest
// of the response.
package balance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	dialTimeout = 2 * time.Second
	// quarantine is how long a backend is tried last after a failed dial.
	quarantine = 500 * time.Millisecond
	// acceptRetryDelay follows a failed accept, which usually means no file descriptors are left.
	acceptRetryDelay = 50 * time.Millisecond
)

// Config configures a Balancer.
type Config struct {
	// Listen is the address clients connect to; port 0 picks a free one.
	Listen string
	// Backends are host:port addresses, at least one.
	Backends []string
	// MaxConns is the maximum number of open connections; 0 means 50,000. Additional connections wait
	// in the kernel's accept queue.
	MaxConns int
	// Log receives warnings; required.
	Log *slog.Logger
}

// Balancer spreads connections over backends. It implements lifecycle.Service and
// lifecycle.Drainer.
type Balancer struct {
	cfg      Config
	backends []*backend
	slots    chan struct{}
	next     atomic.Uint64

	mu       sync.Mutex
	listener net.Listener  // guarded by mu; nil before Run
	draining chan struct{} // closed by the first Drain
	drain    sync.Once
}

type backend struct {
	address string
	// avoidUntil is when the quarantine ends, in Unix nanoseconds.
	avoidUntil atomic.Int64
}

// New returns a Balancer that starts listening when Run is called.
func New(cfg Config) (*Balancer, error) {
	if len(cfg.Backends) == 0 {
		return nil, errors.New("balancer needs at least one backend")
	}
	cfg.MaxConns = cmp.Or(cfg.MaxConns, 50_000)
	b := &Balancer{
		cfg:      cfg,
		slots:    make(chan struct{}, cfg.MaxConns),
		draining: make(chan struct{}),
	}
	for _, address := range cfg.Backends {
		b.backends = append(b.backends, &backend{address: address})
	}
	return b, nil
}

// Addr returns the listen address, or nil if Run has not opened it yet.
func (b *Balancer) Addr() net.Addr {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.listener == nil {
		return nil
	}
	return b.listener.Addr()
}

// Run accepts until ctx ends, then closes every connection and returns nil.
func (b *Balancer) Run(ctx context.Context, ready func()) error {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", b.cfg.Listen)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("address %s is already in use; choose another port (make cluster PORT=3001)", b.cfg.Listen)
	case err != nil:
		return fmt.Errorf("listen for clients: %w", err)
	}
	b.mu.Lock()
	b.listener = listener
	b.mu.Unlock()
	ready()

	var conns sync.WaitGroup
	defer closeOnDone(ctx, listener)()
	b.accept(ctx, listener, &conns)
	// After Drain, existing connections stay open until ctx is done.
	<-ctx.Done()
	conns.Wait()
	return nil
}

// Drain stops accepting connections. Existing ones stay open until Run's context is done.
func (b *Balancer) Drain(context.Context) error {
	b.drain.Do(func() { close(b.draining) })
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.listener == nil {
		return nil
	}
	return b.listener.Close()
}

// accept runs until ctx is done or Drain is called.
func (b *Balancer) accept(ctx context.Context, listener net.Listener, conns *sync.WaitGroup) {
	for {
		select {
		case b.slots <- struct{}{}:
		case <-ctx.Done():
			return
		case <-b.draining:
			return
		}
		client, err := listener.Accept()
		if err != nil {
			<-b.slots
			if errors.Is(err, net.ErrClosed) {
				return
			}
			b.cfg.Log.WarnContext(ctx, "accept failed", slog.String("error", err.Error()))
			select {
			case <-time.After(acceptRetryDelay):
			case <-ctx.Done():
				return
			}
			continue
		}
		conns.Go(func() {
			defer func() { <-b.slots }()
			b.proxy(ctx, client)
		})
	}
}

// proxy copies bytes between a client and a backend until the connection ends.
func (b *Balancer) proxy(ctx context.Context, client net.Conn) {
	defer client.Close()
	defer closeOnDone(ctx, client)()
	server, err := b.dial(ctx)
	if err != nil {
		b.cfg.Log.WarnContext(ctx, "all backends are unreachable", slog.String("error", err.Error()))
		return
	}
	defer server.Close()
	defer closeOnDone(ctx, server)()

	var upstream sync.WaitGroup
	upstream.Go(func() {
		if _, err := io.Copy(server, client); err != nil {
			// One side is broken, so abort the other direction too.
			server.Close()
			return
		}
		if half, ok := server.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite() // on failure, the copy below fails too
		}
	})
	_, _ = io.Copy(client, server)
	client.Close()
	server.Close()
	upstream.Wait()
}

// dial connects to the next reachable backend. Quarantined backends are tried last.
func (b *Balancer) dial(ctx context.Context) (net.Conn, error) {
	start := int(b.next.Add(1) % uint64(len(b.backends)))
	now := time.Now().UnixNano()
	var order, avoided []*backend
	for i := range b.backends {
		candidate := b.backends[(start+i)%len(b.backends)]
		if candidate.avoidUntil.Load() > now {
			avoided = append(avoided, candidate)
		} else {
			order = append(order, candidate)
		}
	}
	var errs []error
	for _, candidate := range append(order, avoided...) {
		dialer := net.Dialer{Timeout: dialTimeout}
		conn, err := dialer.DialContext(ctx, "tcp", candidate.address)
		if err == nil {
			candidate.avoidUntil.Store(0)
			return conn, nil
		}
		candidate.avoidUntil.Store(time.Now().Add(quarantine).UnixNano())
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// closeOnDone closes c when ctx is done, unless stop is called first.
func closeOnDone(ctx context.Context, c io.Closer) (stop func() bool) {
	return context.AfterFunc(ctx, func() { c.Close() })
}
