package sandbox

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

//nolint:forbidigo // the test binary stands in for apiary
func TestMain(m *testing.M) {
	if status, isHelper := Main(context.Background(), os.Args); isHelper {
		os.Exit(status)
	}
	m.Run()
}

// With one processor, the broker cannot run during a fork. A garbage collection can have the same effect.
func TestLandlock_StartsASessionWithOneProcessor(t *testing.T) {
	t.Parallel()
	if err := Available(); err != nil {
		t.Skip(err)
	}
	self, err := os.Executable()
	require.NoError(t, err)
	const leadsItsGroup = "kill -0 -$$"
	line := Landlock(self)(Policy{Dir: t.TempDir(), Read: []string{self}}, []string{"/bin/sh", "-c", leadsItsGroup})
	cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
	cmd.Env = []string{"GOMAXPROCS=1"}
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// attemptAfter runs both functions on one thread, and returns the error of the second.
func attemptAfter(t *testing.T, restrict, attempt func() error) (outcome error) {
	t.Helper()
	if err := Available(); err != nil {
		t.Skip(err)
	}
	require.NoError(t, onDisposableThread(func() error {
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return err
		}
		if err := restrict(); err != nil {
			return err
		}
		outcome = attempt()
		return nil
	}))
	return outcome
}

func TestFilter_RefusesASecondBroker(t *testing.T) {
	t.Parallel()
	listenAndLeave := func() error {
		listener, err := applyFilter(false)
		if err != nil {
			return err
		}
		return unix.Close(int(listener))
	}
	require.ErrorIs(t, attemptAfter(t, listenAndLeave, listenAndLeave), unix.EPERM)
}

func TestLandlock_RefusesOnlyReservedPorts(t *testing.T) {
	t.Parallel()
	const reserved = 3000 // never bound
	policy := Policy{Dir: t.TempDir(), Reserved: []uint16{reserved}}
	bind := func(port int) error {
		fd, err := loopbackSocket(unix.AF_INET, 0, portRange{})
		require.NoError(t, err)
		defer func() { _ = unix.Close(fd) }()
		return attemptAfter(t,
			func() error { return applyLandlock(policy) },
			func() error { return unix.Bind(fd, &unix.SockaddrInet4{Port: port}) })
	}
	require.ErrorIs(t, bind(reserved), unix.EACCES)
	require.NoError(t, bind(0))
}

func TestLoopbackSocket_IsAssignedNoReservedPort(t *testing.T) {
	t.Parallel()
	if err := Available(); err != nil {
		t.Skip(err)
	}
	all, err := ephemeralPorts(nil)
	require.NoError(t, err)
	reserved := (all.first + all.last) / 2
	ports, err := ephemeralPorts([]uint16{uint16(reserved)})
	require.NoError(t, err)
	for range 50 {
		fd, err := loopbackSocket(unix.AF_INET, 0, ports)
		require.NoError(t, err)
		require.NoError(t, unix.Listen(fd, 1))
		address, err := unix.Getsockname(fd)
		require.NoError(t, err)
		require.NoError(t, unix.Close(fd))
		require.Less(t, address.(*unix.SockaddrInet4).Port, reserved)
	}
}
