package datadir_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
)

func TestOpen_LocksDirectory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a", "b")
	dir, err := datadir.Open(path)
	require.NoError(t, err)
	require.Equal(t, filepath.Join(path, "x", "y"), dir.Path("x", "y"))

	_, err = datadir.Open(path)
	var locked *datadir.LockedError
	require.ErrorAs(t, err, &locked)
	require.Equal(t, os.Getpid(), locked.PID)
	require.ErrorContains(t, err, path)

	require.NoError(t, dir.Close())
	reopened, err := datadir.Open(path)
	require.NoError(t, err)
	require.NoError(t, reopened.Close())
}

func TestDiscard_RemovesOnlyWhatOpenCreated(t *testing.T) {
	root := t.TempDir()
	path := filepath.Join(root, "a", "b")
	dir, err := datadir.Open(path)
	require.NoError(t, err)
	require.NoError(t, dir.Discard())
	require.NoDirExists(t, filepath.Join(root, "a"))
	require.DirExists(t, root)

	dir, err = datadir.Open(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(root, "a", "notes"), nil, 0o600))
	require.NoError(t, dir.Discard())
	require.NoDirExists(t, path)
	require.FileExists(t, filepath.Join(root, "a", "notes"), "unrelated files must be preserved")

	dir, err = datadir.Open(path)
	require.NoError(t, err)
	require.NoError(t, dir.Close())
	dir, err = datadir.Open(path)
	require.NoError(t, err)
	require.NoError(t, dir.Discard())
	require.FileExists(t, filepath.Join(path, "lock"), "an existing lock file must be preserved")
}

func TestOpen_CleansUpOnFailure(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(root, "file"), nil, 0o600))
	_, err := datadir.Open(filepath.Join(root, "file", "data"))
	require.Error(t, err)

	long := filepath.Join(root, "made", strings.Repeat("x", 300))
	_, err = datadir.Open(long)
	require.Error(t, err)
	require.NoDirExists(t, filepath.Join(root, "made"))
}

// Open must not succeed by locking a file that a concurrent Discard has deleted.
func TestOpen_ExclusiveDuringConcurrentDiscard(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	var holders, opens atomic.Int32
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 200 {
				dir, err := datadir.Open(path)
				if err != nil {
					continue // locked, or discarded on every attempt
				}
				if holders.Add(1) > 1 {
					t.Error("directory locked twice")
				}
				opens.Add(1)
				holders.Add(-1)
				if err := dir.Discard(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	require.Positive(t, opens.Load())
}

func TestDefault(t *testing.T) {
	path, err := datadir.Default("apiary", "/data")
	require.NoError(t, err)
	if os.Geteuid() == 0 {
		require.Equal(t, "/var/lib/apiary", path)
	} else {
		require.Equal(t, "/data/apiary", path)
	}
}

func TestLoadOrCreate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys", "one.key")
	create := func() ([]byte, error) { return []byte("secret"), nil }

	content, created, err := datadir.LoadOrCreate(path, create)
	require.NoError(t, err)
	require.True(t, created)
	require.Equal(t, "secret", string(content))
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o600), info.Mode().Perm())

	content, created, err = datadir.LoadOrCreate(path, func() ([]byte, error) { return nil, errors.New("not called") })
	require.NoError(t, err)
	require.False(t, created)
	require.Equal(t, "secret", string(content))

	require.NoError(t, os.Chmod(path, 0o644))
	_, _, err = datadir.LoadOrCreate(path, create)
	require.ErrorContains(t, err, "chmod 600")
}

func TestLoadOrCreate_ConcurrentCallersAgree(t *testing.T) {
	path := filepath.Join(t.TempDir(), "one.key")
	var wg sync.WaitGroup
	contents := make([]string, 8)
	for i := range contents {
		wg.Go(func() {
			content, _, err := datadir.LoadOrCreate(path, func() ([]byte, error) { return []byte{'a' + byte(i)}, nil })
			if err == nil {
				contents[i] = string(content)
			}
		})
	}
	wg.Wait()
	for _, content := range contents {
		require.Equal(t, contents[0], content)
		require.NotEmpty(t, content)
	}
	tempFiles, err := filepath.Glob(filepath.Join(filepath.Dir(path), ".*"))
	require.NoError(t, err)
	require.Empty(t, tempFiles)
}

func TestReplace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.json")
	require.NoError(t, datadir.Replace(path, []byte("1")))
	require.NoError(t, datadir.Replace(path, []byte("2")))
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "2", string(content))
	require.ErrorIs(t, datadir.WriteNew(path, []byte("3")), fs.ErrExist)
}

func TestReadFile_ReadsANamedPipeOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, syscall.Mkfifo(path, 0o600))
	go os.WriteFile(path, []byte("secret"), 0o600)
	content, err := datadir.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "secret", string(content))
}

func TestReadFile_StopsReadingAtItsLimit(t *testing.T) {
	_, err := datadir.ReadFile("/dev/zero")
	require.EqualError(t, err, "read /dev/zero: larger than 1048576 bytes")
}

func TestLoadOrCreate_LimitsSize(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	load := func(size int) error {
		require.NoError(t, os.WriteFile(path, make([]byte, size), 0o600))
		_, _, err := datadir.LoadOrCreate(path, nil)
		return err
	}
	require.NoError(t, load(64<<10))
	require.ErrorContains(t, load(64<<10+1), "is larger than")
}
