package gitdir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

const (
	// parallelDownloads is the number of packs that one Dir downloads concurrently.
	parallelDownloads = 8
	// cachedPrefix distinguishes linked packs from those that git creates, which start with "pack-".
	cachedPrefix = "cached-"
)

// config is the only configuration that git reads.
const config = `
[core]
	bare = true
	hooksPath = /dev/null
	bigFileThreshold = 32m # delta compression of larger files takes too much memory
	fsync = none           # only the object store is durable
	useReplaceRefs = false # they could disguise a force push
[commitGraph]
	generationVersion = 1 # version 2 is derived from the commits' dates, which can overflow it
[pack]
	threads = 1 # the stack of each further thread counts toward the memory limit
	writeReverseIndex = false
[uploadpack]
	allowAnySHA1InWant = true # package git checks every object that a request names
	allowFilter = true # package git lists the filters that a request may use
[receive]
	unpackLimit = 1 # always keep the pack
	fsckObjects = true
	autoGC = false
	denyDeleteCurrent = ignore
[receive "fsck"] # defects of old histories that cannot affect a checkout
	# Every defect of an author, committer or tagger line.
	badDate = ignore
	badDateOverflow = ignore
	badEmail = ignore
	badName = ignore
	badTimezone = ignore
	missingEmail = ignore
	missingNameBeforeEmail = ignore
	missingSpaceBeforeDate = ignore
	missingSpaceBeforeEmail = ignore
	missingTaggerEntry = ignore
	multipleAuthors = ignore
	zeroPaddedDate = ignore
	# File modes that git normalizes when it reads them.
	badFilemode = ignore
	zeroPaddedFilemode = ignore
`

// Dir is a temporary bare repository. It is not safe for concurrent use.
type Dir struct {
	cache     *Cache
	community tenant.ID
	path      string
	size      int64    // of the snapshot's packs, in bytes
	pinned    []*entry // may hold nils after a failure
	reserved  int64
	// wantsIndexes is true from UseIndexes until the indexes are linked.
	wantsIndexes bool
}

// Open creates a repository with the contents of s. The caller must close it. Open returns
// fault.Overloaded if the cache is full or a pack cannot be downloaded.
func (c *Cache) Open(ctx context.Context, s catalog.Snapshot) (*Dir, error) {
	path, err := os.MkdirTemp(c.path, "repo-")
	if err != nil {
		return nil, err
	}
	d := &Dir{cache: c, community: s.Community, path: path, size: s.Size(), pinned: make([]*entry, len(s.Packs))}
	if err := d.populate(ctx, s); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

func (d *Dir) populate(ctx context.Context, s catalog.Snapshot) error {
	var refs []byte
	for name, id := range s.Refs {
		refs = fmt.Appendf(refs, "%s %s\n", id, name)
	}
	if err := errors.Join(
		os.MkdirAll(d.packPath(""), 0o700),
		os.Mkdir(filepath.Join(d.path, "objects", "info"), 0o700),
		os.Mkdir(filepath.Join(d.path, "refs"), 0o700),
		os.WriteFile(filepath.Join(d.path, "config"), []byte(config), 0o600),
		os.WriteFile(filepath.Join(d.path, "HEAD"), []byte("ref: "+s.Head+"\n"), 0o600),
		os.WriteFile(filepath.Join(d.path, "packed-refs"), refs, 0o600),
	); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelDownloads)
	for i, p := range s.Packs {
		group.Go(func() error {
			return lifecycle.CatchPanic(ctx, d.cache.log, func() error { return d.addPack(ctx, i, p) })
		})
	}
	return group.Wait()
}

func (d *Dir) addPack(ctx context.Context, i int, p catalog.Pack) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	e, err := d.cache.pin(d.community, p, d.cache.download)
	if err != nil {
		return err
	}
	d.pinned[i] = e
	select {
	case <-ctx.Done():
		return ctx.Err() // the download continues, so that a retry can succeed
	case <-e.loaded:
	}
	if e.err != nil {
		return e.err
	}
	return link(e.path, d.packPath(e.linkName()))
}

