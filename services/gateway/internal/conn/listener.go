package conn

import (
	"net"
	"net/netip"
	"sync"
)

// LimitListener returns a listener that keeps at most n connections open. Further clients wait in
// the kernel's backlog. Unlike netutil.LimitListener, it preserves the methods of *net.TCPConn,
// which vectored writes need.
//
// admit is called with the peer address of each new connection. It returns a function to call when
// the connection closes, or nil to close it immediately.
func LimitListener(l *net.TCPListener, n int, admit func(netip.Addr) (release func())) net.Listener {
	return &limitListener{TCPListener: l, admit: admit, slots: make(chan struct{}, n), closed: make(chan struct{})}
}

type limitListener struct {
	*net.TCPListener
	admit     func(netip.Addr) func()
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
	for {
		c, err := l.AcceptTCP()
		if err != nil {
			<-l.slots
			return nil, err // not wrapped: net/http inspects its type
		}
		if release := l.admit(c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr()); release != nil {
			return &limitConn{TCPConn: c, slots: l.slots, release: release}, nil
		}
		_ = c.Close()
	}
}

func (l *limitListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return l.TCPListener.Close()
}

type limitConn struct {
	*net.TCPConn
	slots   chan struct{}
	release func()
	once    sync.Once
}

func (c *limitConn) Close() error {
	c.once.Do(func() {
		c.release()
		<-c.slots
	})
	return c.TCPConn.Close()
}
