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

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/media/internal/inspect"
)

// ErrNotFound is returned alike for blobs that are missing, deleted, hidden or in another community.
var ErrNotFound = fault.New(fault.NotFound, "")

var errHeld = fault.New(fault.Restricted, "the community is under a legal hold, so attached files cannot be deleted").
	WithCode(errcode.RecordsKept)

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
	// KeyQuota and CommunityQuota limit the stored bytes. KeyQuota applies to a person's files, and separately to
	// their pushes. Zero is unlimited.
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

const blobColumns = `object_key, size, type, ext, width, height, duration, blurhash`

var sqlFind = stmt.Query2[tenant.ID, []byte, Blob](`
SELECT sha256 AS hash, `+blobColumns+` FROM media.live_blobs WHERE community_id = $1 AND sha256 = $2`,
	stmt.Uses("uploads_pkey"))

type listArgs struct {
	Community  tenant.ID
	PubKey     nostr.PubKey
	Since      time.Time
	End        time.Time
	CursorTime time.Time
	Cursor     []byte
	Limit      int64
}

var sqlList = stmt.Query[listArgs, Blob](`
SELECT sha256 AS hash, `+blobColumns+`, uploaded_at FROM media.live_uploads u
CROSS JOIN LATERAL (
    SELECT `+blobColumns+` FROM media.blobs WHERE community_id = u.community_id AND sha256 = u.sha256 OFFSET 0) AS b
WHERE community_id = @community AND pubkey = @pubkey AND uploaded_at >= @since AND uploaded_at < @end
    AND (uploaded_at, sha256) < (@cursor_time, @cursor)
ORDER BY uploaded_at DESC, sha256 DESC LIMIT @limit`, stmt.Uses("uploads_pubkey"))

const whereUpload = ` WHERE community_id = $1 AND pubkey = $2 AND sha256 = $3`

// $3 is NULL for an anonymous reader.
var sqlFindReadable = stmt.Query3[tenant.ID, []byte, []byte, Blob](`
SELECT sha256 AS hash, `+blobColumns+`, `+access.ChannelFile("$1", "$2")+` AS in_channel FROM media.live_blobs
WHERE community_id = $1 AND sha256 = $2 AND `+access.ReadsFile("$1", "$2", "$3::bytea"),
	stmt.Uses("uploads_pkey"))

type findInArgs struct {
	Community  tenant.ID
	Hash       []byte
	PubKey     nostr.PubKey
	Credential string
	Channels   []string
}

var sqlFindIn = stmt.Query[findInArgs, Blob](`
SELECT sha256 AS hash, `+blobColumns+` FROM media.live_blobs
WHERE community_id = @community AND sha256 = @hash
    AND `+access.ReadsFileIn("@community", "@hash", "@pubkey", "@credential", "@channels::text[]"),
	stmt.Uses("uploads_pkey"))

// sqlHeld returns whether a legal hold covers the upload of blob $3 by user $2.
var sqlHeld = stmt.Query3[tenant.ID, nostr.PubKey, []byte, bool](`
SELECT EXISTS (SELECT FROM ingest.communities WHERE id = $1 AND legal_hold)
    AND EXISTS (SELECT FROM media.uploads` + whereUpload + `) AND ` + access.ChannelFile("$1", "$3"))

// Find returns a blob or ErrNotFound. It does not check access.
func (c *Catalog) Find(ctx context.Context, community tenant.ID, hash blossom.Hash) (b Blob, err error) {
	b, err = sqlFind(community, hash[:]).One(ctx, c.DB)
	return b, notFound(err)
}

// FindReadable is like Find, but also returns ErrNotFound if the blob is hidden from u. A zero key
// is anonymous. The caller must check u's access to the community.
func (c *Catalog) FindReadable(ctx context.Context, u User, hash blossom.Hash) (b Blob, err error) {
	var reader []byte
	if !u.PubKey.IsZero() {
		reader = u.PubKey[:]
	}
	b, err = sqlFindReadable(u.Community, hash[:], reader).One(ctx, c.DB)
	return b, notFound(err)
}

