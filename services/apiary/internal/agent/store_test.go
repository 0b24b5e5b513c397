package agent

import (
	"context"
	"io"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

func openThread(t *testing.T, s store, key string, channels ...string) *thread {
	t.Helper()
	dir, err := s.open(t.Context(), key, channels)
	require.NoError(t, err)
	t.Cleanup(dir.close)
	return dir
}

func saveText(t *testing.T, dir *thread, text string) {
	t.Helper()
	require.NoError(t, dir.saveFiles(func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	}))
}

func TestStore_KeepsFilesUntilTheThreadLosesAChannel(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	dir := openThread(t, s, "a", "team")
	saveText(t, dir, "notes")
	dir.close()

	dir = openThread(t, s, "a", "team", "sales")
	require.False(t, dir.isNew)
	dir.close()

	require.True(t, openThread(t, s, "a", "team").isNew)
	require.NoFileExists(t, dir.path+"/"+archiveFile)
}

func TestStore_KeepsThePreviousTurnIfSavingFails(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	dir := openThread(t, s, "a")
	dir.Session = "first"
	saveText(t, dir, "notes")
	dir.Session = "second"
	require.Error(t, dir.saveFiles(func(io.Writer) error { return io.ErrUnexpectedEOF }))
	dir.close()
	require.Equal(t, threadState{Session: "first", Bytes: 5}, openThread(t, s, "a").threadState)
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

func TestSweep_RemovesIdleDirectoriesByAgeAndSize(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	var dirs []*thread
	for age, key := range []string{"new", "older", "oldest", "running"} {
		dir := openThread(t, s, key)
		dir.Bytes = 10
		require.NoError(t, dir.saveState())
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

func TestStore_KeepsTheFilesOfThePreviousRelease(t *testing.T) {
	t.Parallel()
	h, err := startHost(t, scriptConfig(t, ""))
	require.NoError(t, err)
	dir := openThread(t, h.store, "a")
	cache := dir.path + "/files/work/cache"
	require.NoError(t, os.MkdirAll(cache, 0o700))
	require.NoError(t, os.WriteFile(cache+"/notes", []byte("draft"), 0o400))
	require.NoError(t, os.Chmod(cache, 0o500)) // like Go's module cache
	dir.close()
	output, _ := runScript(t, h, "a", "cat cache/notes")
	require.Equal(t, "draft", output)
	require.NoDirExists(t, dir.path+"/files")
}

func TestSweep_TakesRoomFromTheAskerWhoHasMost(t *testing.T) {
	t.Parallel()
	s := store(t.TempDir())
	var dirs []*thread
	for age, asker := range []byte{1, 1, 1, 2} {
		dir := openThread(t, s, strconv.Itoa(age))
		dir.Asker = nostr.PubKey{asker}
		dir.Bytes = 10
		require.NoError(t, dir.saveState())
		require.NoError(t, os.Chtimes(dir.path+"/"+stateFile, time.Time{}, time.Now().AddDate(0, 0, -age)))
		dir.close()
		dirs = append(dirs, dir)
	}
	require.NoError(t, s.sweep(time.Time{}, 30))
	require.NoDirExists(t, dirs[2].path)
	require.DirExists(t, dirs[3].path)
}
