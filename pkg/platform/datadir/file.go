package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// maxPrivateFile is the maximum file size for LoadOrCreate, in bytes.
const maxPrivateFile = 64 << 10

// LoadOrCreate returns the content of the file at path with surrounding whitespace removed. If the
// file does not exist, it is written with the result of create, with mode 0600 and parent
// directories of mode 0700. Concurrent callers all get the same content. It is an error if the file
// is accessible to other users.
func LoadOrCreate(path string, create func() ([]byte, error)) (content []byte, created bool, err error) {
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
	content, err := os.ReadFile(path) //nolint:gosec // the path is trusted
	if err != nil {
		return nil, fmt.Errorf("read private file: %w", err)
	}
	return bytes.TrimSpace(content), nil
}

// WriteNew atomically creates a file with mode 0600. It returns fs.ErrExist if the file exists.
func WriteNew(path string, content []byte) error {
	return writeAtomic(path, content, os.Link)
}

// Replace atomically creates or replaces a file with mode 0600.
func Replace(path string, content []byte) error {
	return writeAtomic(path, content, os.Rename)
}

// writeAtomic writes a temporary file next to path and calls commit to link or rename it.
func writeAtomic(path string, content []byte, commit func(from, to string) error) error {
	temp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	// Needed after a link or a failure; harmless after a rename.
	defer func() { _ = os.Remove(temp.Name()) }()
	_, err = temp.Write(content)
	if err == nil {
		err = temp.Sync()
	}
	if err = errors.Join(err, temp.Close()); err == nil {
		err = commit(temp.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
