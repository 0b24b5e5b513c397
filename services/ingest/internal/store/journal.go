package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/bus"
)

// Statements of the journal (ADR 0023).
const (
	// By journal_state_pkey.
	sqlJournalEpoch = `SELECT epoch FROM ingest.journal_state WHERE id = 1`

	// Conflicts on journal_pkey: a sweeper has published the row too, or NATS has lost the end of its
	// stream and counts anew.
	sqlInsertJournal = `
INSERT INTO ingest.journal (epoch, sequence, partition, batch)
SELECT DISTINCT ON (sequence) $1::bigint, sequence, partition, batch
FROM unnest($2::bigint[], $3::integer[], $4::bytea[]) AS q (sequence, partition, batch)
ON CONFLICT (epoch, sequence) DO UPDATE SET partition = excluded.partition, batch = excluded.batch, noted_at = now()`

	// By journal_state_pkey, as the next.
	sqlFollowEpoch = `UPDATE ingest.journal_state SET epoch = $1, since = now() WHERE id = 1`

	sqlSetHorizon = `UPDATE ingest.journal_state SET horizon_epoch = $1, horizon_sequence = $2 WHERE id = 1`

	// By journal_pkey.
	sqlForgetLaterEpochs = `DELETE FROM ingest.journal WHERE epoch > $1`

	// By journal_pkey and journal_state_pkey. One replica at a time has the state's row, and so
	// something to do.
	sqlTrimJournal = `
WITH state AS (
    SELECT FROM ingest.journal_state WHERE id = 1 AND since < now() - make_interval(secs => $1) FOR UPDATE SKIP LOCKED
), gone AS (
    DELETE FROM ingest.journal j
    USING (SELECT epoch, sequence, noted_at FROM ingest.journal ORDER BY epoch, sequence LIMIT $2) AS first
    WHERE j.epoch = first.epoch AND j.sequence = first.sequence AND first.noted_at < now() - make_interval(secs => $1)
        AND EXISTS (SELECT FROM state)
    RETURNING j.epoch, j.sequence
), moved AS (
    UPDATE ingest.journal_state SET horizon_epoch = last.epoch, horizon_sequence = last.sequence
    FROM (SELECT epoch, sequence FROM gone ORDER BY epoch DESC, sequence DESC LIMIT 1) AS last
    WHERE id = 1 AND (horizon_epoch, horizon_sequence) < (last.epoch, last.sequence)
)
SELECT count(*) FROM gone`
)

// ErrOtherStream says that rows were published to another incarnation of the stream than the one
// that the journal follows. They stay in the outbox.
var ErrOtherStream = errors.New("the journal follows another incarnation of the stream")

// Receipt says that JetStream has acknowledged all messages of a row.
type Receipt struct {
	// Row is what was published.
	Row *Row
	// Sequences are the places of its Partitions in the stream.
	Sequences []uint64
}

// Published is rows that are certainly in one incarnation of the stream.
type Published struct {
	// Epoch is the incarnation.
	Epoch uint64
	// Receipts are the rows.
	Receipts []Receipt
}

// Retire moves published rows from the outbox to the journal, or fails with ErrOtherStream. The
// commit does not wait for the disk: a row that comes back after a crash is published again under
// the same message ids.
func (s *Store) Retire(ctx context.Context, p Published) error {
	err := s.retry(ctx, func(conn *pgx.Conn) error {
		b := &pgx.Batch{}
		b.Queue(sqlBegin)
		b.Queue(sqlNoWait)
		return retire(ctx, conn, b, p)
	})
	if err != nil {
		return fmt.Errorf("retire %d outbox rows: %w", len(p.Receipts), err)
	}
	return nil
}

// retire sends b with what moves the rows behind it, and commits. The journal's lock comes after
// those of the rows, which a sweeper may hold for seconds.
func retire(ctx context.Context, conn *pgx.Conn, b *pgx.Batch, p Published) error {
	var ids, sequences []int64
	var partitions []int32
	var batches [][]byte
	for _, r := range p.Receipts {
		ids = append(ids, r.Row.ID)
		for i, message := range r.Row.Partitions {
			sequences = append(sequences, int64(r.Sequences[i]))
			partitions, batches = append(partitions, int32(message.GetPartition())), append(batches, message.GetBatch())
		}
	}
	var followed uint64
	b.Queue(sqlDeleteRows, ids)
	lockSet{journalLock: false}.queue(b)
	b.Queue(sqlJournalEpoch).QueryRow(func(row pgx.Row) error { return row.Scan(&followed) })
	if err := conn.SendBatch(ctx, b).Close(); err != nil {
		return err
	}
	if followed != p.Epoch {
		return ErrOtherStream // withConn rolls back
	}
	end := &pgx.Batch{}
	end.Queue(sqlInsertJournal, p.Epoch, sequences, partitions, batches)
	end.Queue(sqlCommit)
	return conn.SendBatch(ctx, end).Close()
}

// FollowStream has the journal take messages of the stream's present incarnation, and of no other
// any more; it returns which that is. head asks NATS for it. It is called under the journal's lock,
// so that no answer that was delayed opens again what readers take for complete.
func (s *Store) FollowStream(ctx context.Context, head func(context.Context) (bus.State, error)) (uint64, error) {
	var followed uint64
	err := s.inTx(ctx, lockSet{journalLock: true}, func(conn *pgx.Conn) error {
		if err := conn.QueryRow(ctx, sqlJournalEpoch).Scan(&followed); err != nil {
			return err
		}
		state, err := head(ctx)
		epoch := state.Epoch
		if err != nil || epoch == followed {
			return err
		}
		b := &pgx.Batch{}
		b.Queue(sqlFollowEpoch, epoch)
		if followed == 0 || epoch < followed || state.Restored {
			// The journal is new, or the stream is from a backup or a clock that is late: what it has had so
			// far is not known.
			b.Queue(sqlSetHorizon, epoch, state.LastSeq)
			b.Queue(sqlForgetLaterEpochs, epoch)
		}
		followed = epoch
		return conn.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return 0, fmt.Errorf("follow the stream: %w", err)
	}
	return followed, nil
}

// TrimJournal forgets those of the first limit messages that are older than kept, and returns how
// many they were. It forgets none while the stream's incarnation is younger than that: this is when
// they are needed, however long NATS was away.
func (s *Store) TrimJournal(ctx context.Context, kept time.Duration, limit int) (forgotten int, err error) {
	if err := s.pool.QueryRow(ctx, sqlTrimJournal, kept.Seconds(), limit).Scan(&forgotten); err != nil {
		return 0, fmt.Errorf("trim the journal: %w", err)
	}
	return forgotten, nil
}
