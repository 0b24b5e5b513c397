package topology

import (
	"net"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReserveAddress_ExcludesOtherClusters(t *testing.T) {
	address, err := ReserveAddress(t.Context())
	require.NoError(t, err)
	runtime.GC()
	require.ErrorIs(t, reserve(t.Context(), address), syscall.EADDRINUSE)

	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", address)
	require.NoError(t, err, "the service must be able to listen")
	require.NoError(t, listener.Close())
}
