package catalog

import (
	"bytes"
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// Every statement uses primary keys only.
const (
	sqlHasUpload = `SELECT EXISTS (SELECT FROM media.uploads` + whereUpload + `)`

	sqlLockImported = `SELECT refs, pusher FROM media.repositories` + whereRepository + ` FOR UPDATE`
)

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
			if err := tx.QueryRow(ctx, sqlHasUpload, community, key[:], b.Hash[:]).Scan(&uploaded); err != nil {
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
			_, err := tx.Exec(ctx, sqlCommitBlob, community, max(b.Size, minQuotaBytes),
				b.Hash[:], b.ObjectKey, b.Size, b.Type, b.Ext, b.Width, b.Height, b.Duration, b.Blurhash)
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
		record := b.describe(User{Community: community}.record("blob.uploaded", b.Hash))
		record.Details["cause"] = "import"
		return commitlog.AppendAudit(ctx, tx, record)
	})
}

// ImportRepository replaces a repository's head, refs and packs with those of s, and records source
// as the pusher. It fails if the repository has refs that anyone else pushed.
func (c *Catalog) ImportRepository(ctx context.Context, name string, source nostr.PubKey, s Snapshot) error {
	return c.locked(ctx, s.Community, func(tx pgx.Tx) error {
		var current Snapshot
		var pusher []byte
		if err := tx.QueryRow(ctx, sqlLockImported, s.Community, name).Scan(&current.Refs, &pusher); err != nil {
			return notFound(err)
		}
		if len(current.Refs) > 0 && !bytes.Equal(pusher, source[:]) {
			return fault.New(fault.Conflict, "someone has pushed to the repository here")
		}
		if err := dropPacks(ctx, tx, RepositoryID{s.Community, name}, current.Refs); err != nil {
			return err
		}
		if err := addPacks(ctx, tx, s.Community, name, s.Packs); err != nil {
			return err
		}
		if err := c.checkRepositorySize(ctx, tx, s.Community, s); err != nil {
			return err
		}
		noNotices := []gitrepo.Notice{}
		_, err := tx.Exec(ctx, sqlUpdateRefs, s.Community, name, s.Refs, s.Head, source[:], false, noNotices, 0)
		if err != nil {
			return err
		}
		return commitlog.AppendAudit(ctx, tx, &busv1.AuditRecord{
			Community: int64(s.Community), Action: "repository.pushed", ObjectType: "repository", ObjectId: name,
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
