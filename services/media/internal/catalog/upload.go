package catalog

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	// minQuotaBytes is the least that a blob counts against quotas, so that they also bound rows.
	minQuotaBytes = 4 << 10
	// writeTimeout limits writing a received blob to the object store.
	writeTimeout = 15 * time.Minute
	// reservationTTL is how long an uncommitted object is safe from garbage collection. It exceeds
	// writeTimeout so that a write cannot finish after its object was collected.
	reservationTTL = time.Hour
	discardTimeout = 5 * time.Second
)

type checkBlobRow struct {
	Blocked        bool
	Uploaded       bool
	KeyBytes       int64
	KeyWaiting     int64
	CommunityBytes int64
}

// The key's usage is that of the user's person, with all of their agents. No quota applies if the user has
// already uploaded the blob. Other users' uploads do not matter, or a preflight request would reveal
// whether a hidden file exists.
var sqlCheckBlob = stmt.Query3[tenant.ID, nostr.PubKey, []byte, checkBlobRow](`
WITH person (pubkey) AS (SELECT coalesce(`+access.OwnerOf("$1", "$2")+`, $2))
SELECT EXISTS (SELECT FROM media.blocked WHERE community_id = $1 AND sha256 = $3) AS blocked,
    EXISTS (SELECT FROM media.uploads`+whereUpload+`) AS uploaded,
    coalesce(sum((SELECT bytes FROM media.key_usage WHERE community_id = $1 AND pubkey = q.pubkey)), 0) AS key_bytes,
    coalesce(sum((SELECT bytes FROM media.waiting_usage WHERE community_id = $1 AND pubkey = q.pubkey)), 0)
        AS key_waiting,
    coalesce((SELECT bytes FROM media.communities WHERE id = $1), 0) AS community_bytes
FROM (
    SELECT pubkey FROM person UNION
    SELECT pubkey FROM ingest.agents
    WHERE owner = (SELECT pubkey FROM person) AND community_id = $1 AND NOT provisional) AS q`,
	stmt.Uses("agents_owner"))

// Every statement uses primary keys only.

var sqlReserve = stmt.Exec2[string, time.Duration](`INSERT INTO media.garbage (object_key, due_at, history)
VALUES ($1, now() + $2::interval, ` + postgres.Epoch + `)`)

type commitBlobArgs struct {
	Community  tenant.ID
	QuotaBytes int64
	Hash       []byte
	ObjectKey  string
	Size       int64
	Type       string
	Ext        string
	Width      int
	Height     int
	Duration   float64
	Blurhash   string
}

// sqlCommitBlob moves an object from the garbage to the blobs. It returns no row if the object is in
// neither table, because the collector has taken it.
var sqlCommitBlob = stmt.Exec[commitBlobArgs](`
WITH reserved AS (
    DELETE FROM media.garbage WHERE object_key = @object_key RETURNING 1
), stored AS (
    INSERT INTO media.blobs (community_id, quota_bytes, sha256, ` + blobColumns + `)
    SELECT @community, @quota_bytes, @hash, @object_key, @size, @type, @ext, @width, @height, @duration, @blurhash
    FROM reserved
    ON CONFLICT (community_id, sha256) DO UPDATE SET object_key = excluded.object_key
)
SELECT FROM reserved
UNION ALL SELECT FROM media.blobs WHERE community_id = @community AND sha256 = @hash AND object_key = @object_key`)

type commitUploadArgs struct {
	Community  tenant.ID
	PubKey     nostr.PubKey
	Hash       []byte
	QuotaBytes int64
	SignedAt   int64
	Credential string
}

var sqlCommitUpload = stmt.Query[commitUploadArgs, time.Time](`
INSERT INTO media.uploads AS u (community_id, pubkey, sha256, quota_bytes, signed_at, credential)
VALUES (@community, @pubkey, @hash, @quota_bytes, @signed_at, nullif(@credential, ''))
ON CONFLICT (community_id, sha256, pubkey) WHERE sha256 IS NOT NULL DO UPDATE
SET signed_at = greatest(u.signed_at, @signed_at), credential = excluded.credential
RETURNING uploaded_at`)

// CheckBlob returns an error if the hash is blocked or the blob would exceed a quota. hash may be
// zero if it is not known yet.
func (c *Catalog) CheckBlob(ctx context.Context, u User, hash blossom.Hash, size int64) error {
	return c.checkBlob(ctx, c.DB, u, hash, size)
}

func (c *Catalog) checkBlob(ctx context.Context, db stmt.DB, u User, hash blossom.Hash, size int64) error {
	communityQuota, err := c.communityQuota(ctx, db, u.Community)
	if err != nil {
		return err
	}
	var row checkBlobRow
	err = sqlCheckBlob(u.Community, u.PubKey, hash[:]).Scan(ctx, db, &row)
	size = max(size, minQuotaBytes)
	switch {
	case err != nil:
		return err
	case row.Blocked:
		return fault.New(fault.Blocked, "a moderator has blocked this file")
	case row.Uploaded:
		return nil
	case c.KeyQuota > 0 && row.KeyBytes+size > c.KeyQuota:
		return fault.New(fault.RateLimited, fmt.Sprintf("the file exceeds your storage quota: %s of %s is in use",
			humanize.IBytes(uint64(row.KeyBytes)), humanize.IBytes(uint64(c.KeyQuota))))
	case c.KeyQuota > 0 && row.KeyWaiting >= c.KeyQuota:
		return tooMuchWaiting("your", row.KeyWaiting)
	}
	return checkCommunityFiles(ctx, db, u.Community, row.CommunityBytes, size, communityQuota)
}

