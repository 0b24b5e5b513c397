package catalog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/objstore/collector"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// batchSize is the number of objects or uploads that one step deletes.
const batchSize = 100

// collectLease is how long a batch waits for a retry after its collector fails or crashes.
const collectLease = 5 * time.Minute

// sqlExpireReservations queues the objects of failed uploads, which do not wait. An upload that began in
// another history may have committed there. A restore's reservations last for as long as it runs.
var sqlExpireReservations = stmt.Exec1[int](`
WITH expired AS (
    DELETE FROM media.garbage WHERE NOT (SELECT ingest.backup_running()) AND object_key = ANY (ARRAY(
        SELECT object_key FROM media.garbage WHERE due_at <= (SELECT public.confirmed_now())
        ORDER BY due_at LIMIT $1 FOR UPDATE SKIP LOCKED))
    RETURNING object_key, due_at, history)
INSERT INTO media.waiting_objects
SELECT object_key, media.community_of(object_key), NULL, 0,
    CASE WHEN history = `+postgres.Epoch+` THEN due_at ELSE media.deletion_time() END
FROM expired ON CONFLICT DO NOTHING`, stmt.Uses("garbage_due"))

var sqlLeaseWaiting = stmt.Query2[time.Duration, int, string](`
UPDATE media.waiting_objects SET due_at = public.confirmed_now() + $1::interval,
    first_due_at = coalesce(first_due_at, due_at)
WHERE object_key = ANY (ARRAY(
    SELECT object_key FROM media.waiting_objects WHERE due_at <= (SELECT public.confirmed_now())
    ORDER BY due_at LIMIT $2 FOR UPDATE SKIP LOCKED))
RETURNING object_key`, stmt.Uses("waiting_objects_due"),
	stmt.CrossesCommunities("waiting_objects"))

// sqlResetWaiting starts the whole delay again for a deadline that is more than $1 too late.
var sqlResetWaiting = stmt.Exec1[time.Duration](`
UPDATE media.waiting_objects SET due_at = (SELECT media.deletion_time()), first_due_at = NULL
WHERE due_at > (SELECT media.deletion_time() + $1::interval)`, stmt.Uses("waiting_objects_due"),
	stmt.CrossesCommunities("waiting_objects"))

// Resets returns the stored times that would stop media's periodic work after a clock that was ahead has been
// corrected.
func Resets() []clock.Reset { return resets }

var resets = []clock.Reset{
	clock.Limit("media.garbage", "due_at", reservationTTL),
	clock.Statement(func(time.Time) stmt.Command { return sqlResetWaiting(clock.Margin) }),
	clock.Limit("media.blocked", "blocked_at", 0),
	clock.Limit("media.repositories", "orphaned_at", 0),
	clock.Limit("media.repositories", "rewritten_at", 0),
	clock.Limit("media.repositories", "moved_at", 0),
	clock.Due("media.repositories", "repack_at", api.TrashPeriod), // longer than the backoff of a failing repack
	clock.Limit("media.dropped_commits", "dropped_at", 0),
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

// Collector returns the collector of the catalog's objects.
func (c *Catalog) Collector() collector.Collector {
	return collector.Collector{DB: c.DB, Store: c.Objects}
}

// Collect deletes one batch of the objects that are due, and returns how many it deleted. Call it
// until it returns zero. It is no error that deletion is paused.
func (c *Catalog) Collect(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, collectLease)
	defer cancel()
	deleted, err := c.collect(ctx)
	if collector.IsRefusal(err) {
		return 0, nil
	}
	return deleted, err
}

func (c *Catalog) collect(ctx context.Context) (int, error) {
	// Delete checks too, but a lease would postpone the objects that it refuses.
	if err := c.Collector().Check(ctx); err != nil {
		return 0, err
	}
	var keys []string
	err := c.inTx(ctx, func(tx pgx.Tx) (err error) {
		if _, err := sqlExpireReservations(batchSize).Exec(ctx, tx); err != nil {
			return err
		}
		keys, err = sqlLeaseWaiting(collectLease, batchSize).All(ctx, tx)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("lease garbage: %w", err)
	}
	if len(keys) == 0 {
		return 0, nil
	}
	return c.Collector().Delete(ctx, keys)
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
		if _, err := sqlForgetPusher(p.Community, p.PubKey).Exec(ctx, tx); err != nil {
			return err
		}
		// A user's purge can run after the community's, and must not leave the lock row behind.
		_, err = sqlDeleteCommunity(p.Community, p.PubKey == nil).Exec(ctx, tx)
		return err
	})
	return done, err
}
