package catalog

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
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
	usage.Keys, err = sqlTopKeys(community).All(ctx, c.DB)
	for i := range usage.Keys {
		usage.Keys[i].Quota = c.KeyQuota
	}
	return usage, err
}

type totalsRow struct {
	Bytes   int64
	Garbage int64
}

var sqlTotals = stmt.Query0[totalsRow](`
SELECT coalesce(sum(bytes), 0) AS bytes, (SELECT count(*) FROM media.garbage) AS garbage FROM media.communities`,
	stmt.Scans("communities", "garbage"))

// Totals returns the quota bytes of all communities and the number of objects awaiting deletion.
func (c *Catalog) Totals(ctx context.Context) (bytes, garbage int64, err error) {
	var row totalsRow
	err = sqlTotals().Scan(ctx, c.DB, &row)
	bytes = row.Bytes
	garbage = row.Garbage
	return bytes, garbage, err
}

var (
	sqlBlock   = stmt.Exec2[tenant.ID, []byte](`SELECT media.block_blob($1, $2)`)
	sqlUnblock = stmt.Exec2[tenant.ID, []byte](`DELETE FROM media.blocked WHERE community_id = $1 AND sha256 = $2`)
)

// Block removes a blob on behalf of a moderator and prevents it from being uploaded again. The blob
// does not have to exist. Under a legal hold, the blob is hidden now and removed when the hold ends.
func (c *Catalog) Block(ctx context.Context, u User, hash blossom.Hash) error {
	return c.change(ctx, u, u.record("blob.blocked", hash), sqlBlock(u.Community, hash[:]))
}

// Unblock allows a blocked blob to be uploaded again. It returns ErrNotFound if it is not blocked.
func (c *Catalog) Unblock(ctx context.Context, u User, hash blossom.Hash) error {
	return c.change(ctx, u, u.record("blob.unblocked", hash), sqlUnblock(u.Community, hash[:]))
}
