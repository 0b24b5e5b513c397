package objstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
)

// tempDir is the subdirectory for objects that are being written.
const tempDir = ".tmp"

// Dir is a Store that keeps each object in a file under the named directory.
type Dir string

func (d Dir) path(key string) string { return filepath.Join(string(d), filepath.FromSlash(key)) }

// tempPattern derives the names of temporary files from the key, so that Delete can find them.
func tempPattern(key string) string { return fmt.Sprintf("%x-*", sha256.Sum256([]byte(key))) }

// Put implements Store.
func (d Dir) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	if err := checkKey(key); err != nil {
		return err
	}
	for _, dir := range []string{tempDir, path.Dir(key)} {
		if err := makeDir(d.path(dir)); err != nil {
			return err
		}
	}
	f, err := os.CreateTemp(d.path(tempDir), tempPattern(key))
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }()
	if _, err = io.CopyN(f, r, size); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close(), ctx.Err()); err != nil {
		return fmt.Errorf("write object %s: %w", key, err)
	}
	if err := os.Rename(f.Name(), d.path(key)); err != nil {
		return err
	}
	return syncParent(d.path(key))
}

// Open implements Store. It returns an [*os.File], which net/http can serve with sendfile.
func (d Dir) Open(_ context.Context, key string) (Object, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	f, err := os.Open(d.path(key))
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Delete implements Store.
func (d Dir) Delete(_ context.Context, key string) error {
	if err := checkKey(key); err != nil {
		return err
	}
	temps, _ := fs.Glob(os.DirFS(string(d)), path.Join(tempDir, tempPattern(key))) // the pattern is valid
	for _, name := range append(temps, key) {
		err := os.Remove(d.path(name))
		if err == nil {
			err = syncParent(d.path(name))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// List implements Store.
func (d Dir) List(_ context.Context, dir string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		err := fs.WalkDir(os.DirFS(string(d)), dir, func(key string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() && !yield(key, nil) {
				return fs.SkipAll
			}
			return err
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			yield("", err)
		}
	}
}

// makeDir is like os.MkdirAll, but the new directories survive a power failure.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return syncParent(dir)
}

func syncParent(name string) error {
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
