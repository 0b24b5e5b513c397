package store

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/fault"
)

// Limits of one journal page: positions scanned across all partitions, and payload bytes returned.
const (
	journalMessages = 1024
	journalBytes    = 1 << 20
)

// journalState reads the journal's current epoch and the position up to which it was trimmed.
//
// Index: journal_state_pkey.
const journalState = `SELECT epoch, horizon_epoch, horizon_sequence FROM ingest.journal_state WHERE id = 1`

// journalPage lists the positions after ($1, $2) through ($3, $4). It returns payloads only for
// partition $5, up to $7 bytes. The other rows prove that no sequence is missing.
//
// Index: journal_pkey, messages_pkey.
const journalPage = `
SELECT epoch, sequence, batch FROM (
    SELECT *, row_number() OVER w AS n, sum(coalesce(octet_length(batch), 0)) OVER w AS bytes FROM (
        SELECT epoch, sequence, CASE WHEN partition = $5 THEN envelopes END AS batch
        FROM ingest.journal j CROSS JOIN LATERAL (
            SELECT envelopes FROM commitlog.messages m
            WHERE m.batch_id = j.batch_id AND m.partition = j.partition OFFSET 0
        ) AS m
        WHERE (epoch, sequence) > ($1, $2) AND (epoch, sequence) <= ($3, $4)
        ORDER BY epoch, sequence LIMIT $6
    ) AS page WINDOW w AS (ORDER BY epoch, sequence)
) AS summed
WHERE n = 1 OR bytes <= $7
ORDER BY epoch, sequence`

// Position identifies a message in the EVENTS stream.
type Position struct{ Epoch, Sequence uint64 }

// Compare orders positions as the stream does.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Sequence, q.Sequence))
}

// Message is a journal entry.
type Message struct {
	Position
	// Batch is an encoded EnvelopeBatch, or nil if the message belongs to another partition.
	Batch []byte
}

// Journal returns the first page of messages in the range (after, upto]. Within one epoch, the page
// has no gaps. The error is fault.NotFound if messages are permanently missing, and
// fault.Overloaded if ingest may still record them.
func (s *Store) Journal(ctx context.Context, partition uint32, after, upto Position) ([]Message, error) {
	var page []Message
	var epoch uint64
	var horizon Position
	err := s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly},
			func(tx pgx.Tx) error {
				if err := tx.QueryRow(ctx, journalState).Scan(&epoch, &horizon.Epoch, &horizon.Sequence); err != nil {
					return fmt.Errorf("read the journal's state: %w", err)
				}
				rows, err := tx.Query(ctx, journalPage, after.Epoch, after.Sequence, upto.Epoch, upto.Sequence, partition,
					journalMessages, journalBytes)
				if err == nil {
					page, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Message])
				}
				if err != nil {
					return fmt.Errorf("read the journal: %w", err)
				}
				return nil
			})
	})
	switch {
	case err != nil:
		return nil, err
	case after.Compare(horizon) < 0:
		return nil, fault.New(fault.NotFound, "position is older than the journal's retention")
	case epoch < upto.Epoch:
		return nil, fault.New(fault.Overloaded, "ingest has not detected the new stream yet")
	case after.Epoch < upto.Epoch, len(page) > 0 && page[len(page)-1].Sequence == after.Sequence+uint64(len(page)):
		return page, nil
	case epoch > upto.Epoch:
		return nil, fault.New(fault.NotFound, "messages from a lost stream are missing")
	default:
		return nil, fault.New(fault.Overloaded, "ingest has not recorded these positions yet")
	}
}
