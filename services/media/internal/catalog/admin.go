package catalog

import (
	"context"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit/headroom"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// The aggregates supply defaults for a community that has no row yet.
var sqlUsage = stmt.Query1[tenant.ID, blossom.Usage](`
SELECT coalesce(max(blobs), 0) AS blobs, coalesce(max(bytes), 0) AS bytes FROM media.communities WHERE id = $1`)

var sqlTopKeys = stmt.Query1[tenant.ID, blossom.Usage](`
SELECT pubkey, blobs, bytes FROM media.key_usage WHERE community_id = $1 ORDER BY bytes DESC, pubkey LIMIT 100`,
	stmt.ScansCommunity("key_usage"))

var sqlCommunityQuota = stmt.Query3[tenant.ID, string, int64, int64](`
SELECT coalesce((SELECT (quotas ->> $2)::bigint FROM ingest.communities WHERE id = $1), $3)`)

var sqlQuotaUsage = stmt.Query2[string, int64, headroom.Usage](headroom.Query(`
($1::text, '--media.community-quota', (SELECT m.bytes FROM media.communities m WHERE m.id = c.id),
    coalesce((c.quotas ->> $1::text)::bigint, $2))`), stmt.Scans("communities"), stmt.Uses("community_hosts_community"))

// QuotaUsage returns the communities that have used the most of their quotas.
func (c *Catalog) QuotaUsage(ctx context.Context) ([]headroom.Usage, error) {
	return sqlQuotaUsage(quota.MediaSize, c.CommunityQuota).All(ctx, c.DB)
}

// communityQuota returns the operator's override of CommunityQuota, or else that default.
func (c *Catalog) communityQuota(ctx context.Context, db stmt.DB, community tenant.ID) (size int64, err error) {
	err = sqlCommunityQuota(community, quota.MediaSize, c.CommunityQuota).Scan(ctx, db, &size)
	return size, err
}

// Usage returns the storage used by a community and by its 100 largest users.
func (c *Catalog) Usage(ctx context.Context, community tenant.ID) (blossom.Usage, error) {
	communityQuota, err := c.communityQuota(ctx, c.DB, community)
	if err != nil {
		return blossom.Usage{}, err
	}
	usage := blossom.Usage{Quota: communityQuota}
	err = sqlUsage(community).Scan(ctx, c.DB, &usage)
	if err != nil {
		return usage, err
	}
	if usage.WaitingBytes, err = sqlWaitingBytes(community).One(ctx, c.DB); err != nil {
		return usage, err
	}
	usage.Keys, err = sqlTopKeys(community).All(ctx, c.DB)
	for i := range usage.Keys {
		usage.Keys[i].Quota = c.KeyQuota
	}
	return usage, err
}

// Totals describes the storage of all communities.
type Totals struct {
	// Bytes counts against quotas, and WaitingBytes did so until it was deleted.
	Bytes, WaitingBytes int64
	// Garbage is the number of objects that are uncommitted, or due for deletion.
	Garbage int64
	// Overdue is the number of objects that have been due for more than a day.
	Overdue int64
}

// sqlTotals finds overdue objects by the wall clock, because a confirmed time that stands still is one cause.
var sqlTotals = stmt.Query1[time.Duration, Totals](`
SELECT coalesce(sum(bytes), 0) AS bytes,
    (SELECT coalesce(sum(bytes) FILTER (WHERE pubkey = ''), 0) FROM media.waiting_usage) AS waiting_bytes,
    (SELECT count(*) FROM media.garbage) + (SELECT count(*) FROM media.waiting_objects
        WHERE due_at <= (SELECT public.confirmed_now() + $1::interval)) AS garbage,
    (SELECT count(*) FROM media.garbage WHERE due_at < now() - interval '24 hours')
        + (SELECT count(*) FROM media.waiting_objects WHERE due_at <= (SELECT now() + $1::interval)
            AND coalesce(first_due_at, due_at) < now() - interval '24 hours') AS overdue
FROM media.communities`, stmt.Scans("communities", "garbage", "waiting_usage"), stmt.Uses("waiting_objects_due"),
	stmt.CrossesCommunities("waiting_objects"), stmt.WallClock("only reports"))

// Totals returns the current totals.
func (c *Catalog) Totals(ctx context.Context) (Totals, error) {
	return sqlTotals(collectLease).One(ctx, c.DB)
}

var sqlWaitingBytes = stmt.Query1[tenant.ID, int64](`
SELECT coalesce((SELECT bytes FROM media.waiting_usage WHERE community_id = $1 AND pubkey = ''), 0)`)

// checkWaiting fails if the community's waiting objects fill a second quota of limit bytes.
func checkWaiting(ctx context.Context, db stmt.DB, community tenant.ID, limit int64) error {
	waiting, err := sqlWaitingBytes(community).One(ctx, db)
	if err == nil && limit > 0 && waiting >= limit {
		return tooMuchWaiting("the community's", waiting)
	}
	return err
}

func tooMuchWaiting(whose string, waiting int64) error {
	return fault.New(fault.RateLimited, whose+" deleted files still take "+humanize.IBytes(uint64(waiting))+
		" of storage, because they are kept for seven days; wait, or ask the relay's operator to delete them")
}

// moderated is true if moderator $3 may act on blob $2. The blob's messages may be gone since they blocked it.
var moderated = `(` + access.ModeratedFile("$1", "$2", "$3") + `
    OR EXISTS (SELECT FROM media.blocked WHERE community_id = $1 AND sha256 = $2 AND blocked_by = $3))`

var sqlBlock = stmt.Exec3[tenant.ID, []byte, nostr.PubKey](`
SELECT media.block_blob($1, $2, $3) FROM media.blobs WHERE community_id = $1 AND sha256 = $2 AND ` + moderated)

var sqlUnblock = stmt.Exec3[tenant.ID, []byte, nostr.PubKey](`
DELETE FROM media.blocked WHERE community_id = $1 AND sha256 = $2
    AND (` + moderated + ` OR NOT EXISTS (SELECT FROM media.blobs WHERE community_id = $1 AND sha256 = $2))`)

// Block hides a blob on behalf of a moderator, and prevents it from being uploaded again. Ingest erases it later.
// Block returns ErrNotFound unless the moderator can read the blob, or one of its readers has reported it.
func (c *Catalog) Block(ctx context.Context, u User, hash blossom.Hash) error {
	return c.change(ctx, u, u.record(audit.BlobBlocked, hash), sqlBlock(u.Community, hash[:], u.PubKey))
}

// Unblock undoes Block. It returns ErrNotFound if the blob is not blocked, or if it is still stored and the
// moderator may not act on it.
func (c *Catalog) Unblock(ctx context.Context, u User, hash blossom.Hash) error {
	return c.change(ctx, u, u.record(audit.BlobUnblocked, hash), sqlUnblock(u.Community, hash[:], u.PubKey))
}
