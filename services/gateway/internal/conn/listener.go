package conn

import (
	"net"
	"sync"
)

// LimitListener returns a listener that keeps at most n connections open. Further clients wait in
// the kernel's backlog. Unlike netutil.LimitListener, it preserves the methods of *net.TCPConn,
// which vectored writes need.
func LimitListener(l *net.TCPListener, n int) net.Listener {
	return &limitListener{TCPListener: l, slots: make(chan struct{}, n), closed: make(chan struct{})}
}

type limitListener struct {
	*net.TCPListener
	slots     chan struct{}
	closeOnce sync.Once
	closed    chan struct{}
}

func (l *limitListener) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	c, err := l.AcceptTCP()
	if err != nil {
		<-l.slots
		return nil, err // not wrapped: net/http inspects its type
	}
	return &limitConn{TCPConn: c, slots: l.slots}, nil
}

func (l *limitListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return l.TCPListener.Close()
}

type limitConn struct {
	*net.TCPConn
	slots   chan struct{}
	release sync.Once
}

func (c *limitConn) Close() error {
	c.release.Do(func() { <-c.slots })
	return c.TCPConn.Close()
}
