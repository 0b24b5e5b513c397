// Package catalog stores blobs and Git repositories: their metadata and quotas in Postgres, and
// their bytes in an object store. Data is visible only after its bytes are durable, and a crash at
// any point leaves nothing that garbage collection cannot find.
package catalog

import (
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/objstore"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/tenant"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/media/internal/inspect"
)

// ErrNotFound is returned alike for blobs that are missing, deleted, hidden or in another community.
var ErrNotFound = fault.New(fault.NotFound, "")

var errHeld = fault.New(fault.Restricted, "the community is under a legal hold, so attached files cannot be deleted")

var hashPattern = regexp.MustCompile(`([0-9a-f]{16})[0-9a-f]{48}`)

// RedactHashes returns the text of err with abbreviated hashes, for the log. Errors of the object
// store contain hashes, and a hash is enough to download a file that no message attaches.
func RedactHashes(err error) error {
	return errors.New(hashPattern.ReplaceAllString(err.Error(), "$1..."))
}

// Catalog is safe for concurrent use, also by multiple replicas.
type Catalog struct {
	DB      *pgxpool.Pool
	Objects objstore.Store
	// Writable, if set, fails while a commit is known to be unable to finish.
	Writable func() error
	// KeyQuota and CommunityQuota limit the stored bytes. Zero is unlimited.
	KeyQuota, CommunityQuota int64
	// MaxRepositorySize limits the stored bytes of a Git repository.
	MaxRepositorySize int64
}

// User is a key in a community.
type User struct {
	Community tenant.ID
	PubKey    nostr.PubKey
}

// Blob is the metadata of a stored blob.
type Blob struct {
	// Credential is the ID of the API token that uploads the blob, if one does. Only Commit uses it.
	Credential string

	inspect.Info
	Hash      blossom.Hash
	Size      int64
	ObjectKey string
	// UploadedAt is when one particular user first uploaded the blob. Find does not set it.
	UploadedAt time.Time
	// InChannel is true if the blob has been attached in a channel. Only FindReadable sets it.
	InChannel bool
}

// ThumbnailKey returns the key under which an object's thumbnail is stored.
func ThumbnailKey(objectKey string) string { return objectKey + "." + blossom.ThumbnailExt }

const (
	blobColumns = `sha256, object_key, size, type, ext, width, height, duration, blurhash`

	sqlFind = `SELECT ` + blobColumns + ` FROM media.live_blobs WHERE community_id = $1 AND sha256 = $2`

	// Index: uploads_pubkey.
	sqlList = `
SELECT ` + blobColumns + `, uploaded_at FROM media.live_uploads JOIN media.blobs USING (community_id, sha256)
WHERE community_id = $1 AND pubkey = $2 AND uploaded_at >= $3 AND uploaded_at < $4
    AND (uploaded_at, sha256) < ($5, $6)
ORDER BY uploaded_at DESC, sha256 DESC LIMIT $7`

	whereUpload = ` WHERE community_id = $1 AND pubkey = $2 AND sha256 = $3`
)

// $3 is NULL for an anonymous reader.
var sqlFindReadable = `
SELECT ` + blobColumns + `, ` + access.ChannelFile("$1", "$2") + ` AS in_channel FROM media.live_blobs
WHERE community_id = $1 AND sha256 = $2 AND ` + access.ReadsFile("$1", "$2", "$3::bytea")

var sqlFindIn = `
SELECT ` + blobColumns + ` FROM media.live_blobs
WHERE community_id = $1 AND sha256 = $2 AND ` + access.ReadsFileIn("$1", "$2", "$3", "$4", "$5::text[]")

// Returns whether a legal hold covers the upload of blob $3 by user $2.
var sqlHeld = `
SELECT EXISTS (SELECT FROM ingest.communities WHERE id = $1 AND legal_hold)
    AND EXISTS (SELECT FROM media.uploads` + whereUpload + `) AND ` + access.ChannelFile("$1", "$3")

// scan reads blobColumns, followed by extra.
func (b *Blob) scan(row pgx.Row, extra ...any) error {
	var hash []byte
	err := row.Scan(append([]any{
		&hash, &b.ObjectKey, &b.Size, &b.Type, &b.Ext, &b.Width, &b.Height, &b.Duration, &b.Blurhash,
	}, extra...)...)
	copy(b.Hash[:], hash)
	return notFound(err)
}

// Find returns a blob or ErrNotFound. It does not check access.
func (c *Catalog) Find(ctx context.Context, community tenant.ID, hash blossom.Hash) (b Blob, err error) {
	err = b.scan(c.DB.QueryRow(ctx, sqlFind, community, hash[:]))
	return b, err
}

