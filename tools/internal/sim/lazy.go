package sim

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// lazyInterval is the longest time that a frame waits for a lazy reader. It is well below a relay's
	// timeout for pongs.
	lazyInterval = 5 * time.Second
	// lazyBytes is the amount of unread data that wakes a lazy reader early.
	lazyBytes = 32 << 10
)

// lazyConn lets the kernel gather incoming frames, except while its user waits for an answer. A wakeup for
// each frame would cost the clients about as much CPU time as the relay spends on delivering it.
type lazyConn struct {
	*net.TCPConn

	mu      sync.Mutex
	waiters int
}

// dialLazily is like dial, but wraps a TCP connection in a lazyConn, which it also passes to opened. The
// connection reads promptly until the first wait has ended.
func dialLazily(dial dialFunc, opened func(*lazyConn)) dialFunc {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		tcp, ok := conn.(*net.TCPConn)
		if !ok {
			return conn, err
		}
		lazy := &lazyConn{TCPConn: tcp}
		opened(lazy)
		return lazy, nil
	}
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// addWaiters changes the number of requests that wait for an answer. It does nothing if c is nil.
func (c *lazyConn) addWaiters(n int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiters += n
	lowWater := 1
	if c.waiters == 0 {
		lowWater = lazyBytes
	}
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only if the connection is closed, which Read reports
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, lowWater)
		})
	}
}

// Read tries again every lazyInterval, because a new attempt returns data below the low-water mark.
func (c *lazyConn) Read(p []byte) (int, error) {
	for {
		if err := c.SetReadDeadline(time.Now().Add(lazyInterval)); err != nil {
			return 0, err
		}
		n, err := c.TCPConn.Read(p)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
	}
}
