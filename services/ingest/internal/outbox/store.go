package outbox

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/postgres"
)

const (
	// Indexes: outbox_pkey, messages_pkey.
	sqlLockOverdue = `
SELECT o.batch_id, o.created_at,
    ARRAY(SELECT (partition, envelopes) FROM commitlog.messages m WHERE m.batch_id = o.batch_id ORDER BY partition)
FROM ingest.outbox o
WHERE o.batch_id > $1 AND o.created_at < now() - $2::interval
ORDER BY o.batch_id LIMIT $3 FOR UPDATE SKIP LOCKED`

	// Index: outbox_pkey. The limit keeps the query cheap after a long outage.
	sqlBacklog = `
SELECT count(*), coalesce(now() - min(created_at), '0')
FROM (SELECT created_at FROM ingest.outbox ORDER BY batch_id LIMIT 10000) AS oldest`
)

// Store runs the SQL for the outbox, the journal and commit log retention. It is safe for
// concurrent use.
type Store struct {
	pool *pgxpool.Pool
}

// NewStore returns a Store. The pool must use the apiary_ingest role.
func NewStore(pool *pgxpool.Pool) *Store { return &Store{pool: pool} }

// inTx uses READ COMMITTED so that a statement that follows a lock sees the previous holder's
// changes. It skips the replication barrier because no client waits for these transactions.
func (s *Store) inTx(ctx context.Context, fn func(pgx.Tx) error) error {
	return postgres.InTx(ctx, s.pool, pgx.TxOptions{IsoLevel: pgx.ReadCommitted, CommitQuery: "COMMIT"}, fn)
}

// Sweep locks up to limit rows that are older than age and have an ID greater than after. It passes
// them to publish in ID order, marks the acknowledged ones as published, and returns the number of
// rows it locked. Rows locked by another replica are skipped.
//
// publish must return well within the pool's idle-in-transaction timeout.
func (s *Store) Sweep(
	ctx context.Context, age time.Duration, after int64, limit int, publish func([]*Row) Published,
) (int, error) {
	var overdue []*Row
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, sqlLockOverdue, after, age, limit)
		if err != nil {
			return err
		}
		if overdue, err = pgx.CollectRows(rows, pgx.RowToAddrOfStructByPos[Row]); err != nil || len(overdue) == 0 {
			return err
		}
		return markPublished(ctx, tx, publish(overdue))
	})
	if err != nil {
		return 0, fmt.Errorf("sweep outbox: %w", err)
	}
	return len(overdue), nil
}

// Backlog returns the number of unpublished rows, capped at 10,000, and the age of the oldest.
func (s *Store) Backlog(ctx context.Context) (rows int64, oldest time.Duration, err error) {
	if err := s.pool.QueryRow(ctx, sqlBacklog).Scan(&rows, &oldest); err != nil {
		return 0, 0, fmt.Errorf("read outbox backlog: %w", err)
	}
	return rows, oldest, nil
}
