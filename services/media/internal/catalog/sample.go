package catalog

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

const (
	// sampleSize is the number of files, and of Git packs, that one check opens. If a tenth of them are lost,
	// the check finds one 96% of the time.
	sampleSize = 32
	// sampleWorkers keeps a check of a distant bucket within the time of a probe.
	sampleWorkers = 16
)

type storedObject struct {
	ObjectKey string
	Size      int64
}

// sqlSampleFiles returns up to $2 files of up to $2 communities. Hashes are uniform, so the files that follow
// the random hash $1 are a random sample.
var sqlSampleFiles = stmt.Query2[[]byte, int, storedObject](`
SELECT b.object_key, b.size FROM (SELECT id FROM media.communities WHERE blobs > 0 ORDER BY random() LIMIT $2) AS c
CROSS JOIN LATERAL (
    (SELECT object_key, size FROM media.blobs WHERE community_id = c.id AND sha256 >= $1 ORDER BY sha256 LIMIT $2)
    UNION ALL
    (SELECT object_key, size FROM media.blobs WHERE community_id = c.id AND sha256 < $1 ORDER BY sha256 LIMIT $2)
    LIMIT $2
) AS b
ORDER BY random() LIMIT $2`, stmt.Scans("communities"), stmt.Uses("blobs_pkey"))

// Repacking keeps the number of packs near that of the repositories.
var sqlSamplePacks = stmt.Query1[int, storedObject](`
SELECT object_key, size FROM media.packs ORDER BY random() LIMIT $1`, stmt.Scans("packs"))

// HasDamagedFiles reports whether a random sample of the files has one whose object is missing or has the
// wrong size.
func (c *Catalog) HasDamagedFiles(ctx context.Context) (bool, error) {
	var start blossom.Hash
	_, _ = rand.Read(start[:]) // never fails
	return c.hasDamaged(ctx, sqlSampleFiles(start[:], sampleSize))
}

// HasDamagedPacks is like HasDamagedFiles for the packs of Git repositories.
func (c *Catalog) HasDamagedPacks(ctx context.Context) (bool, error) {
	return c.hasDamaged(ctx, sqlSamplePacks(sampleSize))
}

// An object outlasts its row by at least a minute, so a concurrent deletion does not look like damage.
func (c *Catalog) hasDamaged(ctx context.Context, sample *stmt.Rows[storedObject]) (bool, error) {
	objects, err := sample.All(ctx, c.DB)
	if err != nil {
		return false, fmt.Errorf("sample stored objects: %w", err)
	}
	damaged := make([]bool, len(objects))
	var g errgroup.Group
	g.SetLimit(sampleWorkers)
	for i, o := range objects {
		g.Go(func() (err error) {
			damaged[i], err = c.isDamaged(ctx, o)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return slices.Contains(damaged, true), RedactHashes(err)
	}
	return slices.Contains(damaged, true), nil
}

func (c *Catalog) isDamaged(ctx context.Context, o storedObject) (bool, error) {
	object, err := c.Objects.Open(ctx, o.ObjectKey)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	defer object.Close()
	size, err := object.Seek(0, io.SeekEnd)
	return err == nil && size != o.Size, err
}
