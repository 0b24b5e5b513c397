package sandbox

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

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
