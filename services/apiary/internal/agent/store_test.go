package agent

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func openThread(t *testing.T, s store, key string, channels ...string) *thread {
	t.Helper()
	dir, err := s.open(t.Context(), key, channels)
	require.NoError(t, err)
	t.Cleanup(dir.close)
	return dir
}

func TestStore_KeepsFilesUntilTheThreadLosesAChannel(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	dir := openThread(t, s, "a", "team")
	require.NoError(t, dir.write("work/cache/notes", nil))
	require.NoError(t, dir.files.Chmod("work/cache", 0o500)) // like Go's module cache
	dir.close()

	openThread(t, s, "a", "team", "sales").close()
	require.FileExists(t, dir.dir("work/cache/notes"))

	require.True(t, openThread(t, s, "a", "team").isNew)
	require.NoDirExists(t, dir.dir("work/cache"))
}

func TestStore_GivesADirectoryToOneTurn(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	openThread(t, s, "a")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.open(ctx, "a", nil)
	require.ErrorIs(t, err, errInUse)
}

func TestStore_FollowsNoLink(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	outside := t.TempDir()
	for _, name := range []string{workDir, outboxDir, homeDir, "home/config", "home/config/file"} {
		dir := openThread(t, s, "a")
		require.NoError(t, dir.files.RemoveAll(name))
		require.NoError(t, os.Symlink(outside, dir.dir(name)))
		dir.close()
		dir = openThread(t, s, "a")
		require.NoError(t, dir.write("home/config/file", nil))
		dir.close()
	}
	require.NoError(t, os.Remove(outside), "the directory must be empty")
}

func TestSweep_RemovesIdleDirectoriesByAgeAndSize(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	var dirs []*thread
	for age, key := range []string{"new", "older", "oldest", "running"} {
		dir := openThread(t, s, key)
		dir.Bytes = 10
		require.NoError(t, dir.save())
		require.NoError(t, os.Chtimes(dir.path+"/"+stateFile, time.Time{}, time.Now().AddDate(0, 0, -age)))
		if key != "running" {
			dir.close()
		}
		dirs = append(dirs, dir)
	}
	require.NoError(t, s.sweep(time.Now().Add(-36*time.Hour), 100))
	require.DirExists(t, dirs[1].path)
	require.NoDirExists(t, dirs[2].path)

	require.NoError(t, s.sweep(time.Time{}, 15))
	require.DirExists(t, dirs[0].path)
	require.NoDirExists(t, dirs[1].path)
	require.DirExists(t, dirs[3].path)
}

func TestStore_RemovesATreeThatIsTooDeepToMeasure(t *testing.T) {
	t.Parallel()
	dir := openThread(t, store(t.TempDir()), "a")
	deep := dir.dir(strings.Repeat("d/", maxDepth+5))
	require.NoError(t, os.MkdirAll(deep+"/hidden", 0o700))
	require.NoError(t, os.Chmod(deep, 0))
	require.NoError(t, dir.remove())
	require.NoDirExists(t, dir.path)
}

func TestStore_OpensADirectoryThatWasLockedBeforeACrash(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	dir := openThread(t, s, "a")
	require.NoError(t, dir.files.Chmod(workDir, 0))
	dir.close()
	info, err := openThread(t, s, "a").files.Stat(workDir)
	require.NoError(t, err)
	require.EqualValues(t, 0o700, info.Mode().Perm())
}
