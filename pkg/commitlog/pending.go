package commitlog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	// Returns the same columns as sqlLease.
	sqlPending = `
SELECT d.batch_id, d.attempts, d.items, b.created_at, CASE WHEN c.wants_audit THEN b.audit END,
    ARRAY(SELECT (partition, envelopes) FROM commitlog.messages m
        WHERE m.batch_id = d.batch_id AND c.wants_envelopes ORDER BY partition), 0::bigint
FROM commitlog.deliveries d
JOIN commitlog.batches b ON b.id = d.batch_id
JOIN commitlog.consumers c ON c.name = d.consumer
WHERE d.consumer = $1 AND d.batch_id > $2 ORDER BY d.batch_id LIMIT $3`

	sqlEnqueue = `
WITH batch AS (INSERT INTO commitlog.batches (audit) VALUES ($2) RETURNING id),
message AS (INSERT INTO commitlog.messages SELECT id, $3, $4 FROM batch WHERE length($4::bytea) > 0)
INSERT INTO commitlog.deliveries (consumer, batch_id) SELECT $1, id FROM batch`
)

// Pending calls fn for each message that a consumer has not acknowledged, oldest first, without
// leasing it. fn may use tx.
func Pending(ctx context.Context, tx pgx.Tx, consumer string, fn func(*Message) error) error {
	for after := int64(0); ; {
		rows, _ := tx.Query(ctx, sqlPending, consumer, after, maxBatches) // CollectRows reports the error
		page, err := pgx.CollectRows(rows, pgx.RowToAddrOfStructByPos[delivery])
		if err != nil {
			return fmt.Errorf("read pending batches: %w", err)
		}
		if len(page) == 0 {
			return nil
		}
		for _, d := range page {
			after = d.BatchID
			d.decode()
			for _, m := range d.messages {
				if m.dead {
					continue
				}
				if err := fn(m); err != nil {
					return err
				}
			}
		}
	}
}

// Enqueue appends m to the log for one consumer, with a new Key and Time. It is not published live.
func Enqueue(ctx context.Context, tx pgx.Tx, consumer string, m *Message) (err error) {
	var audit, envelopes []byte
	if m.Audit != nil {
		audit, err = proto.Marshal(&busv1.AuditBatch{Records: []*busv1.AuditRecord{m.Audit}})
	} else {
		var batch busv1.EnvelopeBatch
		batch.Envelopes = append(batch.Envelopes, m.Envelope)
		envelopes, err = proto.Marshal(&batch)
	}
	if err == nil {
		_, err = tx.Exec(ctx, sqlEnqueue, consumer, audit, 0, envelopes)
	}
	if err != nil {
		return fmt.Errorf("enqueue message: %w", err)
	}
	return nil
}