// FindReadable is like Find, but also returns ErrNotFound if the blob is hidden from u. A zero key
// is anonymous. The caller must check u's access to the community.
func (c *Catalog) FindReadable(ctx context.Context, u User, hash blossom.Hash) (b Blob, err error) {
	var reader []byte
	if !u.PubKey.IsZero() {
		reader = u.PubKey[:]
	}
	err = b.scan(c.DB.QueryRow(ctx, sqlFindReadable, u.Community, hash[:], reader), &b.InChannel)
	return b, err
}

// FindIn is like FindReadable for a credential of u that is limited to channels.
func (c *Catalog) FindIn(
	ctx context.Context, u User, hash blossom.Hash, credential string, channels []string,
) (b Blob, err error) {
	err = b.scan(c.DB.QueryRow(ctx, sqlFindIn, u.Community, hash[:], u.PubKey[:], credential, channels))
	return b, err
}

// Page selects part of a user's uploads.
type Page struct {
	Since, Until int64        // inclusive, in Unix seconds
	Cursor       blossom.Hash // last blob of the previous page, or zero
	Limit        int64
}

// List returns the user's uploads, newest first.
func (c *Catalog) List(ctx context.Context, u User, p Page) ([]Blob, error) {
	end := time.Unix(p.Until+1, 0)
	cursorTime := end
	if p.Cursor != (blossom.Hash{}) {
		err := c.DB.QueryRow(ctx, `SELECT uploaded_at FROM media.live_uploads`+whereUpload,
			u.Community, u.PubKey[:], p.Cursor[:]).Scan(&cursorTime)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil, fault.New(fault.Invalid, "cursor is not one of this key's blobs")
		} else if err != nil {
			return nil, err
		}
	}
	rows, err := c.DB.Query(ctx, sqlList,
		u.Community, u.PubKey[:], time.Unix(p.Since, 0), end, cursorTime, p.Cursor[:], p.Limit)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (b Blob, err error) {
		err = b.scan(row, &b.UploadedAt)
		return b, err
	})
}

// Delete removes the user's upload of a blob, or returns ErrNotFound. The blob remains while it has
// other uploaders. Under a legal hold, Delete refuses a blob that has ever been attached in a channel.
func (c *Catalog) Delete(ctx context.Context, u User, hash blossom.Hash) error {
	var held bool
	if err := c.DB.QueryRow(ctx, sqlHeld, u.Community, u.PubKey[:], hash[:]).Scan(&held); err != nil {
		return err
	}
	if held {
		return errHeld
	}
	return c.change(ctx, u, u.record("blob.deleted", hash),
		`DELETE FROM media.uploads`+whereUpload, u.Community, u.PubKey[:], hash[:])
}

// change runs one audited statement. It returns ErrNotFound if no row was affected.
func (c *Catalog) change(ctx context.Context, u User, record *busv1.AuditRecord, sql string, args ...any) error {
	return c.locked(ctx, u.Community, func(tx pgx.Tx) error {
		// The community may have been purged since the request was authorized.
		if _, err := readAccess(ctx, tx, u); err != nil {
			return err
		}
		tag, err := tx.Exec(ctx, sql, args...)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			return ErrNotFound
		}
		return commitlog.AppendAudit(ctx, tx, record)
	})
}

// locked runs fn in a transaction that excludes other changes to the community's blobs.
func (c *Catalog) locked(ctx context.Context, community tenant.ID, fn func(pgx.Tx) error) error {
	return c.inTx(ctx, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SELECT media.lock_community($1)`, community); err != nil {
			return err
		}
		return fn(tx)
	})
}

func (u User) record(action string, hash blossom.Hash) *busv1.AuditRecord {
	return &busv1.AuditRecord{
		Community: int64(u.Community), Actor: u.PubKey[:], Action: action, ObjectType: "blob", ObjectId: hash.AuditID(),
	}
}

// querier is a pool or a transaction.
type querier interface {
	stmt.DB
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

func notFound(err error) error {
	if errors.Is(err, pgx.ErrNoRows) {
		return ErrNotFound
	}
	return err
}

// inTx runs fn in a READ COMMITTED transaction, unless its commit is known to be unable to finish.
func (c *Catalog) inTx(ctx context.Context, fn func(pgx.Tx) error) error {
	if c.Writable != nil {
		if err := c.Writable(); err != nil {
			return err
		}
	}
	return postgres.InTx(ctx, c.DB, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, fn)
}
