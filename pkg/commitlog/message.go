package commitlog

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Message is one event or audit record from the log. Exactly one of Envelope and Audit is set.
type Message struct {
	// Key is an idempotency key. It is the same on every redelivery and is never reused, even after a
	// database restore.
	Key string
	// Time is the start time of the transaction, by the database's clock.
	Time time.Time
	// Envelope is a committed event. It may have been replaced or deleted since.
	Envelope *commonv1.Envelope
	// Audit is an audit record.
	Audit *busv1.AuditRecord

	item int32 // index within the batch
	err  error // set by Retry and DeadLetter
	dead bool
}

// Retry asks for the message to be redelivered with backoff. Retries never turn into dead letters,
// however long an outage lasts. err must not be nil.
func (m *Message) Retry(err error) {
	m.err = err
	m.dead = false
}

// DeadLetter records the message in commitlog.dead_letters and stops delivering it. Use it only if
// the message itself can never be processed. err must not be nil.
func (m *Message) DeadLetter(err error) {
	m.err = err
	m.dead = true
}

// delivery is a leased batch. Its exported fields are the columns of sqlLease.
type delivery struct {
	BatchID    int64
	Attempt    int32
	Items      []int32 // items to process; nil means all
	CreatedAt  time.Time
	Audit      []byte
	Partitions []struct {
		Partition uint32
		Envelopes []byte
	}
	History int64 // postgres.HistoryID at the time of the lease

	messages []*Message
}

// decode fills in d.messages. A payload that cannot be decoded becomes one dead letter.
func (d *delivery) decode() {
	var item int32
	for _, p := range d.Partitions {
		var batch busv1.EnvelopeBatch
		if err := proto.Unmarshal(p.Envelopes, &batch); err != nil {
			d.add(&Message{item: item, err: fmt.Errorf("decode partition %d: %w", p.Partition, err), dead: true})
			item++
			continue
		}
		for _, e := range batch.GetEnvelopes() {
			// Skip the copies that exist only for live delivery: channel state on the global topic, and
			// reminders that have come due.
			if h := e.GetHeader(); h.GetDueAt() == 0 {
				d.add(&Message{item: item, Envelope: e})
			}
			item++
		}
	}
	// Audit records count down from -1, so their keys do not depend on whether the consumer also reads
	// envelopes.
	var audit busv1.AuditBatch
	if err := proto.Unmarshal(d.Audit, &audit); err != nil {
		d.add(&Message{item: -1, err: fmt.Errorf("decode audit records: %w", err), dead: true})
		return
	}
	for i, record := range audit.GetRecords() {
		d.add(&Message{item: int32(-1 - i), Audit: record})
	}
}

func (d *delivery) add(m *Message) {
	if d.Items == nil || slices.Contains(d.Items, m.item) {
		m.Key = fmt.Sprintf("%d.%d.%d", d.CreatedAt.UnixMicro(), d.BatchID, m.item)
		m.Time = d.CreatedAt
		d.messages = append(d.messages, m)
	}
}
