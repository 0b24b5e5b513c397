package commitlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// codeOutdated is the SQLSTATE with which commitlog.advance refuses a move.
const codeOutdated = "AP001"

// Message is one event or audit record from the log. Exactly one of Envelope and Audit is set.
type Message struct {
	// Time is when the message was written, by the database's clock.
	Time time.Time
	// Envelope is a committed event. Its header has the event's own fields, the community, the
	// channel, seq and traceparent.
	Envelope *commonv1.Envelope
	// Origin is the origin that was stored with the event; see origin.Of.
	Origin origin.Origin
	// Removed is set if the event was replaced or deleted before it was read. That can also happen to
	// any other event while the batch is being handled.
	Removed bool
	// Due is set if the entry only says that a stored reminder (NIP-ER) has come due. Envelope.Raw is then
	// nil. A consumer gets such entries only if its Kinds list nostr.KindReminder.
	Due bool
	// Audit is an audit record.
	Audit *busv1.AuditRecord

	err error // set by DeadLetter
}

// DeadLetter sets the message aside in commitlog.dead_letters when the cursor moves. Use it only if
// the message itself cannot be processed, and before Batch.Move. err must not be nil.
func (m *Message) DeadLetter(err error) { m.err = err }

// Batch is the part of one community's log that follows a consumer's cursor: up to 1,000 entries,
// or about 1 MiB. Audit records of the relay, and of deleted communities, also come in batches.
type Batch struct {
	Community tenant.ID
	// Messages are in commit order, except that requeued dead letters come late. The list is empty
	// only if Gap is set.
	Messages []*Message
	// Gap is set if earlier messages exceeded the log's maximum retention before they were processed.
	Gap bool

	span    span
	entries []*entry
	more    bool // the log continues after this batch
	moved   bool // the handler has taken on the move
}

// span is the range of the log that a batch covers, and who read it.
type span struct {
	Consumer  string    `json:"consumer"`
	Replica   int64     `json:"replica"`
	Epoch     int64     `json:"history"`
	Community tenant.ID `json:"community"`
	// After is nil if the community has no cursor.
	After   *int64 `json:"after"`
	Upto    int64  `json:"upto"`
	Dropped int64  `json:"dropped,omitempty"`
}

// entry is a row of the log. It holds an event, several audit records or nothing.
type entry struct {
	seq      int64
	record   int64 // ID in commitlog.audit_records, or 0
	letter   int64 // ID in commitlog.dead_letters, or 0
	time     time.Time
	records  []byte // the encoded audit records; nil for an event
	messages []*Message
	err      error // makes the whole entry a dead letter
}

type deadLetter struct {
	Seq     int64     `json:"seq"`
	Records []byte    `json:"records"`
	Time    time.Time `json:"time"`
	Error   string    `json:"error"`
}

// Move returns the argument of the SQL function commitlog.advance(jsonb), for a handler that moves
// the cursor in a statement of its own:
//
//	WITH inserted AS (INSERT INTO ...) SELECT commitlog.advance($1)
//
// The function returns true, or fails the transaction if the batch is out of date. A handler that
// has called Move must commit a call of the function before it returns nil.
func (b *Batch) Move() string {
	b.moved = true
	move := struct {
		span
		Records []int64      `json:"records,omitempty"`
		Letters []int64      `json:"letters,omitempty"`
		Dead    []deadLetter `json:"dead,omitempty"`
	}{span: b.span, Dead: b.deadLetters()}
	for _, e := range b.entries {
		if e.record != 0 {
			move.Records = append(move.Records, e.record)
		}
		if e.letter != 0 {
			move.Letters = append(move.Letters, e.letter)
		}
	}
	data, _ := json.Marshal(move) // it has no value that could fail
	return string(data)
}

var sqlAdvance = stmt.Exec1[string](`SELECT commitlog.advance($1)`)

// Advance moves the cursor in tx. Calling it first makes a competing replica wait and then fail,
// before it has done any work. It does nothing for a Batch that no Consumer has read.
func (b *Batch) Advance(ctx context.Context, tx pgx.Tx) error {
	if b.span.Consumer == "" {
		return nil
	}
	if _, err := sqlAdvance(b.Move()).Exec(ctx, tx); err != nil {
		return fmt.Errorf("move cursor: %w", err)
	}
	return nil
}

// Keep shortens the batch to its first n messages, and any audit records that were written with
// the last of them. The rest comes in the next batch. n must be positive. Call it before Move.
func (b *Batch) Keep(n int) {
	for i, e := range b.entries {
		n -= len(e.messages)
		if n <= 0 && i+1 < len(b.entries) {
			first, _ := b.split(i + 1)
			*b = *first
			return
		}
	}
}

func newBatch(s span, entries []*entry, more bool) *Batch {
	b := &Batch{Community: s.Community, Gap: s.Dropped > 0, span: s, entries: entries, more: more}
	for _, e := range entries {
		if e.err == nil {
			b.Messages = append(b.Messages, e.messages...)
		}
	}
	return b
}

// split divides b before the entry at index i, which must not be the first.
func (b *Batch) split(i int) (first, second *Batch) {
	head := b.span
	tail := b.span
	tail.Dropped = 0
	if b.span.After != nil {
		head.Upto = min(max(*b.span.After, b.entries[i-1].seq), b.span.Upto)
		tail.After = &head.Upto
	}
	return newBatch(head, slices.Clip(b.entries[:i]), true), newBatch(tail, b.entries[i:], b.more)
}

func (b *Batch) deadLetters() []deadLetter {
	var dead []deadLetter
	add := func(e *entry, records []byte, err error) {
		// The error may contain client input. Quoting escapes the bytes that Postgres rejects.
		dead = append(dead, deadLetter{Seq: e.seq, Records: records, Time: e.time, Error: fmt.Sprintf("%.500q", err)})
	}
	for _, e := range b.entries {
		if e.err != nil {
			add(e, e.records, e.err)
			continue
		}
		for _, m := range e.messages {
			if m.err == nil {
				continue
			}
			var records []byte
			if m.Audit != nil {
				records, _ = proto.Marshal(&busv1.AuditBatch{Records: []*busv1.AuditRecord{m.Audit}}) // it was decoded
			}
			add(e, records, m.err)
		}
	}
	return dead
}

// sqlState returns the SQLSTATE of err, or "".
func sqlState(err error) string {
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pg.Code
	}
	return ""
}
