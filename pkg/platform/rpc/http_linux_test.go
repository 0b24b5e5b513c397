package rpc

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fillBacklog makes Linux drop every SYN for the listener until it accepts a connection.
func fillBacklog(t *testing.T, listener *net.TCPListener) {
	t.Helper()
	raw, err := listener.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) { require.NoError(t, syscall.Listen(int(fd), 0)) }))
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	require.NoError(t, err)
	require.NoError(t, conn.Close())
}

// isConnectingTo reports whether a socket is in the state SYN_SENT (02) toward the port.
func isConnectingTo(port int) bool {
	sockets, _ := os.ReadFile("/proc/net/tcp")
	return strings.Contains(string(sockets), fmt.Sprintf(":%04X 02 ", port))
}

func TestRoundTrip_SurvivesALostSYN(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(echoBody))
	defer server.Close()
	fillBacklog(t, server.Listener.(*net.TCPListener))
	addr := server.Listener.Addr().(*net.TCPAddr)
	peers := uncheckedPeers(t, addr.String())
	done := make(chan error, 1)
	go func() {
		_, err := roundTrip(t.Context(), peers, http.MethodPut, strings.NewReader("hello"))
		done <- err
	}()
	require.Eventually(t, func() bool { return isConnectingTo(addr.Port) }, time.Minute, 10*time.Millisecond)
	server.Start()
	require.NoError(t, <-done)
}
