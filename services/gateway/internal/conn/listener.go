package conn

import (
	"container/list"
	"net"
	"net/http"
	"net/netip"
	"sync"
)

// LimitListener returns a listener that keeps at most n connections open. At the limit, it closes the
// connection that has been idle longest (see [TrackIdle]). If none is idle, clients wait in the kernel's
// backlog. Unlike netutil.LimitListener, it preserves the methods of *net.TCPConn, which
// vectored writes need.
//
// accept is called with the peer address of each new connection. It returns a function to call when
// the connection closes, or nil to close it immediately.
func LimitListener(l *net.TCPListener, n int, accept func(netip.Addr) (release func())) net.Listener {
	return &limitListener{
		TCPListener: l, accept: accept, slots: make(chan struct{}, n), closed: make(chan struct{}),
		becameIdle: make(chan struct{}, 1),
	}
}

type limitListener struct {
	*net.TCPListener
	accept     func(netip.Addr) func()
	slots      chan struct{}
	closeOnce  sync.Once
	closed     chan struct{}
	becameIdle chan struct{}

	mu   sync.Mutex
	idle list.List // of *limitConn, longest idle first
}

// TrackIdle is the http.Server.ConnState of a server that uses a [LimitListener]. Without it, unused
// keep-alive connections could hold every slot for minutes. It ignores the connections of other listeners.
func TrackIdle(conn net.Conn, state http.ConnState) {
	c, limited := conn.(*limitConn)
	if !limited {
		return
	}
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.idle != nil {
		l.idle.Remove(c.idle)
		c.idle = nil
	}
	if state == http.StateIdle {
		c.idle = l.idle.PushBack(c)
		select {
		case l.becameIdle <- struct{}{}:
		default:
		}
	}
}

// takeIdle returns the connection that has been idle longest, or nil.
func (l *limitListener) takeIdle() *limitConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.idle.Len() == 0 {
		return nil
	}
	return l.idle.Remove(l.idle.Front()).(*limitConn)
}

// acquire blocks until it has a slot or the listener is closed.
func (l *limitListener) acquire() error {
	for {
		if len(l.slots) == cap(l.slots) {
			if c := l.takeIdle(); c != nil {
				_ = c.Close()
				continue // c may have been closed already, and then has freed no slot
			}
		}
		select {
		case l.slots <- struct{}{}:
			return nil
		case <-l.closed:
			return net.ErrClosed
		case <-l.becameIdle:
		}
	}
}

func (l *limitListener) Accept() (net.Conn, error) {
	if err := l.acquire(); err != nil {
		return nil, err
	}
	for {
		c, err := l.AcceptTCP()
		if err != nil {
			<-l.slots
			return nil, err // not wrapped: net/http inspects its type
		}
		if release := l.accept(c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr()); release != nil {
			return &limitConn{TCPConn: c, listener: l, release: release}, nil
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
	listener *limitListener
	idle     *list.Element // guarded by listener.mu
	release  func()
	once     sync.Once
}

func (c *limitConn) Close() error {
	c.once.Do(func() {
		c.release()
		<-c.listener.slots
	})
	return c.TCPConn.Close()
}
