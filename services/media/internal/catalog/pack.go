package catalog

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/gitrepo"
	"github.com/apiary-relay/apiary/pkg/tenant"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	// sqlAddPack moves an object from the garbage to the packs, unless it is being collected.
	sqlAddPack = `
WITH reserved AS (DELETE FROM media.garbage WHERE object_key = $3 AND NOT collecting RETURNING 1)
INSERT INTO media.packs (community_id, repository, object_key, size, pack_size, sha256)
SELECT $1, $2, $3, $4, $5, decode($6, 'hex') FROM reserved`

	// Takes the oldest repository of a random community. Index: repositories_repack.
	sqlLeaseRepack = `
UPDATE media.repositories
SET repack_at = now() + $1::interval * 2 ^ least(repack_attempts, 5), repack_attempts = repack_attempts + 1
WHERE (community_id, name) = (
    SELECT community_id, name FROM media.repositories WHERE repack_at <= now() AND community_id + 0 = (
        SELECT community_id + 0 FROM media.repositories WHERE repack_at <= now() GROUP BY 1 ORDER BY random() LIMIT 1)
    ORDER BY repack_at LIMIT 1 FOR UPDATE SKIP LOCKED)
RETURNING community_id, name`

	sqlFinishRepack = `
	UPDATE media.repositories SET repack_at = NULL, repack_attempts = 0` + whereRepository + ` AND refs = $3`

	// Until then, announcing the repository again restores it.
	isExpired = `orphaned_at < now() - interval '7 days'`
)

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
		tag, err := tx.Exec(ctx, sqlAddPack, community, name, p.Key, p.Size, p.PackSize, p.SHA256)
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
	err = c.DB.QueryRow(ctx, sqlLeaseRepack, lease).Scan(&id.Community, &id.Name)
	return id, notFound(err)
}

// Snapshot returns a repository's current state or ErrNotFound. It does not check access.
func (c *Catalog) Snapshot(ctx context.Context, id RepositoryID) (s Snapshot, err error) {
	s.Community = id.Community
	err = c.DB.QueryRow(ctx, `SELECT `+snapshotColumns+` FROM media.repositories`+whereRepository, id.Community, id.Name).
		Scan(&s.Head, &s.Refs, &s.Packs)
	return s, notFound(err)
}

// CommitRepack replaces all of a repository's packs with packs that hold everything reachable from
// refs. It returns ErrStale if those are not the current refs.
func (c *Catalog) CommitRepack(ctx context.Context, id RepositoryID, refs gitrepo.Refs, packs []Pack) error {
	return c.locked(ctx, id.Community, func(tx pgx.Tx) error {
		if err := dropPacks(ctx, tx, id, refs); err != nil {
			return err
		}
		return addPacks(ctx, tx, id.Community, id.Name, packs)
	})
}

// dropPacks deletes all of a repository's packs, or returns ErrStale if refs are not current.
func dropPacks(ctx context.Context, tx pgx.Tx, id RepositoryID, refs gitrepo.Refs) error {
	tag, err := tx.Exec(ctx, sqlFinishRepack, id.Community, id.Name, refs)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 {
		return ErrStale
	}
	_, err = tx.Exec(ctx, `DELETE FROM media.packs WHERE community_id = $1 AND repository = $2`, id.Community, id.Name)
	return err
}

// DeleteOrphans removes a batch of repositories that their owners deleted over a week ago.
func (c *Catalog) DeleteOrphans(ctx context.Context) error {
	rows, _ := c.DB.Query(ctx, `SELECT community_id, name FROM media.repositories WHERE `+isExpired+` LIMIT $1`, batchSize)
	ids, err := pgx.CollectRows(rows, pgx.RowToStructByPos[RepositoryID]) // reports the query's error
	for _, id := range ids {
		err = errors.Join(err, c.locked(ctx, id.Community, func(tx pgx.Tx) error {
			tag, err := tx.Exec(ctx, `DELETE FROM media.repositories`+whereRepository+` AND `+isExpired, id.Community, id.Name)
			if err != nil || tag.RowsAffected() == 0 {
				return err
			}
			return commitlog.AppendAudit(ctx, tx, &busv1.AuditRecord{
				Community: int64(id.Community), Action: "repository.deleted", ObjectType: "repository", ObjectId: id.Name,
			})
		}))
	}
	return err
}
