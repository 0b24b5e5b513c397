package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

// The layout of a thread's directory, which no container can reach.
const (
	threadPrefix = "thread-"
	stateFile    = "state.json"
	// archiveFile has the files as a container sent them. Only the thread's next container unpacks it.
	archiveFile = "files.tar"
	// cacheFile has the caches, so that they can be deleted by themselves.
	cacheFile = "caches.tar"
	// unpackedDir is where the previous release kept the files.
	unpackedDir = "files"
)

const (
	lockInterval = 100 * time.Millisecond
	// emptyArchiveBytes is the size of the marker that ends a tar file.
	emptyArchiveBytes = 1024
)

var errInUse = errors.New("the thread's directory is in use")

// store is the path of a directory with one subdirectory per thread. Several harnesses can share it.
type store string

// threadState is what the harness remembers between turns.
type threadState struct {
	// Session is empty until the program has been given a prompt. Prompt is the latest one.
	Session acp.SessionId `json:"session,omitempty"`
	Prompt  nostr.ID      `json:"prompt,omitzero"`
	// Channels has the sources from which the files can hold data, as host.sources returns them.
	Channels []string `json:"channels"`
	// Asker prompted the latest turn. The files count toward their share.
	Asker nostr.PubKey `json:"asker,omitzero"`
	// Repository is the URL of the thread's checkout.
	Repository string `json:"repository,omitempty"`
	// Bytes is the size of archiveFile, and CacheBytes is the size that cacheFile had when it was saved.
	Bytes      int64 `json:"bytes"`
	CacheBytes int64 `json:"cache_bytes,omitempty"`
}

// thread is a locked directory. The caller must call close.
type thread struct {
	threadState
	path string
	lock *os.File
	// isNew is true if the files or the session of earlier turns are not there.
	isNew bool
}

