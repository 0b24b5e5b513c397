package catalog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/commitlog"
)

const (
	// batchSize is the number of objects or uploads that one step deletes.
	batchSize = 100
	// collectLease is how long a batch waits for a retry after its collector fails or crashes.
	collectLease = 5 * time.Minute

	// A backup still needs the objects that were deleted after its snapshot. Index: garbage_due.
	sqlLeaseGarbage = `
UPDATE media.garbage SET collecting = true, due_at = now() + $1::interval
WHERE NOT (SELECT ingest.backup_running()) AND object_key = ANY (ARRAY(
    SELECT object_key FROM media.garbage WHERE due_at <= now() ORDER BY due_at LIMIT $2 FOR UPDATE SKIP LOCKED))
RETURNING object_key`

	// Index: uploads_pubkey.
	sqlPurgeUser = `
DELETE FROM media.uploads WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM media.uploads WHERE community_id = $1 AND pubkey = $3 AND signed_at <= $4 LIMIT $2))`

	sqlPurgeCommunity = `
DELETE FROM media.uploads WHERE ctid = ANY (ARRAY(SELECT ctid FROM media.uploads WHERE community_id = $1 LIMIT $2))`

	sqlPurgeRepository = `
DELETE FROM media.repositories
WHERE community_id = $1 AND name = (SELECT min(name) FROM media.repositories WHERE community_id = $1)`

	sqlDeleteCommunity = `
DELETE FROM media.communities WHERE id = $1 AND blobs = 0
    AND ($2 OR NOT EXISTS (SELECT FROM ingest.communities WHERE id = $1 AND deleting_at IS NULL))`
)

// Collect deletes one batch of unreferenced objects and returns how many it deleted. Call it until
// it returns zero.
func (c *Catalog) Collect(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, collectLease)
	defer cancel()
	var keys []string
	err := c.inTx(ctx, func(tx pgx.Tx) (err error) {
		rows, _ := tx.Query(ctx, sqlLeaseGarbage, collectLease, batchSize) // CollectRows reports the error
		keys, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("lease garbage: %w", err)
	}
	var deleted []string
	var lastErr error
	for _, key := range keys {
		if err := errors.Join(c.Objects.Delete(ctx, key), c.Objects.Delete(ctx, ThumbnailKey(key))); err != nil {
			lastErr = err // one undeletable object must not block the others
			continue
		}
		deleted = append(deleted, key)
	}
	_, err = c.DB.Exec(ctx, `DELETE FROM media.garbage WHERE object_key = ANY ($1)`, deleted)
	return len(deleted), errors.Join(lastErr, err)
}

// Purge implements commitlog.Consumer.Purge. It queues the objects for Collect.
func (c *Catalog) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	sql := sqlPurgeCommunity
	args := []any{p.Community, batchSize}
	if p.PubKey != nil {
		sql = sqlPurgeUser
		args = append(args, p.PubKey[:], p.Until)
	}
	err = c.locked(ctx, p.Community, func(tx pgx.Tx) error {
		if p.PubKey == nil { // a vanished user's repositories stay with their channels
			if tag, err := tx.Exec(ctx, sqlPurgeRepository, p.Community); err != nil || tag.RowsAffected() > 0 {
				return err
			}
		}
		tag, err := tx.Exec(ctx, sql, args...)
		done = tag.RowsAffected() < batchSize
		if err != nil || !done {
			return err
		}
		// A user's purge can run after the community's, and must not leave the lock row behind.
		_, err = tx.Exec(ctx, sqlDeleteCommunity, p.Community, p.PubKey == nil)
		return err
	})
	return done, err
}
