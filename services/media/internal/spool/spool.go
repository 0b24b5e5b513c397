// Package spool receives uploads into temporary files and hashes them on the way.
package spool

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// A sender must deliver each chunk within chunkTimeout, which is about 4 KiB per second.
const (
	chunkSize    = 128 << 10
	chunkTimeout = 30 * time.Second
)

const filePattern = "upload-*"

// Errors that are the sender's fault.
var (
	ErrTooSlow = errors.New("the upload is too slow")
	ErrRead    = errors.New("read upload")
)

// Spool is a directory of temporary files with a size limit. It is safe for concurrent use, and
// processes may share the directory.
type Spool struct {
	dir   string
	size  int64
	space *semaphore.Weighted
}

// New returns a Spool that uses up to maxBytes in dir. It creates dir if necessary.
func New(dir string, maxBytes int64) (*Spool, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	// A crash between creating and unlinking a file leaves it behind, empty.
	stale, _ := filepath.Glob(filepath.Join(dir, filePattern))
	for _, name := range stale {
		os.RemoveAll(name)
	}
	return &Spool{dir: dir, size: maxBytes, space: semaphore.NewWeighted(maxBytes)}, nil
}

// Size returns the spool's capacity in bytes.
func (s *Spool) Size() int64 { return s.size }

// File is a completely received upload. It has no name, so a crash frees its disk space.
type File struct {
	Hash blossom.Hash
	Size int64

	file  *os.File
	space *semaphore.Weighted
}

// Reader returns a new reader for the file's contents.
func (f *File) Reader() *io.SectionReader { return io.NewSectionReader(f.file, 0, f.Size) }

// Close deletes the file. It must be called exactly once.
func (f *File) Close() {
	f.file.Close()
	f.space.Release(f.Size)
}

// Receive copies r to a new file. If r is too slow, Receive calls interrupt, which must make the
// pending read fail. It returns fault.Overloaded if the spool is full. Space is charged as bytes
// arrive, so announcing a large upload reserves nothing.
func (s *Spool) Receive(r io.Reader, interrupt func()) (*File, error) {
	file, err := os.CreateTemp(s.dir, filePattern)
	if err != nil {
		return nil, fault.Wrap(fault.Overloaded, "", err)
	}
	os.RemoveAll(file.Name())
	f := &File{file: file, space: s.space}
	if err := f.fill(r, interrupt); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (f *File) fill(r io.Reader, interrupt func()) error {
	hash := sha256.New()
	chunk := make([]byte, chunkSize)
	for {
		n, err := readChunk(r, chunk, interrupt)
		if err != nil {
			return err
		}
		if !f.space.TryAcquire(int64(n)) {
			return fault.Wrap(fault.Overloaded, "", errors.New("spool is full; consider raising --media.spool-size"))
		}
		f.Size += int64(n)
		if _, err := f.file.Write(chunk[:n]); err != nil {
			return fault.Wrap(fault.Overloaded, "", err)
		}
		hash.Write(chunk[:n])
		if n < len(chunk) {
			hash.Sum(f.Hash[:0])
			return nil
		}
	}
}

// readChunk fills chunk unless r ends first. Unlike io.ReadFull, it distinguishes the end of a body
// from a truncated one.
func readChunk(r io.Reader, chunk []byte, interrupt func()) (n int, err error) {
	interrupted := make(chan struct{})
	timer := time.AfterFunc(chunkTimeout, func() {
		interrupt()
		close(interrupted)
	})
	for n < len(chunk) && err == nil {
		var read int
		read, err = r.Read(chunk[n:])
		n += read
	}
	if !timer.Stop() {
		<-interrupted
		return 0, ErrTooSlow
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("%w: %w", ErrRead, err)
	}
	return n, nil
}