// open waits for the directory that key identifies, and creates it if necessary. It starts over if the thread
// has lost a source, because the program could repeat what it has read there to a wider audience.
func (s store) open(ctx context.Context, key string, channels []string) (*thread, error) {
	path := filepath.Join(string(s), fmt.Sprintf("%s%.10x", threadPrefix, sha256.Sum256([]byte(key))))
	t, err := lockThread(path)
	for errors.Is(err, errInUse) && lifecycle.Sleep(ctx, lockInterval) {
		t, err = lockThread(path)
	}
	if err != nil {
		return nil, err
	}
	if err := t.prepare(channels); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func lockThread(path string) (*thread, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.Open(path) //nolint:gosec // the program cannot change this directory
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	locked, _ := lock.Stat()
	current, _ := os.Stat(path) // the previous holder may have removed the directory
	if errors.Is(err, syscall.EWOULDBLOCK) || !os.SameFile(locked, current) {
		err = errInUse
	}
	if err != nil {
		lock.Close()
		return nil, err
	}
	state, used := readState(path)
	return &thread{threadState: state, path: path, lock: lock, isNew: used.IsZero()}, nil
}

// readState also returns the time of the latest turn. Both results are zero if the state is missing or damaged.
func readState(dir string) (state threadState, used time.Time) {
	path := filepath.Join(dir, stateFile)
	data, _ := os.ReadFile(path) //nolint:gosec // the program cannot change this file
	info, err := os.Stat(path)
	if err != nil || json.Unmarshal(data, &state) != nil {
		return threadState{}, time.Time{}
	}
	return state, info.ModTime()
}

func (t *thread) prepare(channels []string) error {
	isLost := func(channel string) bool { return !slices.Contains(channels, channel) }
	if t.isNew || slices.ContainsFunc(t.Channels, isLost) || t.packOldFiles() != nil {
		if err := t.clear(); err != nil {
			return err
		}
	}
	_, err := os.Stat(filepath.Join(t.path, archiveFile))
	t.isNew = err != nil
	t.Channels = channels
	return t.saveState()
}

// packOldFiles turns unpackedDir into an archive, if it exists.
func (t *thread) packOldFiles() error {
	dir := filepath.Join(t.path, unpackedDir)
	root, err := os.OpenRoot(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := t.saveFiles(func(w io.Writer) error { return helper.Pack(root, helper.Files, w) }); err != nil {
		return err
	}
	return helper.RemoveTree(dir)
}

// read passes one of the archives to restore.
func (t *thread) read(name string, restore func(io.Reader) error) error {
	archive, err := os.Open(filepath.Join(t.path, name)) //nolint:gosec // a constant name
	if err != nil {
		return err
	}
	defer archive.Close()
	return restore(archive)
}

// saveFiles replaces the archive and the state. If write fails, both stay as the previous turn left them.
func (t *thread) saveFiles(write func(io.Writer) error) (err error) {
	if t.Bytes, err = t.replace(archiveFile, write); err != nil {
		return err
	}
	return t.saveState()
}

// saveCaches replaces the caches. It deletes them if write fails, or if both archives exceed limit bytes.
func (t *thread) saveCaches(limit int64, write func(io.Writer) error) (err error) {
	t.CacheBytes, err = t.replace(cacheFile, write)
	if t.CacheBytes <= emptyArchiveBytes {
		t.CacheBytes = 0
	} else if t.Bytes+t.CacheBytes > limit {
		t.CacheBytes = 0
		err = helper.ErrTooLarge
	}
	if t.CacheBytes == 0 {
		err = errors.Join(err, t.removeCaches())
	}
	return errors.Join(err, t.saveState())
}

func (t *thread) removeCaches() error { return os.RemoveAll(filepath.Join(t.path, cacheFile)) }

func (t *thread) saveState() error {
	_, err := t.replace(stateFile, func(w io.Writer) error { return json.NewEncoder(w).Encode(t.threadState) })
	return err
}

func (t *thread) replace(name string, write func(io.Writer) error) (size int64, err error) {
	path := filepath.Join(t.path, name)
	draft, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600) //nolint:gosec // a constant name
	if err != nil {
		return 0, err
	}
	err = write(draft)
	size, seekErr := draft.Seek(0, io.SeekCurrent)
	if err := errors.Join(err, seekErr, draft.Close()); err != nil {
		return 0, errors.Join(err, os.Remove(draft.Name()))
	}
	return size, os.Rename(draft.Name(), path)
}

// clear deletes the state first, so that an interrupted deletion is repeated.
func (t *thread) clear() error {
	t.threadState = threadState{}
	for _, name := range []string{stateFile, archiveFile, cacheFile, unpackedDir} {
		if err := helper.RemoveTree(filepath.Join(t.path, name)); err != nil {
			return err
		}
	}
	return nil
}

func (t *thread) remove() error { return errors.Join(t.clear(), os.RemoveAll(t.path)) }

func (t *thread) close() {
	// Closing is not enough while a child that is being started has a copy of the descriptor.
	_ = syscall.Flock(int(t.lock.Fd()), syscall.LOCK_UN)
	t.lock.Close()
}

// diskUsage describes a thread's directory.
type diskUsage struct {
	path              string
	bytes, cacheBytes int64
	used              time.Time
	asker             nostr.PubKey
}

// sortByShare puts the threads in the order in which they get room. Each asker's are in order of recent use, and the
// asker who has had the least room goes next (P13).
func sortByShare(threads []diskUsage, size func(diskUsage) int64) {
	slices.SortFunc(threads, func(a, b diskUsage) int { return b.used.Compare(a.used) })
	totals := map[nostr.PubKey]int64{}
	totalWith := map[string]int64{}
	for _, u := range threads {
		totals[u.asker] += size(u)
		totalWith[u.path] = totals[u.asker]
	}
	slices.SortStableFunc(threads, func(a, b diskUsage) int { return cmp.Compare(totalWith[a.path], totalWith[b.path]) })
}

// sweep removes the directories that were last used before cutoff, and those that do not fit in maxBytes.
// Caches get only the room that the other files of all threads leave. It skips running turns.
func (s store) sweep(cutoff time.Time, maxBytes int64) error {
	entries, err := os.ReadDir(string(s))
	var threads, kept []diskUsage
	for _, entry := range entries {
		if entry.IsDir() && strings.HasPrefix(entry.Name(), threadPrefix) {
			path := filepath.Join(string(s), entry.Name())
			state, used := readState(path)
			u := diskUsage{path: path, bytes: state.Bytes, used: used, asker: state.Asker}
			if caches, err := os.Stat(filepath.Join(path, cacheFile)); err == nil {
				u.cacheBytes = caches.Size()
			}
			threads = append(threads, u)
		}
	}
	sortByShare(threads, func(u diskUsage) int64 { return u.bytes })
	for _, u := range threads {
		if u.used.After(cutoff) {
			maxBytes -= u.bytes
		}
		if maxBytes >= 0 && u.used.After(cutoff) {
			kept = append(kept, u)
		} else {
			err = errors.Join(err, u.ifIdle((*thread).remove))
		}
	}
	sortByShare(kept, func(u diskUsage) int64 { return u.cacheBytes })
	for _, u := range kept {
		maxBytes -= u.cacheBytes
		if maxBytes < 0 {
			err = errors.Join(err, u.ifIdle((*thread).removeCaches))
		}
	}
	return err
}

// ifIdle calls remove unless a turn has the directory, or has just used it.
func (u diskUsage) ifIdle(remove func(*thread) error) (err error) {
	if t, lockErr := lockThread(u.path); lockErr == nil {
		defer t.close()
		if _, used := readState(u.path); used.Equal(u.used) {
			err = remove(t)
		}
	}
	return err
}
