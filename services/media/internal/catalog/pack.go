package catalog

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

type addPackArgs struct {
	Community tenant.ID
	Name      string
	Key       string
	Size      int64
	PackSize  int64
	SHA256    string
}

// sqlAddPack moves an object from the garbage to the packs, unless the collector has taken it.
var sqlAddPack = stmt.Exec[addPackArgs](`
WITH reserved AS (DELETE FROM media.garbage WHERE object_key = @key RETURNING 1)
INSERT INTO media.packs (community_id, repository, object_key, size, pack_size, sha256)
SELECT @community, @name, @key, @size, @pack_size, decode(@sha256, 'hex') FROM reserved`)

// sqlLeaseRepack takes the oldest repository of a random community.
var sqlLeaseRepack = stmt.Query1[time.Duration, RepositoryID](`
UPDATE media.repositories
SET repack_at = now() + $1::interval * 2 ^ least(repack_attempts, 5), repack_attempts = repack_attempts + 1
WHERE (community_id, name) = (
    SELECT community_id, name FROM media.repositories WHERE repack_at <= now() AND community_id + 0 = (
        SELECT community_id + 0 FROM media.repositories WHERE repack_at <= now() GROUP BY 1 ORDER BY random() LIMIT 1)
    ORDER BY repack_at LIMIT 1 FOR UPDATE SKIP LOCKED)
RETURNING community_id AS community, name`, stmt.Uses("repositories_repack"),
	stmt.WallClock("a repack loses nothing"), stmt.CrossesCommunities("repositories"))

type finishRepackArgs struct {
	Community tenant.ID
	Name      string
	Whole     bool
	Interval  time.Duration
	Period    time.Duration
}

// A repack that keeps some packs schedules the rewrite that drops their unreachable objects. A rewrite schedules
// the next one for when the oldest dropped commit expires.
var sqlFinishRepack = stmt.Exec[finishRepackArgs](`
UPDATE media.repositories SET repack_attempts = 0, rewritten_at = CASE WHEN @whole THEN now() ELSE rewritten_at END,
    repack_at = CASE WHEN NOT @whole THEN coalesce(rewritten_at + @interval::interval, now())
        ELSE (SELECT min(greatest(dropped_at + @period::interval, now() + @interval::interval))`+whereDropped+`) END`+
	whereRepository, usesDropped)

// Pack describes an immutable object that holds a Git pack followed by its index.
type Pack struct {
	Key      string
	Size     int64
	PackSize int64  // offset of the index
	SHA256   string // of the whole object, in hex
}

// RepositoryID identifies a repository.
type RepositoryID struct {
	Community tenant.ID
	Name      string
}

// WritePack stores a pack and its index. They are garbage collected unless CommitPush or
// CommitRepack follows.
func (c *Catalog) WritePack(
	ctx context.Context, community tenant.ID, data *io.SectionReader, packSize int64,
) (Pack, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	p := Pack{Key: fmt.Sprintf("blobs/%d/git/%s", community, rand.Text()), Size: data.Size(), PackSize: packSize}
	hash := sha256.New()
	if _, err := io.Copy(hash, io.NewSectionReader(data, 0, p.Size)); err != nil {
		return p, err
	}
	p.SHA256 = hex.EncodeToString(hash.Sum(nil))
	if err := c.reserve(ctx, p.Key); err != nil {
		return p, err
	}
	if err := c.Objects.Put(ctx, p.Key, data, p.Size); err != nil {
		return p, fault.Wrap(fault.Overloaded, "", err)
	}
	return p, nil
}

// ReadPack copies p's pack and index to the writers and verifies their checksum.
func (c *Catalog) ReadPack(ctx context.Context, p Pack, pack, index io.Writer) error {
	object, err := c.Objects.Open(ctx, p.Key)
	if err != nil {
		return err
	}
	defer object.Close()
	hash := sha256.New()
	if _, err := io.CopyN(io.MultiWriter(pack, hash), object, p.PackSize); err != nil {
		return err
	}
	if _, err := io.CopyN(io.MultiWriter(index, hash), object, p.Size-p.PackSize); err != nil {
		return err
	}
	if hex.EncodeToString(hash.Sum(nil)) != p.SHA256 {
		return errors.New("checksum mismatch; restore the object from a backup")
	}
	return nil
}

func addPacks(ctx context.Context, tx pgx.Tx, community tenant.ID, name string, packs []Pack) error {
	for _, p := range packs {
		args := addPackArgs{
			Community: community, Name: name, Key: p.Key, Size: p.Size, PackSize: p.PackSize, SHA256: p.SHA256,
		}
		tag, err := sqlAddPack(args).Exec(ctx, tx)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			return fault.New(fault.Overloaded, "the pack expired before it was committed, try again")
		}
	}
	return nil
}

