package catalog

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// Every statement uses primary keys only.

var sqlHasUpload = stmt.Query3[tenant.ID, nostr.PubKey, []byte, bool](`
SELECT EXISTS (SELECT FROM media.uploads` + whereUpload + `)`)

type lockImportedArgs struct {
	Community tenant.ID
	Name      string
}

var sqlLockImported = stmt.Query[lockImportedArgs, nostr.PubKey](`
SELECT pusher FROM media.repositories` + whereRepository + ` FOR UPDATE`)

// ImportBlob is like Commit for the operator. The uploaders need not have access, and their own
// quotas do not apply. It skips those who have vanished since signedAt.
func (c *Catalog) ImportBlob(
	ctx context.Context, community tenant.ID, uploaders []nostr.PubKey, b *Blob, signedAt int64,
) error {
	unlimited := *c
	unlimited.KeyQuota = 0
	return c.locked(ctx, community, func(tx pgx.Tx) error {
		var added []User
		kept := false
		for _, key := range uploaders {
			u := User{community, key}
			access, err := readAccess(ctx, tx, u)
			if err != nil {
				return err
			}
			if access.vanishedUntil != nil && signedAt <= *access.vanishedUntil {
				continue
			}
			kept = true
			var uploaded bool
			if err := sqlHasUpload(community, key, b.Hash[:]).Scan(ctx, tx, &uploaded); err != nil {
				return err
			}
			if !uploaded {
				added = append(added, u)
			}
		}
		if !kept {
			return fault.New(fault.Blocked, "the uploader has asked to vanish")
		}
		if len(added) == 0 {
			args := commitBlobArgs{
				Community: community, QuotaBytes: max(b.Size, minQuotaBytes), Hash: b.Hash[:], ObjectKey: b.ObjectKey,
				Size: b.Size, Type: b.Type, Ext: b.Ext, Width: b.Width, Height: b.Height, Duration: b.Duration,
				Blurhash: b.Blurhash,
			}
			_, err := sqlCommitBlob(args).Exec(ctx, tx)
			return err // repairs a lost object
		}
		if err := unlimited.checkBlob(ctx, tx, added[0], b.Hash, b.Size); err != nil {
			return err
		}
		for _, u := range added {
			if err := commitUpload(ctx, tx, u, b, signedAt); err != nil {
				return err
			}
		}
		record := b.describe(User{Community: community}.record(audit.BlobUploaded, b.Hash))
		record.Details["cause"] = "import"
		return commitlog.AppendAudit(ctx, tx, record)
	})
}

// ImportRepository replaces a repository's head, refs and packs with those of s, and records source
// as the pusher. It fails if the repository has refs that anyone else pushed, or dropped commits.
func (c *Catalog) ImportRepository(ctx context.Context, name string, source nostr.PubKey, s Snapshot) error {
	return c.locked(ctx, s.Community, func(tx pgx.Tx) error {
		pusher, err := sqlLockImported(lockImportedArgs{Community: s.Community, Name: name}).One(ctx, tx)
		if err != nil {
			return notFound(err)
		}
		id := RepositoryID{s.Community, name}
		current, err := readContents(ctx, tx, id)
		if err != nil {
			return err
		}
		if len(current.Refs) > 0 && pusher != source || len(current.Dropped) > 0 {
			return fault.New(fault.Conflict, "someone has pushed to the repository here")
		}
		if err := dropPacks(ctx, tx, id, current); err != nil {
			return err
		}
		if err := addPacks(ctx, tx, s.Community, name, s.Packs); err != nil {
			return err
		}
		if err := c.checkRepositorySize(ctx, tx, s.Community, s); err != nil {
			return err
		}
		noNotices := []gitrepo.Notice{}
		_, err = sqlUpdateRefs(updateRefsArgs{
			Community: s.Community, Name: name, Refs: s.Refs, Head: s.Head, Source: source,
			Notices: noNotices, MaxPendingNotices: 0,
		}).Exec(ctx, tx)
		if err != nil {
			return err
		}
		return commitlog.AppendAudit(ctx, tx, &busv1.AuditRecord{
			Community: int64(s.Community), Action: string(audit.RepositoryPushed), ObjectType: "repository", ObjectId: name,
			Details: map[string]string{"cause": "import"},
		})
	})
}

// Rejection returns the message of an error that repeating an import would not cure, or "" for any
// other error.
func Rejection(err error) string {
	permanent := []fault.Reason{fault.Invalid, fault.Blocked, fault.Restricted, fault.RateLimited, fault.Conflict}
	if err == nil || !slices.Contains(permanent, fault.ReasonOf(err)) {
		return ""
	}
	return fault.Message(fault.From(err))
}
