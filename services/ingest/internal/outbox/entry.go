package outbox

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// sqlAppend stores a batch and queues it for JetStream and for each interested consumer.
const sqlAppend = `
WITH batch AS (
    INSERT INTO commitlog.batches (audit) VALUES ($1::bytea) RETURNING id, created_at
), messages AS (
    INSERT INTO commitlog.messages (batch_id, partition, envelopes)
    SELECT batch.id, m.* FROM batch, unnest($2::integer[], $3::bytea[]) AS m
), outbox AS (
    INSERT INTO ingest.outbox (batch_id) SELECT id FROM batch WHERE cardinality($2) > 0 AND NOT $4
), deliveries AS (
    INSERT INTO commitlog.deliveries (consumer, batch_id)
    SELECT c.name, batch.id FROM batch, commitlog.consumers c
    WHERE (c.wants_envelopes AND cardinality($2) > 0 AND (c.wants_imports OR NOT $4))
        OR (c.wants_audit AND $1 IS NOT NULL)
)
SELECT id, created_at FROM batch`

// ErrTooLarge is returned when one partition's envelopes do not fit in a NATS message.
var ErrTooLarge = errors.New("envelopes exceed the maximum NATS message size")

// Message is the JetStream message for one partition.
type Message struct {
	Partition uint32
	// Data is an encoded busv1.EnvelopeBatch.
	Data []byte
}

// Row is a committed batch that is waiting to be published.
type Row struct {
	// ID is the batch's ID in the commit log. A restored database can reuse IDs, but not with the same
	// CreatedAt.
	ID int64
	// CreatedAt is the start time of the transaction.
	CreatedAt time.Time
	// Messages are sorted by partition.
	Messages []Message
}

// Size returns the total size of the row's messages in bytes.
func (r *Row) Size() int {
	n := 0
	for _, m := range r.Messages {
		n += len(m.Data)
	}
	return n
}

// Entry collects the envelopes and audit records of one transaction. The zero value is ready to
// use.
type Entry struct {
	// Imported sends the envelopes only to the consumers that want imports, and not to JetStream.
	Imported bool

	envelopes map[uint32][]*commonv1.Envelope
	audit     []*busv1.AuditRecord
}

// AddEnvelope appends an envelope to a partition's message.
func (e *Entry) AddEnvelope(partition uint32, envelope *commonv1.Envelope) {
	if e.envelopes == nil {
		e.envelopes = map[uint32][]*commonv1.Envelope{}
	}
	e.envelopes[partition] = append(e.envelopes[partition], envelope)
}

// AddAudit appends audit records. Their strings must be valid UTF-8.
func (e *Entry) AddAudit(records ...*busv1.AuditRecord) { e.audit = append(e.audit, records...) }

// Messages encodes the envelopes as one message per partition, sorted by partition.
func (e *Entry) Messages() ([]Message, error) {
	messages := make([]Message, 0, len(e.envelopes))
	for _, partition := range slices.Sorted(maps.Keys(e.envelopes)) {
		data, err := proto.Marshal(&busv1.EnvelopeBatch{Envelopes: e.envelopes[partition]})
		if err != nil {
			return nil, fmt.Errorf("encode envelopes: %w", err)
		}
		messages = append(messages, Message{Partition: partition, Data: data})
	}
	return messages, nil
}

// Queue adds a statement to b that appends the entry to the commit log, unless the entry is empty.
// It returns ErrTooLarge if a message exceeds maxBytes; 0 means no limit.
//
// The returned row is filled in when b is sent. Pass it to Publisher.Publish after the commit. It
// is nil if the entry has no envelopes to publish.
func (e *Entry) Queue(b *pgx.Batch, maxBytes int) (*Row, error) {
	messages, err := e.Messages()
	if err != nil {
		return nil, err
	}
	partitions := make([]uint32, len(messages))
	data := make([][]byte, len(messages))
	for i, m := range messages {
		if !e.Imported && maxBytes > 0 && len(m.Data) > maxBytes {
			return nil, ErrTooLarge
		}
		partitions[i] = m.Partition
		data[i] = m.Data
	}
	var audit []byte
	if len(e.audit) > 0 {
		if audit, err = proto.Marshal(&busv1.AuditBatch{Records: e.audit}); err != nil {
			return nil, fmt.Errorf("encode audit records: %w", err)
		}
	}
	var row *Row
	switch {
	case e.Imported:
		// Separate batches, because a consumer that wants the audit records would also get the envelopes.
		b.Queue(sqlAppend, nil, partitions, data, true)
		b.Queue(sqlAppend, audit, partitions[:0], data[:0], true)
	case len(messages) > 0:
		row = &Row{Messages: messages}
		b.Queue(sqlAppend, audit, partitions, data, false).QueryRow(func(r pgx.Row) error {
			return r.Scan(&row.ID, &row.CreatedAt)
		})
	case audit != nil:
		b.Queue(sqlAppend, audit, partitions, data, false)
	}
	return row, nil
}
