package agent

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// The layout of a thread's directory. The program can reach only what is in filesDir.
const (
	threadPrefix = "thread-"
	stateFile    = "state.json"
	filesDir     = "files"

	homeDir = "home"
	tempDir = "tmp"
	workDir = "work"
	// outboxDir has the files that are attached to the reply.
	outboxDir = workDir + "/outbox"
)

const lockInterval = 100 * time.Millisecond

var errInUse = errors.New("the thread's directory is in use")

// store is the path of a directory with one subdirectory per thread. Several harnesses can share it.
type store string

// threadState is what the harness remembers between turns.
type threadState struct {
	// Session is empty until the program has been given a prompt. Prompt is the latest one.
	Session acp.SessionId `json:"session,omitempty"`
	Prompt  nostr.ID      `json:"prompt,omitzero"`
	// Channels are those from which the directory can hold data.
	Channels []string `json:"channels"`
	// Bytes is the disk space in use after the latest turn.
	Bytes int64 `json:"bytes"`
}

// thread is a locked directory. The caller must call close.
type thread struct {
	threadState
	path string
	lock *os.File
	// files has hostile contents, such as links to the owner's files. All access must go through this root.
	files *os.Root
	// isNew is true if the files or the session of earlier turns are not there.
	isNew bool
}

// open waits for the directory that key identifies, and creates it if necessary. It starts over if the thread
// has lost a channel, because the program could repeat what it has read there to a wider audience.
func (s store) open(ctx context.Context, key string, channels []string) (*thread, error) {
	// The name is short, because the path of a Unix socket in the directory is limited to 108 bytes.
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

func (t *thread) prepare(channels []string) (err error) {
	isLost := func(channel string) bool { return !slices.Contains(channels, channel) }
	t.Bytes = t.measure() // after a crash, the size is out of date and directories can be locked
	if t.isNew || t.Bytes >= unlimited || slices.ContainsFunc(t.Channels, isLost) {
		if err := t.clear(); err != nil {
			return err
		}
	}
	t.Channels = channels
	if err := errors.Join(t.save(), os.MkdirAll(t.dir(), 0o700)); err != nil {
		return err
	}
	if t.files, err = os.OpenRoot(t.dir()); err != nil {
		return err
	}
	for _, name := range []string{homeDir, workDir, tempDir, outboxDir} {
		if err := t.ensureDir(name); err != nil {
			return err
		}
	}
	return errors.Join(t.files.RemoveAll(outboxDir), t.files.Mkdir(outboxDir, 0o700))
}

// measure applies diskUsage to the sandbox's directory, which need not exist.
func (t *thread) measure() int64 {
	root, err := os.OpenRoot(t.dir())
	if err != nil {
		return 0
	}
	defer func() { _ = root.Close() }()
	return diskUsage(root, 0)
}

// ensureDir replaces anything but a directory, such as a link that the program has put in its place.
func (t *thread) ensureDir(name string) error {
	if info, err := t.files.Lstat(name); err == nil && info.IsDir() || name == "." {
		return nil
	}
	return errors.Join(t.ensureDir(filepath.Dir(name)), t.files.RemoveAll(name), t.files.Mkdir(name, 0o700))
}

// write replaces a file. It never opens an existing one, which could be a pipe that blocks forever.
func (t *thread) write(name string, data []byte) error {
	if err := errors.Join(t.ensureDir(filepath.Dir(name)), t.files.RemoveAll(name)); err != nil {
		return err
	}
	file, err := t.files.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}

// dir returns the absolute path of the sandbox's directory, or of an entry in it.
func (t *thread) dir(name ...string) string {
	return filepath.Join(t.path, filesDir, filepath.Join(name...))
}

func (t *thread) save() error {
	data, err := json.Marshal(t.threadState)
	if err != nil {
		return err
	}
	path := filepath.Join(t.path, stateFile)
	if err := os.WriteFile(path+".new", data, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// clear deletes the state first, so that an interrupted deletion is repeated.
func (t *thread) clear() error {
	t.threadState = threadState{}
	t.isNew = true
	if err := os.RemoveAll(filepath.Join(t.path, stateFile)); err != nil {
		return err
	}
	if root, err := os.OpenRoot(t.dir()); err == nil {
		if diskUsage(root, 0) >= unlimited { // measuring makes the directories writable, down to maxDepth
			flatten(root)
		}
		_ = root.Close()
	}
	return os.RemoveAll(t.dir())
}

// flatten makes every directory writable and moves it to the top, so that a tree of any depth can be removed.
// It ignores errors, because the removal reports what is left.
func flatten(root *os.Root) {
	for queue := []string{"."}; len(queue) > 0; queue = queue[1:] {
		entries, _ := fs.ReadDir(root.FS(), queue[0])
		for _, entry := range entries {
			name := filepath.Join(queue[0], entry.Name())
			moved := rand.Text()
			if entry.IsDir() && root.Chmod(name, 0o700) == nil && root.Rename(name, moved) == nil {
				queue = append(queue, moved)
			}
		}
	}
}

func (t *thread) remove() error { return errors.Join(t.clear(), os.RemoveAll(t.path)) }

func (t *thread) close() {
	if t.files != nil {
		_ = t.files.Close()
	}
	// Closing is not enough while a child that is being started has a copy of the descriptor.
	_ = syscall.Flock(int(t.lock.Fd()), syscall.LOCK_UN)
	t.lock.Close()
}

// sweep removes the directories that were last used before cutoff, and the least recently used ones that do
// not fit in maxBytes. It skips those of running turns.
func (s store) sweep(cutoff time.Time, maxBytes int64) error {
	type usage struct {
		path  string
		bytes int64
		used  time.Time
	}
	entries, err := os.ReadDir(string(s))
	var threads []usage
	for _, entry := range entries {
		if entry.IsDir() && strings.HasPrefix(entry.Name(), threadPrefix) {
			path := filepath.Join(string(s), entry.Name())
			state, used := readState(path)
			threads = append(threads, usage{path, state.Bytes, used})
		}
	}
	slices.SortFunc(threads, func(a, b usage) int { return b.used.Compare(a.used) })
	for _, u := range threads {
		maxBytes -= u.bytes
		if maxBytes >= 0 && u.used.After(cutoff) {
			continue
		}
		if t, lockErr := lockThread(u.path); lockErr == nil {
			if _, used := readState(u.path); used.Equal(u.used) { // otherwise a turn has just used it
				err = errors.Join(err, t.remove())
			}
			t.close()
		}
	}
	return err
}

const (
	// A tree that is deeper than maxDepth counts as unlimited, because measuring it needs a descriptor per level.
	maxDepth  = 256
	unlimited = 1 << 60
	// minEntryBytes makes empty files count.
	minEntryBytes = 4096
	blockBytes    = 512
)

// diskUsage returns the bytes that a tree occupies. It gives the owner access to every directory, so that none
// can hide its size or resist removal. It ignores errors, because the program may be changing the tree.
func diskUsage(root *os.Root, depth int) (total int64) {
	if depth > maxDepth {
		return unlimited
	}
	entries, _ := fs.ReadDir(root.FS(), ".")
	for _, entry := range entries {
		info, err := root.Lstat(entry.Name())
		if err != nil {
			continue
		}
		total += max(info.Sys().(*syscall.Stat_t).Blocks*blockBytes, minEntryBytes)
		if !info.IsDir() {
			continue
		}
		if info.Mode()&0o700 != 0o700 {
			_ = root.Chmod(entry.Name(), 0o700)
		}
		if child, err := root.OpenRoot(entry.Name() + "/."); err == nil { // the suffix rules out a pipe
			total = min(total+diskUsage(child, depth+1), unlimited)
			_ = child.Close()
		}
	}
	return total
}
