package catalog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// batchSize is the number of objects or uploads that one step deletes.
const batchSize = 100

// collectLease is how long a batch waits for a retry after its collector fails or crashes.
const collectLease = 5 * time.Minute

// A backup still needs the objects that were deleted after its snapshot.
var sqlLeaseGarbage = stmt.Query2[time.Duration, int, string](`
UPDATE media.garbage SET collecting = true, due_at = public.confirmed_now() + $1::interval
WHERE NOT (SELECT ingest.backup_running()) AND object_key = ANY (ARRAY(
    SELECT object_key FROM media.garbage WHERE due_at <= (SELECT public.confirmed_now())
    ORDER BY due_at LIMIT $2 FOR UPDATE SKIP LOCKED))
RETURNING object_key`, stmt.Uses("garbage_due"))

// Resets returns the stored times that would stop media's periodic work after a clock that was ahead has been
// corrected.
func Resets() []clock.Reset { return resets }

var resets = []clock.Reset{
	clock.Limit("media.garbage", "due_at", reservationTTL),
	clock.Limit("media.blocked", "blocked_at", 0),
	clock.Limit("media.repositories", "orphaned_at", 0),
	clock.Due("media.repositories", "repack_at", 24*time.Hour), // longer than the backoff of a failing repack
}

type purgeUserArgs struct {
	commitlog.Purge
	Limit int
}

var sqlPurgeUser = stmt.Exec[purgeUserArgs](`
DELETE FROM media.uploads WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM media.uploads WHERE community_id = @community AND pubkey = @pubkey AND uploaded_at > '-infinity'
        AND signed_at <= @until
        LIMIT @limit))`, stmt.Uses("uploads_pubkey"))

var sqlIsUnderHold = stmt.Query1[tenant.ID, bool](`
SELECT EXISTS (SELECT FROM ingest.communities WHERE id = $1 AND legal_hold AND deleting_at IS NULL)`)

var errPurgeHeld = errors.New("a legal hold keeps an erased user's files; they are deleted when legal_hold is off")

var sqlPurgeCommunity = stmt.Exec2[tenant.ID, int](`
DELETE FROM media.uploads WHERE ctid = ANY (ARRAY(SELECT ctid FROM media.uploads WHERE community_id = $1
    AND public.whole_community(community_id) LIMIT $2))`, stmt.ScansCommunity("uploads"))

var sqlPurgeRepository = stmt.Exec1[tenant.ID](`
DELETE FROM media.repositories
WHERE community_id = $1 AND name = (SELECT min(name) FROM media.repositories WHERE community_id = $1
    AND public.whole_community(community_id))`, stmt.ScansCommunity("repositories"))

var sqlDeleteCommunity = stmt.Exec2[tenant.ID, bool](`
DELETE FROM media.communities WHERE id = $1 AND blobs = 0
    AND ($2 OR NOT EXISTS (SELECT FROM ingest.communities WHERE id = $1 AND deleting_at IS NULL))`)

var sqlDeleteGarbage = stmt.Exec1[[]string](`DELETE FROM media.garbage WHERE object_key = ANY ($1)`)

// Collect deletes one batch of unreferenced objects and returns how many it deleted. Call it until
// it returns zero.
func (c *Catalog) Collect(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, collectLease)
	defer cancel()
	var keys []string
	err := c.inTx(ctx, func(tx pgx.Tx) (err error) {
		keys, err = sqlLeaseGarbage(collectLease, batchSize).All(ctx, tx)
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
	_, err = sqlDeleteGarbage(deleted).Exec(ctx, c.DB)
	return len(deleted), errors.Join(lastErr, err)
}

// Purge implements commitlog.Consumer.Purge. It queues the objects for Collect. A user's purge
// fails if a legal hold has begun since the consumer found the purge. The consumer does not find the
// purge again until the hold is turned off.
func (c *Catalog) Purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	purge := sqlPurgeCommunity(p.Community, batchSize)
	if p.PubKey != nil {
		switch held, err := sqlIsUnderHold(p.Community).One(ctx, c.DB); {
		case err != nil:
			return false, fmt.Errorf("read legal_hold: %w", err)
		case held:
			return false, errPurgeHeld
		}
		purge = sqlPurgeUser(purgeUserArgs{Purge: p, Limit: batchSize})
	}
	err = c.locked(ctx, p.Community, func(tx pgx.Tx) error {
		if p.PubKey == nil { // a vanished user's repositories stay with their channels
			if tag, err := sqlPurgeRepository(p.Community).Exec(ctx, tx); err != nil || tag.RowsAffected() > 0 {
				return err
			}
		}
		tag, err := purge.Exec(ctx, tx)
		done = tag.RowsAffected() < batchSize
		if err != nil || !done {
			return err
		}
		// A user's purge can run after the community's, and must not leave the lock row behind.
		_, err = sqlDeleteCommunity(p.Community, p.PubKey == nil).Exec(ctx, tx)
		return err
	})
	return done, err
}
