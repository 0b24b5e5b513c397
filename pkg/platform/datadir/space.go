package datadir

import (
	"fmt"
	"syscall"
)

// lowSpace is the most free space, in bytes, that can count as low. A tenth of a large disk is plenty.
const lowSpace = 2 << 30

// Space describes a file system, in bytes.
type Space struct {
	// Free is the number of bytes that an unprivileged user can still write.
	Free  int64
	Total int64
}

// ReadSpace returns the space of the file system that holds path.
func ReadSpace(path string) (Space, error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(path, &fs); err != nil {
		return Space{}, fmt.Errorf("read free space of %s: %w", path, err)
	}
	block := int64(fs.Bsize) //nolint:unconvert // the type depends on the system
	return Space{Free: int64(fs.Bavail) * block, Total: int64(fs.Blocks) * block}, nil
}

// Low reports whether less than a tenth, and less than 2 GiB, is free.
func (s Space) Low() bool { return s.Free < min(s.Total/10, lowSpace) }