// FindIntact is like Find, but also returns ErrNotFound if the object store has lost or corrupted
// the blob, or has lost its thumbnail. Uploading the blob again then repairs it.
func (c *Catalog) FindIntact(ctx context.Context, u User, hash blossom.Hash) (Blob, error) {
	b, err := c.Find(ctx, u.Community, hash)
	if err != nil {
		return b, err
	}
	stored, err := c.hashObject(ctx, b.ObjectKey)
	if err == nil && b.Blurhash != "" {
		_, err = c.hashObject(ctx, ThumbnailKey(b.ObjectKey))
	}
	if err == nil && stored != hash {
		err = ErrNotFound
	}
	return b, err
}

// hashObject returns ErrNotFound if the object is missing, or cannot be read to its end, as on a bad sector.
func (c *Catalog) hashObject(ctx context.Context, key string) (blossom.Hash, error) {
	object, err := c.Objects.Open(ctx, key)
	if errors.Is(err, fs.ErrNotExist) {
		return blossom.Hash{}, ErrNotFound
	} else if err != nil {
		return blossom.Hash{}, fault.Wrap(fault.Overloaded, "", err)
	}
	defer object.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, object); err != nil {
		return blossom.Hash{}, ErrNotFound
	}
	return blossom.Hash(hash.Sum(nil)), nil
}

// Write stores a blob's bytes and optional thumbnail, and sets b.ObjectKey. They are garbage
// collected unless Commit follows.
func (c *Catalog) Write(ctx context.Context, u User, b *Blob, data io.Reader, thumbnail []byte) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	// Keys are never reused, so collecting a deleted copy cannot race with a new upload.
	b.ObjectKey = fmt.Sprintf("blobs/%d/%x/%s.%s", u.Community, b.Hash[:1], b.Hash, rand.Text())
	err := c.reserve(ctx, b.ObjectKey)
	if err != nil {
		return err
	}
	err = c.Objects.Put(ctx, b.ObjectKey, data, b.Size)
	if err == nil && thumbnail != nil {
		err = c.Objects.Put(ctx, ThumbnailKey(b.ObjectKey), bytes.NewReader(thumbnail), int64(len(thumbnail)))
	}
	if err != nil {
		return fault.Wrap(fault.Overloaded, "", err)
	}
	return nil
}

// reserve records an object before it is written, so that it is collected after a crash.
func (c *Catalog) reserve(ctx context.Context, objectKey string) error {
	return c.inTx(ctx, func(tx pgx.Tx) error {
		_, err := sqlReserve(objectKey, reservationTTL).Exec(ctx, tx)
		return err
	})
}

var sqlDiscard = stmt.Exec1[string](`
UPDATE media.garbage SET due_at = now() WHERE object_key = $1`)

// Discard ends the reservation of an object that was written but failed to commit, because no
// quota covers its bytes. It has no effect if the commit took effect after all.
func (c *Catalog) Discard(ctx context.Context, objectKey string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	// If this fails, the reservation still expires.
	_, _ = sqlDiscard(objectKey).Exec(ctx, c.DB)
}

// Commit makes b visible as an upload by u, and sets b.UploadedAt. b must come from Write or
// FindIntact. signedAt is the token's created_at. Commit repeats the access and quota checks,
// because an upload can take a long time.
func (c *Catalog) Commit(ctx context.Context, u User, b *Blob, signedAt int64) error {
	return c.locked(ctx, u.Community, func(tx pgx.Tx) error {
		status, err := readAccess(ctx, tx, u)
		if err != nil {
			return err
		}
		if err := status.CheckUpload(signedAt); err != nil {
			return err
		}
		if err := c.checkBlob(ctx, tx, u, b.Hash, b.Size); err != nil {
			return err
		}
		if err := commitUpload(ctx, tx, u, b, signedAt); err != nil {
			return err
		}
		return commitlog.AppendAudit(ctx, tx, b.describe(u.record(audit.BlobUploaded, b.Hash)))
	})
}

func commitUpload(ctx context.Context, tx pgx.Tx, u User, b *Blob, signedAt int64) error {
	quotaBytes := max(b.Size, minQuotaBytes)
	args := commitBlobArgs{
		Community: u.Community, QuotaBytes: quotaBytes, Hash: b.Hash[:], ObjectKey: b.ObjectKey, Size: b.Size,
		Type: b.Type, Ext: b.Ext, Width: b.Width, Height: b.Height, Duration: b.Duration, Blurhash: b.Blurhash,
	}
	tag, err := sqlCommitBlob(args).Exec(ctx, tx)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 {
		return fault.New(fault.Overloaded, "the upload expired before it was committed, try again")
	}
	return sqlCommitUpload(commitUploadArgs{
		Community: u.Community, PubKey: u.PubKey, Hash: b.Hash[:], QuotaBytes: quotaBytes, SignedAt: signedAt,
		Credential: b.Credential,
	}).Scan(ctx, tx, &b.UploadedAt)
}

// describe adds the blob's size and type to record.
func (b *Blob) describe(record *busv1.AuditRecord) *busv1.AuditRecord {
	record.Details = map[string]string{"size": strconv.FormatInt(b.Size, 10), "type": b.Type}
	return record
}
