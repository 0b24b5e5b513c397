package store

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/fault"
)

// Bounds of a page of the journal: messages of any partition that are looked at, and bytes of those
// that are returned.
const (
	journalMessages = 1024
	journalBytes    = 1 << 20
)

// journalState is which incarnation of the stream the journal follows, and after where it has
// forgotten nothing.
//
// Index: journal_state_pkey.
const journalState = `SELECT epoch, horizon_epoch, horizon_sequence FROM ingest.journal_state WHERE id = 1`

// journalPage lists the messages after ($1, $2) up to ($3, $4), those of partition $5 with what
// they hold, up to where that is more than $7 bytes. The others show that none is missing.
//
// Index: journal_pkey.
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

// Position is the place of a message in the stream of committed events.
type Position struct{ Epoch, Sequence uint64 }

// Compare orders positions as the stream does.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Sequence, q.Sequence))
}

// Message is one of the journal.
type Message struct {
	Position
	// Batch is what it holds; nil if it is of another partition than was asked for.
	Batch []byte
}

// Journal returns the next messages after a position and up to a later one, none when there are no
// more. Within one epoch none is left out. The error is NotFound when some will never be there,
// Overloaded while they may yet come (ADR 0023).
func (s *Store) Journal(ctx context.Context, partition uint32, after, upto Position) ([]Message, error) {
	var page []Message
	var followed uint64
	var horizon Position
	err := s.read(ctx, func(ctx context.Context, conn *pgx.Conn, _ session) error {
		return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly},
			func(tx pgx.Tx) error {
				if err := tx.QueryRow(ctx, journalState).Scan(&followed, &horizon.Epoch, &horizon.Sequence); err != nil {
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
		return nil, fault.New(fault.NotFound, "the journal does not reach back so far")
	case followed < upto.Epoch:
		return nil, fault.New(fault.Overloaded, "ingest has yet to see the new stream")
	case after.Epoch < upto.Epoch, len(page) > 0 && page[len(page)-1].Sequence == after.Sequence+uint64(len(page)):
		return page, nil
	case followed > upto.Epoch:
		return nil, fault.New(fault.NotFound, "messages of a stream that was lost are missing")
	default:
		return nil, fault.New(fault.Overloaded, "ingest has yet to write down what it has published")
	}
}
