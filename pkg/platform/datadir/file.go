package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/apiary-relay/apiary/pkg/text/charset"
)

// The maximum file sizes for ReadFile and LoadOrCreate, in bytes.
const (
	maxFile        = 1 << 20
	maxPrivateFile = 64 << 10
)

// PartialSuffix and a random number end the name of a file that is still being written.
const PartialSuffix = ".partial-"

// LoadOrCreate returns the content of the file at path with surrounding whitespace removed. If the
// file does not exist, it is written with the result of create, with mode 0600 and parent
// directories of mode 0700. Concurrent callers all get the same content. It is an error if the file
// is accessible to other users. The content is on disk when LoadOrCreate returns.
func LoadOrCreate(path string, create func() ([]byte, error)) (content []byte, created bool, err error) {
	content, created, err = loadOrCreate(path, create)
	return bytes.TrimSpace(content), created, err
}

// LoadOrCreateText is like LoadOrCreate for a file that a person may have saved in an editor.
func LoadOrCreateText(path string, create func() ([]byte, error)) (text string, created bool, err error) {
	content, created, err := loadOrCreate(path, create)
	if err != nil {
		return "", false, err
	}
	if text, err = charset.Decode(content, ""); err != nil {
		return "", false, fmt.Errorf("read %s: %w", path, err)
	}
	return strings.TrimSpace(text), created, nil
}

func loadOrCreate(path string, create func() ([]byte, error)) (content []byte, created bool, err error) {
	content, err = loadPrivate(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return content, false, err
	}
	content, err = create()
	if err != nil {
		return nil, false, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, false, fmt.Errorf("create directory for %s: %w", path, err)
	}
	err = WriteNew(path, append(bytes.TrimSpace(content), '\n'))
	if errors.Is(err, fs.ErrExist) {
		content, err = loadPrivate(path)
		return content, false, err
	}
	return bytes.TrimSpace(content), err == nil, err
}

func loadPrivate(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("read private file: %w", err)
	}
	if info.Mode().Perm()&0o077 != 0 {
		return nil, fmt.Errorf("read private file: %s is accessible to other users (mode %04o); run chmod 600 on it", path,
			info.Mode().Perm())
	}
	if info.Size() > maxPrivateFile {
		return nil, fmt.Errorf("read private file: %s is larger than %d bytes", path, maxPrivateFile)
	}
	content, err := ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read private file: %w", err)
	}
	return content, nil
}

// ReadFile reads a file of up to 1 MiB, and also flushes the file and its name to disk. Tools such as sed do
// not, so a power failure could otherwise lose a key that the database already depends on.
func ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // the path is trusted
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if err != nil {
		return nil, err
	}
	if len(content) > maxFile {
		return nil, fmt.Errorf("read %s: larger than %d bytes", path, maxFile)
	}
	target, _ := filepath.EvalSymlinks(path) // the target of /dev/stdin may have no name
	// Opening a named pipe again would block.
	if info, err := os.Stat(target); err == nil && info.Mode().IsRegular() {
		return content, errors.Join(flush(target), flush(filepath.Dir(target)))
	}
	return content, nil
}

// WriteNew is like Replace, but returns fs.ErrExist if the file exists.
func WriteNew(path string, content []byte) error {
	return writeAtomic(path, fillWith(content), os.Link)
}

// Replace atomically and durably creates or replaces a file with mode 0600.
func Replace(path string, content []byte) error {
	return Stream(path, fillWith(content))
}

// Stream is like Replace for the content that fill writes. It changes nothing if fill fails.
func Stream(path string, fill func(io.Writer) error) error {
	return writeAtomic(path, fill, os.Rename)
}

func fillWith(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}

// writeAtomic writes a temporary file next to path and calls commit to link or rename it.
func writeAtomic(path string, fill func(io.Writer) error, commit func(from, to string) error) error {
	temp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+PartialSuffix) // mode 0600
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	err = errors.Join(fill(temp), temp.Sync(), temp.Close())
	if err == nil {
		err = commit(temp.Name(), path)
	}
	// Needed after a link or a failure. It precedes the flush, so that no copy of a key comes back.
	_ = os.Remove(temp.Name())
	if err != nil {
		return err
	}
	return SyncParents(path)
}

// SyncParents flushes the name of a new file or directory to disk. It flushes every directory above
// path, because any of them may be new too.
func SyncParents(path string) error {
	dir, err := filepath.Abs(path)
	for err == nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = flush(dir)
	}
	return err
}

// flush syncs a file or directory. It skips a directory that this user may not list, and a file
// system that cannot sync, such as a read-only one.
func flush(path string) error {
	f, err := os.Open(path) //nolint:gosec // the path is trusted
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	for _, skipped := range []error{fs.ErrPermission, errors.ErrUnsupported, syscall.EINVAL, syscall.EROFS} {
		if errors.Is(err, skipped) {
			return nil
		}
	}
	return err
}
