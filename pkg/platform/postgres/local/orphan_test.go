//go:build integration

package local

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// The orphan is not reaped until cleanup, as in a container without an init process.
func TestClearOrphan_RemovesPIDFileOfZombie(t *testing.T) {
	pgdata, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	orphan := exec.CommandContext(t.Context(), "sleep", "600")
	orphan.Dir = pgdata
	require.NoError(t, orphan.Start())
	t.Cleanup(func() { require.Error(t, orphan.Wait(), "the orphan should have been killed") })
	file := filepath.Join(pgdata, "postmaster.pid")
	require.NoError(t, os.WriteFile(file, []byte(strconv.Itoa(orphan.Process.Pid)+"\n"), 0o600))

	if !isServer(t.Context(), orphan.Process.Pid, pgdata) { // without /proc, only a real server is recognized
		require.NoError(t, orphan.Process.Kill())
	}
	require.NoError(t, clearOrphan(t.Context(), pgdata, slog.New(slog.DiscardHandler)))
	require.NoFileExists(t, file)
	require.False(t, isServer(t.Context(), orphan.Process.Pid, pgdata))
	require.NoError(t, clearOrphan(t.Context(), pgdata, slog.New(slog.DiscardHandler)), "must be idempotent")
}