// FindIn is like FindReadable for a credential of u that is limited to channels.
func (c *Catalog) FindIn(
	ctx context.Context, u User, hash blossom.Hash, credential string, channels []string,
) (b Blob, err error) {
	args := findInArgs{
		Community: u.Community, Hash: hash[:], PubKey: u.PubKey, Credential: credential, Channels: channels,
	}
	b, err = sqlFindIn(args).One(ctx, c.DB)
	return b, notFound(err)
}

// Page selects part of a user's uploads.
type Page struct {
	Since, Until int64        // inclusive, in Unix seconds
	Cursor       blossom.Hash // last blob of the previous page, or zero
	Limit        int64
}

var sqlUploadedAt = stmt.Query3[tenant.ID, nostr.PubKey, []byte, time.Time](`
SELECT uploaded_at FROM media.live_uploads` + whereUpload)

// List returns the user's uploads, newest first.
func (c *Catalog) List(ctx context.Context, u User, p Page) ([]Blob, error) {
	end := time.Unix(p.Until+1, 0)
	cursorTime := end
	if p.Cursor != (blossom.Hash{}) {
		err := sqlUploadedAt(u.Community, u.PubKey, p.Cursor[:]).Scan(ctx, c.DB, &cursorTime)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil, fault.New(fault.Invalid, "cursor is not one of this key's blobs")
		} else if err != nil {
			return nil, err
		}
	}
	args := listArgs{
		Community: u.Community, PubKey: u.PubKey, Since: time.Unix(p.Since, 0), End: end,
		CursorTime: cursorTime, Cursor: p.Cursor[:], Limit: p.Limit,
	}
	return sqlList(args).All(ctx, c.DB)
}

var sqlDelete = stmt.Exec3[tenant.ID, nostr.PubKey, []byte](`DELETE FROM media.uploads` + whereUpload)

// Delete removes the user's upload of a blob, or returns ErrNotFound. The blob remains while it has
// other uploaders. Under a legal hold, Delete refuses a blob that has ever been attached in a channel.
func (c *Catalog) Delete(ctx context.Context, u User, hash blossom.Hash) error {
	var held bool
	if err := sqlHeld(u.Community, u.PubKey, hash[:]).Scan(ctx, c.DB, &held); err != nil {
		return err
	}
	if held {
		return errHeld
	}
	return c.change(ctx, u, u.record(audit.BlobDeleted, hash), sqlDelete(u.Community, u.PubKey, hash[:]))
}

// change runs one audited statement. It returns ErrNotFound if no row was affected.
func (c *Catalog) change(ctx context.Context, u User, record *busv1.AuditRecord, statement stmt.Command) error {
	return c.locked(ctx, u.Community, func(tx pgx.Tx) error {
		// The community may have been purged since the request was authorized.
		if _, err := readAccess(ctx, tx, u); err != nil {
			return err
		}
		tag, err := statement.Exec(ctx, tx)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			return ErrNotFound
		}
		return commitlog.AppendAudit(ctx, tx, record)
	})
}

var sqlLockCommunity = stmt.Exec1[tenant.ID](`SELECT media.lock_community($1)`)

// locked runs fn in a transaction that excludes other changes to the community's blobs.
func (c *Catalog) locked(ctx context.Context, community tenant.ID, fn func(pgx.Tx) error) error {
	return c.inTx(ctx, func(tx pgx.Tx) error {
		if _, err := sqlLockCommunity(community).Exec(ctx, tx); err != nil {
			return err
		}
		if err := fn(tx); err != nil {
			return err
		}
		return CheckCredential(ctx, tx) // last, because fn can wait for further locks
	})
}

func (u User) record(action audit.Action, hash blossom.Hash) *busv1.AuditRecord {
	return &busv1.AuditRecord{
		Community: int64(u.Community), Actor: u.PubKey[:], Action: string(action),
		ObjectType: "blob", ObjectId: hash.AuditID(),
	}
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
