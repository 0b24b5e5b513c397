package conn

import (
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLimitListener_LimitsOpenConnections(t *testing.T) {
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer tcp.Close()
	for range 4 {
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", tcp.Addr().String())
		require.NoError(t, err)
		defer c.Close()
	}
	l := LimitListener(tcp, 2, func(netip.Addr) func() { return func() {} })
	accept := func() net.Conn {
		c, err := l.Accept()
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	first, second := accept(), accept()
	require.Implements(t, (*syscall.Conn)(nil), second)
	first.Close()
	first.Close() // must not free a second slot
	accept()

	// A fourth client is waiting, so Accept can fail only if it is blocked on the limit.
	close(l.(*limitListener).closed)
	_, err = l.Accept()
	require.ErrorIs(t, err, net.ErrClosed)
}

func TestLimitListener_ClosesTheLongestIdleConnectionWhenFull(t *testing.T) {
	t.Parallel()
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	l := LimitListener(tcp, 3, func(netip.Addr) func() { return func() {} })
	defer l.Close()
	accept := func(states ...http.ConnState) net.Conn {
		client, err := new(net.Dialer).DialContext(t.Context(), "tcp", tcp.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { client.Close() })
		c, err := l.Accept()
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		for _, state := range states {
			TrackIdle(c, state)
		}
		return c
	}
	socket := accept(http.StateIdle, http.StateActive, http.StateHijacked)
	older := accept(http.StateIdle)
	newer := accept(http.StateIdle)
	accept()
	require.ErrorIs(t, older.SetDeadline(time.Time{}), net.ErrClosed)
	require.NoError(t, newer.SetDeadline(time.Time{}))
	require.NoError(t, socket.SetDeadline(time.Time{}))

	go TrackIdle(accept(), http.StateIdle)
	accept() // waits until a connection is idle
}
