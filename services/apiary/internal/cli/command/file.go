package command

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// PartialSuffix and a random number end the name of a file that WriteFile has not finished.
const PartialSuffix = ".partial-"

// WriteFile atomically and durably replaces path with a file that only the current user can read.
func WriteFile(path string, write func(io.Writer) error) error {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return Usagef("%s is not a regular file; use - and redirect the output", path)
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+PartialSuffix)
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }()
	if err := errors.Join(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
