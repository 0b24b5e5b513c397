package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/objstore/collector"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	sqlQueueOrphan = `
INSERT INTO media.waiting_objects VALUES ($1, media.community_of($1), NULL, $2, media.deletion_time())
ON CONFLICT DO NOTHING`

	// A deleted community keeps its hostname here, unless that could mean another community.
	sqlWaiting = `
SELECT coalesce(
    (SELECT min(host) FROM ingest.community_hosts WHERE community_id = w.community_id AND is_primary),
    (SELECT hosts[1] FROM ingest.community_deletions d WHERE community_id = w.community_id
        AND NOT EXISTS (SELECT FROM ingest.community_hosts WHERE host = d.hosts[1] AND community_id IS NOT NULL)
        AND NOT EXISTS (SELECT FROM ingest.community_deletions
            WHERE d.hosts[1] = ANY (hosts) AND requested_at > d.requested_at)),
    community_id::text), count(*), sum(quota_bytes)::bigint
FROM media.waiting_objects w GROUP BY community_id ORDER BY 3 DESC, 1`

	sqlFindCommunity = `
SELECT coalesce(
    (SELECT community_id FROM ingest.community_hosts WHERE host = $1),
    (SELECT community_id FROM ingest.community_deletions WHERE $1 = ANY (hosts) ORDER BY requested_at DESC LIMIT 1),
    (SELECT community_id FROM media.waiting_objects WHERE community_id::text = $1 LIMIT 1))`

	// Returns whether community $1 is under a hold, and its next batch of keys after $2.
	sqlNextWaiting = `
SELECT EXISTS (SELECT FROM ingest.communities WHERE id = $1 AND legal_hold), ARRAY(
    SELECT object_key FROM media.waiting_objects WHERE community_id = $1 AND object_key > $2 ORDER BY 1 LIMIT 100)`

	// Returns whether community $1 has an audit log, and the number and size of its waiting objects.
	sqlWaitingOf = `
SELECT EXISTS (SELECT FROM ingest.communities WHERE id = $1 AND deleting_at IS NULL),
    count(*)::text, coalesce(sum(quota_bytes), 0)::text
FROM media.waiting_objects WHERE community_id = $1`

	// Pushes and repacks commit under this lock.
	sqlLockMedia = `SELECT legal_hold FROM ingest.communities CROSS JOIN media.lock_community(id) WHERE id = $1`

	sqlPurgeCommits = `
