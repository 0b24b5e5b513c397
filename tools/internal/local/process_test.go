package local

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// listen returns an address that accepts connections, which makes any process count as ready.
func listen(t *testing.T) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

func TestProcess_StopRemovesItsDirectory(t *testing.T) {
	p, err := StartProcess(t.Context(), AnyCPU, listen(t), "sleep", "1000")
	require.NoError(t, err)
	require.NotZero(t, p.supervisor.Statuses()[0].PID)
	require.NoError(t, p.Stop(t.Context()))
	require.Zero(t, p.supervisor.Statuses()[0].PID)
	require.NoDirExists(t, p.dir)
}

func TestServer_StopReportsUncleanExit(t *testing.T) {
	p, err := StartProcess(t.Context(), AnyCPU, listen(t), "sleep", "1000")
	require.NoError(t, err)
	server := &Server{Process: p}
	require.ErrorContains(t, server.Stop(t.Context()), "sleep exited: signal: terminated")
}

func TestStartServer_ReportsOutputOfEarlyExit(t *testing.T) {
	_, err := StartServer(t.Context(), AnyCPU, "echo", "--extra")
	require.ErrorContains(t, err, "exited before it was ready")
	require.ErrorContains(t, err, "--extra")
}
