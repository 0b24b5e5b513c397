package outbox

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// Index: deliveries_pkey, batches_pkey. Only each consumer's oldest deliveries are examined.
	sqlExpireDeliveries = `
WITH expired AS (
    DELETE FROM commitlog.deliveries d
    USING commitlog.consumers c, LATERAL (
        SELECT batch_id FROM commitlog.deliveries WHERE consumer = c.name ORDER BY batch_id LIMIT $2) AS oldest
    WHERE d.consumer = c.name AND d.batch_id = oldest.batch_id
        AND (SELECT created_at FROM commitlog.batches WHERE id = oldest.batch_id) < now() - $1::interval
    RETURNING d.consumer
), counted AS (
    UPDATE commitlog.consumers SET dropped_batches = dropped_batches + e.n
    FROM (SELECT consumer, count(*) AS n FROM expired GROUP BY consumer) AS e WHERE name = e.consumer
)
SELECT count(*) FROM expired`

	// Index: dead_letters_pkey, batches_pkey.
	sqlExpireDeadLetters = `
DELETE FROM commitlog.dead_letters WHERE batch_id = ANY (ARRAY(
    SELECT batch_id FROM (SELECT batch_id FROM commitlog.dead_letters ORDER BY batch_id LIMIT $2) AS oldest
    WHERE (SELECT created_at FROM commitlog.batches WHERE id = oldest.batch_id) < now() - $1::interval))`

	// Index: journal_batch and the primary keys. A batch commits together with its references, and
	// references move atomically, so one snapshot is enough to find unreferenced batches.
	sqlTrimLog = `
WITH deleted AS (
    DELETE FROM commitlog.batches WHERE id = ANY (ARRAY(
        SELECT id FROM commitlog.batches b
        WHERE id < least(
                (SELECT max(id) + 1 FROM commitlog.batches),
                (SELECT min(batch_id) FROM ingest.journal),
                (SELECT min((SELECT min(batch_id) FROM commitlog.deliveries WHERE consumer = c.name))
                    FROM commitlog.consumers c))
            AND NOT EXISTS (SELECT FROM ingest.outbox WHERE batch_id = b.id)
            AND NOT EXISTS (SELECT FROM commitlog.dead_letters WHERE batch_id = b.id)
        ORDER BY id LIMIT $1 FOR UPDATE SKIP LOCKED))
    RETURNING id
), messages AS (
    DELETE FROM commitlog.messages WHERE batch_id = ANY (ARRAY(SELECT id FROM deleted))
)
SELECT count(*) FROM deleted`

	// Index: deliveries_pkey, batches_pkey, purges_pkey. Dead letters are rare and are scanned.
	sqlLogStats = `
SELECT pg_total_relation_size('commitlog.batches') + pg_total_relation_size('commitlog.messages'), ARRAY(
    SELECT (name,
        coalesce((SELECT now() - created_at FROM commitlog.batches
            WHERE id = (SELECT min(batch_id) FROM commitlog.deliveries WHERE consumer = c.name)), '0'),
        (SELECT count(*) FROM commitlog.dead_letters WHERE consumer = c.name),
        (SELECT count(*) FROM commitlog.purges WHERE consumer = c.name))
    FROM commitlog.consumers c ORDER BY name)`
)

// ExpireDeliveries drops deliveries and dead letters whose batches are older than maxRetention, up
// to limit per consumer. It returns the number of dropped deliveries. Consumers learn of them
// through commitlog.Consumer.OnGap.
func (s *Store) ExpireDeliveries(ctx context.Context, maxRetention time.Duration, limit int) (dropped int, err error) {
	b := &pgx.Batch{}
	b.Queue(sqlExpireDeliveries, maxRetention, limit).QueryRow(func(row pgx.Row) error { return row.Scan(&dropped) })
	b.Queue(sqlExpireDeadLetters, maxRetention, limit)
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return 0, fmt.Errorf("expire deliveries: %w", err)
	}
	return dropped, nil
}

// TrimLog deletes up to limit batches that the journal and all consumers have passed, and returns
// how many it deleted. It keeps batches that are unpublished or have dead letters.
func (s *Store) TrimLog(ctx context.Context, limit int) (deleted int, err error) {
	if err := s.pool.QueryRow(ctx, sqlTrimLog, limit).Scan(&deleted); err != nil {
		return 0, fmt.Errorf("trim commit log: %w", err)
	}
	return deleted, nil
}

// LogStats describes the commit log of the whole cluster.
type LogStats struct {
	// Bytes is the size on disk, including free space that Postgres will reuse.
	Bytes     int64
	Consumers []ConsumerStats
}

// ConsumerStats describes the backlog of a durable consumer.
type ConsumerStats struct {
	Name string
	// Lag is the age of the oldest unprocessed batch, or 0 if there is none.
	Lag           time.Duration
	DeadLetters   int64
	PendingPurges int64
}

// LogStats returns the size of the log and each consumer's backlog.
func (s *Store) LogStats(ctx context.Context) (stats LogStats, err error) {
	if err := s.pool.QueryRow(ctx, sqlLogStats).Scan(&stats.Bytes, &stats.Consumers); err != nil {
		return LogStats{}, fmt.Errorf("read commit log statistics: %w", err)
	}
	return stats, nil
}
