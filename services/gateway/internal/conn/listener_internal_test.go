package conn

import (
	"net"
	"net/netip"
	"syscall"
	"testing"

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
