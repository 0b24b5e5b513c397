package local

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// sleep returns arguments for the program sleep. It listens in the program's place, so that it counts as ready.
func sleep(t *testing.T) Arguments {
	t.Helper()
	return func(addr, dir string) ([]string, error) {
		require.DirExists(t, dir)
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", addr)
		require.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
		return []string{"1000"}, nil
	}
}

func TestProcess_StopRemovesItsDirectory(t *testing.T) {
	p, err := StartProcess(t.Context(), AnyCPU, "sleep", sleep(t))
	require.NoError(t, err)
	require.NotZero(t, p.supervisor.Statuses()[0].PID)
	require.NoError(t, p.Stop(t.Context()))
	require.Zero(t, p.supervisor.Statuses()[0].PID)
	require.NoDirExists(t, p.dir)
}

func TestServer_StopReportsUncleanExit(t *testing.T) {
	p, err := StartProcess(t.Context(), AnyCPU, "sleep", sleep(t))
	require.NoError(t, err)
	server := &Server{Process: p}
	require.ErrorContains(t, server.Stop(t.Context()), "sleep exited: signal: terminated")
}

func TestStartServer_ReportsOutputOfEarlyExit(t *testing.T) {
	_, err := StartServer(t.Context(), AnyCPU, "echo", "--extra")
	require.ErrorContains(t, err, "exited before it was ready")
	require.ErrorContains(t, err, "--extra")
}
