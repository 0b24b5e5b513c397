package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/bus"
)

// epochLock is the advisory lock that guards the journal's epoch ("journal" in ASCII). Journal
// writers hold it in shared mode, and SyncEpoch holds it exclusively.
const epochLock int64 = 0x6a6f75726e616c

// Every statement uses the primary keys of its tables.
const (
	// The time keeps a receipt from before a failover from deleting a new row with the same ID.
	sqlDeleteOutboxRows = `
DELETE FROM ingest.outbox WHERE batch_id = ANY($1::bigint[]) AND created_at = ANY($2::timestamptz[])`

	sqlJournalEpoch = `SELECT epoch FROM ingest.journal_state WHERE id = 1`

	// A conflict means that a sweeper also published the row, or that NATS lost the tail of the stream
	// and reused a sequence.
	sqlInsertJournal = `
INSERT INTO ingest.journal (epoch, sequence, batch_id, partition)
SELECT DISTINCT ON (sequence) $1::bigint, sequence, batch_id, partition
FROM unnest($2::bigint[], $3::bigint[], $4::integer[]) AS q (sequence, batch_id, partition)
ON CONFLICT (epoch, sequence) DO UPDATE
SET batch_id = excluded.batch_id, partition = excluded.partition, published_at = now()`

	sqlSetEpoch = `UPDATE ingest.journal_state SET epoch = $1, epoch_started_at = now() WHERE id = 1`

	sqlSetHorizon = `UPDATE ingest.journal_state SET horizon_epoch = $1, horizon_sequence = $2 WHERE id = 1`

	sqlDeleteLaterEpochs = `DELETE FROM ingest.journal WHERE epoch > $1`

	// The lock on the state row lets only one replica trim at a time.
	sqlTrimJournal = `
WITH state AS (
    SELECT FROM ingest.journal_state WHERE id = 1 AND epoch_started_at < now() - $1::interval FOR UPDATE SKIP LOCKED
), deleted AS (
    DELETE FROM ingest.journal j
    USING (SELECT epoch, sequence, published_at FROM ingest.journal ORDER BY epoch, sequence LIMIT $2) AS oldest
    WHERE j.epoch = oldest.epoch AND j.sequence = oldest.sequence AND oldest.published_at < now() - $1::interval
        AND EXISTS (SELECT FROM state)
    RETURNING j.epoch, j.sequence
), horizon AS (
    UPDATE ingest.journal_state SET horizon_epoch = last.epoch, horizon_sequence = last.sequence
    FROM (SELECT epoch, sequence FROM deleted ORDER BY epoch DESC, sequence DESC LIMIT 1) AS last
    WHERE id = 1 AND (horizon_epoch, horizon_sequence) < (last.epoch, last.sequence)
)
SELECT count(*) FROM deleted`
)

// ErrEpochMismatch is returned when rows were published in an epoch other than the journal's. The
// rows stay in the outbox.
var ErrEpochMismatch = errors.New("stream epoch does not match the journal")

// Receipt records that JetStream acknowledged all of a row's messages.
type Receipt struct {
	Row *Row
	// Sequences holds the stream sequence of each of Row.Messages.
	Sequences []uint64
}

// Published lists rows that are known to be stored in one epoch of the stream.
type Published struct {
	Epoch    uint64
	Receipts []Receipt
}

// MarkPublished removes rows from the outbox and records their stream positions in the journal. It
// returns ErrEpochMismatch if p.Epoch is not the journal's epoch.
func (s *Store) MarkPublished(ctx context.Context, p Published) error {
	if err := s.inTx(ctx, func(tx pgx.Tx) error { return markPublished(ctx, tx, p) }); err != nil {
		return fmt.Errorf("mark %d outbox rows as published: %w", len(p.Receipts), err)
	}
	return nil
}

func markPublished(ctx context.Context, tx pgx.Tx, p Published) error {
	if len(p.Receipts) == 0 {
		return nil
	}
	var (
		ids        []int64
		times      []time.Time
		sequences  []uint64
		partitions []uint32
		epoch      uint64
	)
	for _, r := range p.Receipts {
		sequences = append(sequences, r.Sequences...)
		times = append(times, r.Row.CreatedAt)
		for _, m := range r.Row.Messages {
			ids = append(ids, r.Row.ID)
			partitions = append(partitions, m.Partition)
		}
	}
	b := &pgx.Batch{}
	// If a crash loses this commit, the rows are republished with the same message IDs.
	b.Queue(`SET LOCAL synchronous_commit = off`)
	// Lock order: outbox rows, then epochLock. A sweeper may hold the rows for seconds.
	b.Queue(sqlDeleteOutboxRows, ids, times)
	b.Queue(`SELECT pg_advisory_xact_lock_shared($1)`, epochLock)
	b.Queue(sqlJournalEpoch).QueryRow(func(row pgx.Row) error { return row.Scan(&epoch) })
	b.Queue(sqlInsertJournal, p.Epoch, sequences, ids, partitions)
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return err
	}
	if epoch != p.Epoch {
		return ErrEpochMismatch
	}
	return nil
}

// SyncEpoch switches the journal to the stream's current epoch and returns that epoch. It calls
// streamState while holding epochLock, so a delayed response cannot reopen an epoch that readers
// already treat as complete.
func (s *Store) SyncEpoch(ctx context.Context, streamState func(context.Context) (bus.State, error)) (uint64, error) {
	var epoch uint64
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock($1)`, epochLock); err != nil {
			return err
		}
		if err := tx.QueryRow(ctx, sqlJournalEpoch).Scan(&epoch); err != nil {
			return err
		}
		state, err := streamState(ctx)
		if err != nil || state.Epoch == epoch {
			return err
		}
		b := &pgx.Batch{}
		b.Queue(sqlSetEpoch, state.Epoch)
		if epoch == 0 || state.Epoch < epoch || state.Restored {
			// The journal is new, the NATS clock went backward, or the stream was restored. In each case the
			// journal does not cover the stream's existing messages.
			b.Queue(sqlSetHorizon, state.Epoch, state.LastSeq)
			b.Queue(sqlDeleteLaterEpochs, state.Epoch)
		}
		epoch = state.Epoch
		return tx.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return 0, fmt.Errorf("sync journal epoch: %w", err)
	}
	return epoch, nil
}

// TrimJournal deletes up to limit positions older than retention and returns how many it deleted.
// It deletes nothing while the current epoch is younger than retention, because subscriptions are
// still resuming from the previous one.
func (s *Store) TrimJournal(ctx context.Context, retention time.Duration, limit int) (deleted int, err error) {
	if err := s.pool.QueryRow(ctx, sqlTrimJournal, retention, limit).Scan(&deleted); err != nil {
		return 0, fmt.Errorf("trim journal: %w", err)
	}
	return deleted, nil
}