// LeaseRepack returns a repository that is due for repacking, or ErrNotFound. It becomes due again
// after the lease unless CommitRepack succeeds. The lease doubles with each of the first five
// retries.
func (c *Catalog) LeaseRepack(ctx context.Context, lease time.Duration) (id RepositoryID, err error) {
	err = sqlLeaseRepack(lease).Scan(ctx, c.DB, &id)
	return id, notFound(err)
}

var sqlContents = stmt.Query[RepositoryID, Contents](`
SELECT `+snapshotColumns+`, purges, ARRAY(SELECT id`+whereDropped+` ORDER BY id) AS dropped
FROM media.repositories`+whereRepository, stmt.Uses("packs_pkey"), usesDropped)

// Contents returns a repository's current state or ErrNotFound. It does not check access.
func (c *Catalog) Contents(ctx context.Context, id RepositoryID) (Contents, error) {
	return readContents(ctx, c.DB, id)
}

func readContents(ctx context.Context, db stmt.DB, id RepositoryID) (contents Contents, err error) {
	contents.Community = id.Community
	err = sqlContents(id).Scan(ctx, db, &contents)
	return contents, notFound(err)
}

var sqlMayRewrite = stmt.Query3[tenant.ID, string, time.Duration, bool](`
SELECT coalesce(rewritten_at + $3::interval <= now(), true) FROM media.repositories
WHERE community_id = $1 AND name = $2`)

// MayRewrite reports whether a repack may replace all of a repository's packs.
func (c *Catalog) MayRewrite(ctx context.Context, id RepositoryID) (bool, error) {
	may, err := sqlMayRewrite(id.Community, id.Name, rewriteInterval).One(ctx, c.DB)
	return may, notFound(err)
}

// CommitRepack replaces a repository's packs, except for those whose keys are in kept. Together with
// packs, those must hold the packed contents. It returns ErrStale if those are not current.
func (c *Catalog) CommitRepack(
	ctx context.Context, id RepositoryID, packed Contents, kept []string, packs []Pack,
) error {
	return c.locked(ctx, id.Community, func(tx pgx.Tx) error {
		oldSize, err := sqlRepositorySize(id).One(ctx, tx)
		if err != nil {
			return err
		}
		if err := dropPacks(ctx, tx, id, packed, kept...); err != nil {
			return err
		}
		if err := addPacks(ctx, tx, id.Community, id.Name, packs); err != nil {
			return err
		}
		newSize, err := sqlRepositorySize(id).One(ctx, tx)
		if err != nil {
			return err
		}
		return refundPushes(ctx, tx, id, oldSize, newSize)
	})
}

var sqlRepositorySize = stmt.Query[RepositoryID, int64](`
SELECT coalesce(sum(size), 0) FROM media.packs WHERE community_id = @community AND repository = @name`,
	stmt.Uses("packs_pkey"))

var sqlDropPacks = stmt.Exec3[tenant.ID, string, []string](`
DELETE FROM media.packs WHERE community_id = $1 AND repository = $2 AND array_position($3::text[], object_key) IS NULL`,
	stmt.Uses("packs_pkey"))

// dropPacks deletes a repository's packs except for kept, or returns ErrStale if the packed contents are not
// current. It requires the community's lock, which pushes and purges take too.
func dropPacks(ctx context.Context, tx pgx.Tx, id RepositoryID, packed Contents, kept ...string) error {
	current, err := readContents(ctx, tx, id)
	isGone := func(key string) bool {
		return !slices.ContainsFunc(current.Packs, func(p Pack) bool { return p.Key == key })
	}
	switch {
	case err != nil:
		return err
	case current.Purges != packed.Purges, !maps.Equal(current.Refs, packed.Refs),
		!slices.Equal(current.Dropped, packed.Dropped):
		return ErrStale
	case slices.ContainsFunc(kept, isGone):
		return fault.New(fault.Conflict, "another repack has replaced the packs")
	}
	args := finishRepackArgs{
		Community: id.Community, Name: id.Name, Whole: len(kept) == 0, Interval: rewriteInterval, Period: api.TrashPeriod,
	}
	if _, err := sqlFinishRepack(args).Exec(ctx, tx); err != nil {
		return err
	}
	_, err = sqlDropPacks(id.Community, id.Name, kept).Exec(ctx, tx)
	return err
}
