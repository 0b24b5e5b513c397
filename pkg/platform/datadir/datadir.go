package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// lockName is the name of the lock file, which contains the holder's PID.
const lockName = "lock"

// maxOpenAttempts limits how often Open retries after errDiscarded.
const maxOpenAttempts = 10

// errDiscarded means that Open raced with another process's Discard.
var errDiscarded = errors.New("removed concurrently by another process")

// LockedError is returned by Open when another process has locked the directory.
type LockedError struct {
	// Path is the directory.
	Path string
	// PID identifies the process that holds the lock. It is 0 if unknown.
	PID int
}

// Error implements the error interface.
func (e *LockedError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("data directory %s is in use by another process", e.Path)
	}
	return fmt.Sprintf("data directory %s is in use by process %d", e.Path, e.PID)
}

// Default returns app's default data directory without creating it: /var/lib/<app> for root, and
// otherwise <dataHome>/<app> or ~/.local/share/<app>. dataHome is the value of XDG_DATA_HOME.
func Default(app, dataHome string) (string, error) {
	if os.Geteuid() == 0 {
		return filepath.Join("/var/lib", app), nil
	}
	// The XDG specification requires relative paths to be ignored.
	if filepath.IsAbs(dataHome) {
		return filepath.Join(dataHome, app), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("determine default data directory: %w", err)
	}
	return filepath.Join(home, ".local", "share", app), nil
}

// Dir is a data directory locked by this process.
type Dir struct {
	path    string
	lock    *os.File
	created created
}

// created records what Open created, so that it can be removed again.
type created struct {
	// dirs lists the new directories, innermost first.
	dirs []string
	// lock is set if the lock file is new.
	lock bool
}

// Open creates the directory if necessary and locks it. It returns a *LockedError if the directory
// is already locked.
//
// New directories have mode 0700, or 0711 for root, because Postgres then runs inside them as an
// unprivileged user.
func Open(path string) (*Dir, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	for range maxOpenAttempts {
		var d *Dir
		if d, err = tryOpen(path); err == nil || !errors.Is(err, errDiscarded) {
			return d, err
		}
	}
	return nil, err
}

func tryOpen(path string) (d *Dir, err error) {
	d = &Dir{path: path}
	defer func() {
		if err == nil {
			return
		}
		if d.lock != nil {
			err = errors.Join(err, d.lock.Close())
		}
		d.created.removeDirs()
		d = nil
	}()
	mode := os.FileMode(0o700)
	if os.Geteuid() == 0 {
		mode = 0o711
	}
	d.created.dirs = missingDirs(path)
	switch err := os.MkdirAll(path, mode); {
	case errors.Is(err, fs.ErrNotExist):
		return d, fmt.Errorf("create data directory %s: %w", path, errDiscarded)
	case err != nil:
		return d, fmt.Errorf("create data directory: %w", err)
	}
	if err := d.openLock(); err != nil {
		return d, err
	}
	if err := syscall.Flock(int(d.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return d, &LockedError{Path: path, PID: readPID(d.lock)}
		}
		return d, fmt.Errorf("lock data directory %s: %w", path, err)
	}
	// A lock on a deleted file does not exclude other processes.
	if err := d.checkLock(); err != nil {
		return d, err
	}
	if err := writePID(d.lock); err != nil {
		return d, fmt.Errorf("lock data directory %s: %w", path, err)
	}
	return d, nil
}

// missingDirs returns path and its missing ancestors, innermost first.
func missingDirs(path string) (dirs []string) {
	for dir := path; ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(dir); err == nil || dir == filepath.Dir(dir) {
			return dirs
		}
		dirs = append(dirs, dir)
	}
}

// openLock opens or creates the lock file.
func (d *Dir) openLock() error {
	name := filepath.Join(d.path, lockName)
	lock, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // path set by the operator
	d.created.lock = err == nil
	if errors.Is(err, fs.ErrExist) {
		lock, err = os.OpenFile(name, os.O_RDWR, 0) //nolint:gosec // path set by the operator
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("open data directory %s: %w", d.path, errDiscarded)
	}
	if err != nil {
		return fmt.Errorf("open data directory: %w", err)
	}
	d.lock = lock
	return nil
}

// checkLock returns errDiscarded if the locked file has been deleted or replaced.
func (d *Dir) checkLock() error {
	locked, err := d.lock.Stat()
	if err != nil {
		return fmt.Errorf("lock data directory %s: %w", d.path, err)
	}
	current, err := os.Stat(filepath.Join(d.path, lockName))
	if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(locked, current) {
		return fmt.Errorf("lock data directory %s: %w", d.path, errDiscarded)
	}
	return err
}

// removeDirs removes the new directories that are still empty.
func (c *created) removeDirs() {
	for _, dir := range c.dirs {
		_ = os.Remove(dir) // fails harmlessly if the directory is missing or not empty
	}
}

// readPID returns the PID in the lock file, or 0 if the holder has not written it yet.
func readPID(lock io.Reader) int {
	text, err := io.ReadAll(io.LimitReader(lock, 32))
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid < 0 {
		return 0
	}
	return pid
}

func writePID(lock *os.File) error {
	if err := lock.Truncate(0); err != nil {
		return err
	}
	_, err := lock.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	return err
}

// Path joins names to the directory's absolute path.
func (d *Dir) Path(names ...string) string {
	return filepath.Join(append([]string{d.path}, names...)...)
}

// Close releases the lock.
func (d *Dir) Close() error {
	// A child that another goroutine has just forked shares the descriptor, and would keep the lock until its exec.
	_ = syscall.Flock(int(d.lock.Fd()), syscall.LOCK_UN)
	return d.lock.Close()
}

// Discard releases the lock and removes the lock file and any empty directories that Open created.
// Use it instead of Close when startup fails.
func (d *Dir) Discard() error {
	if !d.created.lock {
		return d.Close()
	}
	// Remove the file before unlocking, so that checkLock fails in any process that locks it next.
	err := errors.Join(os.Remove(d.lock.Name()), d.lock.Close())
	d.created.removeDirs()
	return err
}