func (d *Dir) packPath(name string) string { return filepath.Join(d.path, "objects", "pack", name) }

// Close deletes the repository.
func (d *Dir) Close() {
	_ = os.RemoveAll(d.path) // a restart removes any remains
	d.cache.release(d.community, d.reserved)
	for _, e := range d.pinned {
		if e != nil {
			d.cache.unpin(e)
		}
	}
}

// StorePacks writes the packs that git has created since the last call to the object store and the
// cache.
func (d *Dir) StorePacks(ctx context.Context) (packs []catalog.Pack, err error) {
	files, err := os.ReadDir(d.packPath(""))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		name, isIndex := strings.CutSuffix(file.Name(), ".idx")
		if !isIndex || strings.HasPrefix(name, cachedPrefix) {
			continue
		}
		path := d.packPath(cachedPrefix + name)
		for _, ext := range extensions {
			if err := os.Rename(d.packPath(name)+ext, path+ext); err != nil {
				return nil, err
			}
		}
		p, err := d.storePack(ctx, path)
		if err != nil {
			return nil, err
		}
		packs = append(packs, p)
		// If the pack cannot be cached, the next operation downloads it.
		if e, err := d.cache.pin(d.community, p, func(e *entry) error { return link(path, e.path) }); err == nil {
			<-e.loaded
			d.cache.unpin(e)
		}
	}
	return packs, nil
}

func (d *Dir) storePack(ctx context.Context, path string) (catalog.Pack, error) {
	var parts concatenation
	for i, ext := range extensions {
		file, err := os.Open(path + ext) //nolint:gosec // git chose the name
		if err != nil {
			return catalog.Pack{}, err
		}
		defer file.Close()
		info, err := file.Stat()
		if err != nil {
			return catalog.Pack{}, err
		}
		parts[i] = io.NewSectionReader(file, 0, info.Size())
	}
	data := io.NewSectionReader(parts, 0, parts[0].Size()+parts[1].Size())
	return d.cache.catalog.WritePack(ctx, d.community, data, parts[0].Size())
}

// concatenation is like io.MultiReader, but can be read again when an upload is retried.
type concatenation [2]*io.SectionReader

func (c concatenation) ReadAt(p []byte, offset int64) (int, error) {
	n, err := c[0].ReadAt(p, offset)
	if !errors.Is(err, io.EOF) {
		return n, err
	}
	m, err := c[1].ReadAt(p[n:], offset+int64(n)-c[0].Size())
	return n + m, err
}

// TempFile is an unnamed file that counts against the cache's size.
type TempFile struct {
	cache     *Cache
	community tenant.ID
	file      *os.File
	size      int64
}

// NewTempFile creates an empty file. The caller must close it.
func (c *Cache) NewTempFile(community tenant.ID) (*TempFile, error) {
	file, err := os.CreateTemp(c.path, "temp-")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(file.Name()) // a restart removes any remains
	return &TempFile{cache: c, community: community, file: file}, nil
}

// Write appends p. It returns fault.Overloaded if the cache is full.
func (f *TempFile) Write(p []byte) (int, error) {
	if err := f.cache.reserve(f.community, int64(len(p))); err != nil {
		return 0, err
	}
	f.size += int64(len(p))
	return f.file.Write(p)
}

// Size returns the number of bytes written.
func (f *TempFile) Size() int64 { return f.size }

// Reset empties the file.
func (f *TempFile) Reset() error {
	f.cache.release(f.community, f.size)
	f.size = 0
	_, err := f.file.Seek(0, io.SeekStart)
	return errors.Join(err, f.file.Truncate(0))
}

// Reader returns a new reader for the file's contents.
func (f *TempFile) Reader() *io.SectionReader { return io.NewSectionReader(f.file, 0, f.size) }

// Close deletes the file.
func (f *TempFile) Close() {
	f.file.Close()
	f.cache.release(f.community, f.size)
}
