package catalog

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/quota"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

const (
	// The aggregates supply defaults for a community that has no row yet.
	sqlUsage = `SELECT coalesce(max(blobs), 0), coalesce(max(bytes), 0) FROM media.communities WHERE id = $1`

	sqlTopKeys = `
SELECT pubkey, blobs, bytes FROM media.key_usage WHERE community_id = $1 ORDER BY bytes DESC, pubkey LIMIT 100`
)

// communityQuota returns the operator's override of CommunityQuota, or else that default.
func (c *Catalog) communityQuota(ctx context.Context, db querier, community tenant.ID) (size int64, err error) {
	const sql = `SELECT coalesce((SELECT (quotas ->> $2)::bigint FROM ingest.communities WHERE id = $1), $3)`
	err = db.QueryRow(ctx, sql, community, quota.MediaSize, c.CommunityQuota).Scan(&size)
	return size, err
}

// Usage returns the storage used by a community and by its 100 largest users.
func (c *Catalog) Usage(ctx context.Context, community tenant.ID) (blossom.Usage, error) {
	communityQuota, err := c.communityQuota(ctx, c.DB, community)
	if err != nil {
		return blossom.Usage{}, err
	}
	usage := blossom.Usage{Quota: communityQuota}
	err = c.DB.QueryRow(ctx, sqlUsage, community).Scan(&usage.Blobs, &usage.Bytes)
	if err != nil {
		return usage, err
	}
	rows, _ := c.DB.Query(ctx, sqlTopKeys, community) // CollectRows reports the error
	usage.Keys, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (blossom.Usage, error) {
		key := blossom.Usage{Quota: c.KeyQuota}
		var pubkey []byte
		err := row.Scan(&pubkey, &key.Blobs, &key.Bytes)
		copy(key.PubKey[:], pubkey)
		return key, err
	})
	return usage, err
}

// Totals returns the quota bytes of all communities and the number of objects awaiting deletion.
func (c *Catalog) Totals(ctx context.Context) (bytes, garbage int64, err error) {
	err = c.DB.QueryRow(ctx,
		`SELECT coalesce(sum(bytes), 0), (SELECT count(*) FROM media.garbage) FROM media.communities`).
		Scan(&bytes, &garbage)
	return bytes, garbage, err
}

// Block removes a blob on behalf of a moderator and prevents it from being uploaded again. The blob
// does not have to exist.
func (c *Catalog) Block(ctx context.Context, u User, hash blossom.Hash) error {
	return c.change(ctx, u, u.record("blob.blocked", hash), `SELECT media.block_blob($1, $2)`, u.Community, hash[:])
}

// Unblock allows a blocked blob to be uploaded again. It returns ErrNotFound if it is not blocked.
func (c *Catalog) Unblock(ctx context.Context, u User, hash blossom.Hash) error {
	return c.change(ctx, u, u.record("blob.unblocked", hash),
		`DELETE FROM media.blocked WHERE community_id = $1 AND sha256 = $2`, u.Community, hash[:])
}