WITH purged AS (DELETE FROM media.dropped_commits WHERE community_id = $1 AND repository = $2)
UPDATE media.repositories SET purges = purges + 1, rewritten_at = NULL, repack_at = now()
WHERE community_id = $1 AND name = $2`
)

// Collector returns the collector of the relay's objects.
func (r *Relay) Collector() collector.Collector {
	return collector.Collector{DB: r.DB, Store: r.Objects}
}

// QueueOrphan starts the delay after which the media service deletes an object. Nothing may refer to it.
func (r *Relay) QueueOrphan(ctx context.Context, key string) error {
	object, err := r.Objects.Open(ctx, key)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer object.Close()
	size, err := object.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = r.DB.Exec(ctx, sqlQueueOrphan, key, size)
	}
	return err
}

// Share is what one community has waiting for deletion.
type Share struct {
	// Community is a hostname, or the ID of a community that has none.
	Community string `json:"community"`
	Objects   int64  `json:"objects"`
	Bytes     int64  `json:"bytes"`
}

// Waiting returns the share of each community that has one, largest first.
func (r *Relay) Waiting(ctx context.Context) ([]Share, error) {
	rows, _ := r.DB.Query(ctx, sqlWaiting) // CollectRows reports the error
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Share])
}

// findCommunity resolves a hostname or the value of Share.Community.
func (r *Relay) findCommunity(ctx context.Context, name string) (tenant.ID, error) {
	if _, err := r.schema(ctx); err != nil {
		return 0, err
	}
	var id *tenant.ID
	if err := r.DB.QueryRow(ctx, sqlFindCommunity, name).Scan(&id); err != nil {
		return 0, err
	}
	if id == nil {
		return 0, fault.New(fault.NotFound, "no community has the host "+name)
	}
	return *id, nil
}

// DeleteWaiting deletes a community's waiting objects now, and returns their number. It stops at a legal
// hold, and whenever the collector refuses. pause must wait for collector.WatchInterval. It is called
// while another database may be using the store.
func (r *Relay) DeleteWaiting(ctx context.Context, community string, pause func()) (total int, err error) {
	id, err := r.findCommunity(ctx, community)
	if err != nil {
		return 0, err
	}
	// The media service may be stopped. Delete reports any other error.
	watcher := collector.Watcher{Collector: r.Collector()}
	for errors.Is(watcher.Step(ctx), collector.ErrWatching) {
		pause()
	}
	for last := ""; ; {
		var held bool
		var keys []string
		if err := r.DB.QueryRow(ctx, sqlNextWaiting, id, last).Scan(&held, &keys); err != nil {
			return total, err
		}
		if held {
			return total, errHeld(community)
		}
		if last == "" && len(keys) > 0 {
			if err := r.recordDeletion(ctx, id); err != nil {
				return total, err
			}
		}
		deleted, err := watcher.Delete(ctx, keys)
		total += deleted
		if err != nil || len(keys) == 0 {
			return total, err
		}
		last = keys[len(keys)-1]
	}
}

// recordDeletion audits an early deletion before it begins, so that no interruption can hide it.
func (r *Relay) recordDeletion(ctx context.Context, community tenant.ID) error {
	if err := r.Collector().Check(ctx); err != nil { // a refusal is no deletion
		return err
	}
	var hasLog bool
	var objects, bytes string
	if err := r.DB.QueryRow(ctx, sqlWaitingOf, community).Scan(&hasLog, &objects, &bytes); err != nil {
		return err
	}
	record := &busv1.AuditRecord{
		Action: string(audit.CommunityObjectsDeleted), ObjectType: "community",
		Details: map[string]string{"objects": objects, "bytes": bytes},
	}
	if hasLog { // the audit service copies the record to the relay-wide log
		record.Community = int64(community)
	} else {
		record.ObjectId = strconv.FormatInt(int64(community), 10)
	}
	return r.audit(ctx, record)
}

func (r *Relay) audit(ctx context.Context, record *busv1.AuditRecord) error {
	return postgres.InTx(ctx, r.DB, pgx.TxOptions{}, func(tx pgx.Tx) error {
		return commitlog.AppendAudit(ctx, tx, record)
	})
}

// PurgeCommits gives up a repository's dropped commits. It makes the media service repack the whole repository,
// even if it has done so this week.
func (r *Relay) PurgeCommits(ctx context.Context, community, repository string) error {
	id, err := r.findCommunity(ctx, community)
	if err != nil {
		return err
	}
	return postgres.InTx(ctx, r.DB, pgx.TxOptions{}, func(tx pgx.Tx) error {
		var held bool
		if err := tx.QueryRow(ctx, sqlLockMedia, id).Scan(&held); err != nil && !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		if held {
			return errHeld(community)
		}
		tag, err := tx.Exec(ctx, sqlPurgeCommits, id, repository)
		if err == nil && tag.RowsAffected() == 0 {
			return fault.New(fault.NotFound, community+" has no repository named "+repository)
		}
		return err
	})
}

func errHeld(community string) error {
	return fault.New(fault.Restricted, community+" is under a legal hold; turn off legal_hold first")
}

// TakeOwnership names this database as the one that deletes from the object store.
func (r *Relay) TakeOwnership(ctx context.Context) error {
	if _, err := r.schema(ctx); err != nil {
		return err
	}
	if err := r.audit(ctx, &busv1.AuditRecord{Action: string(audit.StoreClaimed), ObjectType: "store"}); err != nil {
		return err
	}
	return r.Collector().TakeOwnership(ctx)
}
