package commitlog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// purgeTimeout limits one call to Consumer.Purge. Other replicas leave the purge alone for that
// long, so it is also the retry delay after a failure.
const purgeTimeout = 20 * time.Second

var sqlRequestPurge = stmt.Exec3[tenant.ID, []byte, int64](`
WITH letters AS (DELETE FROM commitlog.dead_letters WHERE community_id = $1 AND $2::bytea IS NULL),
gaps AS (DELETE FROM commitlog.gaps WHERE community_id = $1 AND $2::bytea IS NULL)
INSERT INTO commitlog.purges (consumer, community_id, pubkey, until, last_seq)
SELECT name, $1, $2, $3, coalesce((SELECT seq FROM commitlog.heads WHERE community_id = $1), 0)
FROM commitlog.consumers`, stmt.Scans("consumers", "dead_letters", "gaps"),
	stmt.ScansCommunity("dead_letters", "gaps"))

type startedPurge struct {
	Purge
	Epoch int64
}

var sqlStartPurge = stmt.Query3[string, int64, time.Duration, *startedPurge](`
UPDATE commitlog.purges SET available_at = now() + $3::interval
WHERE consumer = $1 AND id = $2 AND available_at <= now()
RETURNING community_id AS community, pubkey, until, `+postgres.Epoch+` AS epoch`,
	stmt.WallClock("the purge was requested"), stmt.CrossesCommunities("purges"))

var sqlPausePurge = stmt.Exec2[string, int64](`
UPDATE commitlog.purges SET available_at = now() WHERE consumer = $1 AND id = $2`,
	stmt.CrossesCommunities("purges"))

// A failover during the purge may have undone it.
var sqlFinishPurge = stmt.Exec3[string, int64, int64](`
DELETE FROM commitlog.purges WHERE consumer = $1 AND id = $2 AND $3 = `+postgres.Epoch,
	stmt.CrossesCommunities("purges"))

// Purge tells every service to delete the data of a community, or of a user who asked to vanish
// from it (NIP-62). It is kept until each consumer acknowledges it.
type Purge struct {
	Community tenant.ID
	// PubKey is the user who vanished, or nil if the whole community was deleted.
	PubKey *nostr.PubKey
	// Until limits a user's purge to data created at or before this time, in Unix seconds.
	Until int64
}

// Queue adds a statement to b that requests the purge. Only ingest may send it, and only while no
// other transaction can commit events to the community. Send it after appending the last entry that
// consumers must process first.
func (p Purge) Queue(b *pgx.Batch) {
	var pubkey []byte
	if p.PubKey != nil {
		pubkey = p.PubKey[:]
	}
	sqlRequestPurge(p.Community, pubkey, p.Until).Queue(b)
}

// runPurges runs the purges whose IDs arrive on found, until ctx is done. It serves them round-robin.
func (c *Consumer) runPurges(ctx context.Context, found <-chan []int64) {
	var queue []int64
	for ctx.Err() == nil {
		if len(queue) == 0 || len(found) > 0 {
			select {
			case ids := <-found:
				queue = append(queue, slices.DeleteFunc(ids, func(id int64) bool { return slices.Contains(queue, id) })...)
			case <-ctx.Done():
				return
			}
		}
		id := queue[0]
		queue = queue[1:]
		start := time.Now()
		var more bool
		err := lifecycle.CatchPanic(ctx, c.Log, func() (err error) {
			more, err = c.purge(ctx, id)
			return err
		})
		if err != nil {
			c.logFailure(ctx, err)
		} else if more {
			queue = append(queue, id)
			lifecycle.Pace(ctx, start)
		}
	}
}

// purge runs one step of a purge, unless another replica is doing so.
func (c *Consumer) purge(ctx context.Context, id int64) (more bool, err error) {
	var p *startedPurge
	err = c.write(ctx, func(b *pgx.Batch) {
		sqlStartPurge(c.Name, id, purgeTimeout).QueueEach(b, func(row *startedPurge) error {
			p = row
			return nil
		})
	})
	if err != nil {
		return false, fmt.Errorf("start purge: %w", err)
	}
	if p == nil {
		return false, nil
	}
	stepCtx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	done, err := c.Purge(stepCtx, p.Purge)
	if err != nil {
		return false, fmt.Errorf("purge data of community %d: %w", p.Community, err)
	}
	if done {
		err = c.exec(ctx, sqlFinishPurge(c.Name, id, p.Epoch))
	} else {
		err = c.exec(ctx, sqlPausePurge(c.Name, id))
	}
	if err != nil {
		return false, fmt.Errorf("record purge progress: %w", err)
	}
	return !done, nil
}
