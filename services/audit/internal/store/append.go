package store

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/apiary-relay/apiary/pkg/auditlog"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/tenant"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	// maxBatch is the maximum number of entries per statement.
	maxBatch = 4096
	// nonceLen is the length of a nonce in base32 characters (80 bits).
	nonceLen = 16
)

// Record is an action to append. Its Community field is ignored.
type Record struct {
	*busv1.AuditRecord
	// Key is the idempotency key, which is unique within a log.
	Key  string
	Time time.Time
}

// NewRecord returns a record of an action that the audit service itself takes now.
func NewRecord(action string, details map[string]string) Record {
	return Record{&busv1.AuditRecord{Action: action, Details: details}, rand.Text(), time.Now()}
}

// Append adds records to a log in order, skipping those whose keys it already has. After an error,
// a prefix of them may have been appended. It returns ErrNotFound for a deleted community.
func (s *Store) Append(ctx context.Context, community tenant.ID, records ...Record) error {
	for batch := range slices.Chunk(records, maxBatch) {
		if err := s.appendBatch(ctx, community, batch); err != nil {
			return fmt.Errorf("append to the audit log of community %d: %w", community, err)
		}
	}
	return nil
}

// appendBatch retries for as long as other writers extend the log first.
func (s *Store) appendBatch(ctx context.Context, community tenant.ID, records []Record) error {
	for conflictAt := int64(-1); ; {
		l, err := s.load(ctx, community)
		if err != nil {
			return err
		}
		if l.Size == conflictAt {
			return fmt.Errorf("%w: there are rows after the checkpoint of size %d", ErrCorrupt, l.Size)
		}
		entries, err := l.extend(ctx, records)
		if postgres.IsUniqueViolation(err) {
			conflictAt = l.Size
			continue
		}
		if err == nil && len(entries) == 0 {
			return postgres.AwaitReplication(ctx, s.DB, l.history)
		}
		if err == nil && s.OnAppend != nil {
			s.OnAppend(ctx, entries)
		}
		return err
	}
}

// extend appends records at l.Size. It fails with a unique violation if l is out of date.
func (l *Log) extend(ctx context.Context, records []Record) ([]auditlog.Entry, error) {
	records, err := l.deduplicate(ctx, records)
	if err != nil {
		return nil, err
	}
	tree, prev, err := l.tip(ctx)
	if err != nil {
		return nil, err
	}
	// Signing on top of an unverified tree would silently endorse a rewritten database. Refusing would
	// let an attacker, or a key rotation, stop the log. So the log continues and says what happened.
	if head, err := l.Open(); err != nil || head.Size != tree.Size || head.Root != tree.Root() {
		records = slices.Insert(records, 0, NewRecord(auditlog.LogResigned, map[string]string{"key": l.Key}))
	}
	if len(records) == 0 {
		return nil, nil
	}
	entries := make([]auditlog.Entry, len(records))
	nodes := make([]byte, 0, 2*len(records)*tlog.HashSize)
	for i, r := range records {
		e := &entries[i]
		*e = r.entry()
		e.Log = l.Name
		e.Seq = tree.Size
		e.Prev = prev
		e.Hash = e.Sum()
		prev = e.Hash
		for _, node := range tree.Append(e.Hash) {
			nodes = append(nodes, node[:]...)
		}
	}
	signed, err := l.sign(&tree)
	if err != nil {
		return nil, fmt.Errorf("sign checkpoint: %w", err)
	}
	return entries, l.insert(ctx, signed, nodes, records, entries)
}

// tip returns the tree's frontier and the last entry's hash. The frontier is computed from that
// hash, so checking the root also authenticates it.
func (l *Log) tip(ctx context.Context) (tree auditlog.Frontier, last tlog.Hash, err error) {
	if l.Size == 0 {
		return tree, last, nil
	}
	if tree, err = l.frontier(ctx, l.Size-1); err != nil {
		return tree, last, err
	}
	leaf, err := l.Hashes(ctx)([]int64{tlog.StoredHashIndex(0, l.Size-1)})
	if err != nil {
		return tree, last, err
	}
	tree.Append(leaf[0])
	return tree, leaf[0], nil
}

// The query omits community_id from its WHERE clause so that it cannot scan the primary key.
const sqlExistingKeys = `
SELECT array_agg(idempotency_key) FILTER (WHERE community_id = $1)
FROM audit.entries WHERE idempotency_key = ANY (ARRAY(SELECT unnest($2::text[])))`

// deduplicate returns a copy of records without the keys that are repeated or already in the log.
func (l *Log) deduplicate(ctx context.Context, records []Record) ([]Record, error) {
	var existing []string
	keys := column(records, func(r *Record) string { return r.Key })
	if err := l.db.QueryRow(ctx, sqlExistingKeys, replan, l.community, keys).Scan(&existing); err != nil {
		return nil, fmt.Errorf("look up idempotency keys: %w", err)
	}
	seen := make(map[string]bool, len(records))
	for _, key := range existing {
		seen[key] = true
	}
	fresh := make([]Record, 0, len(records))
	for _, r := range records {
		if !seen[r.Key] {
			seen[r.Key] = true
			fresh = append(fresh, r)
		}
	}
	return fresh, nil
}

// entry converts r to an entry that has no position yet.
func (r Record) entry() auditlog.Entry {
	e := auditlog.Entry{
		Time: r.Time, Action: storable(r.GetAction()), Actor: hex.EncodeToString(r.GetActor()),
		ObjectType: storable(r.GetObjectType()), ObjectID: storable(r.GetObjectId()), Channel: storable(r.GetChannel()),
		EventID: hex.EncodeToString(r.GetEventId()), Nonce: rand.Text()[:nonceLen],
		Details: make(map[string]string, len(r.GetDetails())),
	}
	for key, value := range r.GetDetails() {
		e.Details[storable(key)] = storable(value)
	}
	return e
}

// storable replaces the bytes that Postgres rejects, so that one record cannot block its batch.
func storable(s string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(s, "\x00", "\uFFFD"), "\uFFFD")
}

// The entries depend on the checkpoint row, so a writer that lost a race fails before inserting
// any.
const sqlInsert = `
WITH checkpoint AS (
    INSERT INTO audit.checkpoints (community_id, first_hash, size, note, hashes) VALUES ($1, $2, $3, $4, $5)
    RETURNING community_id
)
INSERT INTO audit.entries (community_id, idempotency_key, actor, event_id, seq, time, action, object_type, object_id,
    channel, details, nonce, prev, hash)
SELECT community_id, unnest($6::text[]), unnest($7::bytea[]), unnest($8::bytea[]), unnest($9::bigint[]),
    unnest($10::timestamptz[]), unnest($11::text[]), unnest($12::text[]), unnest($13::text[]), unnest($14::text[]),
    unnest($15::text[])::json, unnest($16::text[]), unnest($17::bytea[]), unnest($18::bytea[])
FROM checkpoint`

func (l *Log) insert(
	ctx context.Context, signed string, nodes []byte, records []Record, entries []auditlog.Entry,
) error {
	_, err := l.db.Exec(ctx, sqlInsert,
		l.community, tlog.StoredHashCount(l.Size), l.Size+int64(len(entries)), signed, nodes,
		column(records, func(r *Record) string { return r.Key }),
		column(records, (*Record).GetActor),
		column(records, (*Record).GetEventId),
		column(entries, func(e *auditlog.Entry) int64 { return e.Seq }),
		column(entries, func(e *auditlog.Entry) time.Time { return e.Time }),
		column(entries, func(e *auditlog.Entry) string { return e.Action }),
		column(entries, func(e *auditlog.Entry) string { return e.ObjectType }),
		column(entries, func(e *auditlog.Entry) string { return e.ObjectID }),
		column(entries, func(e *auditlog.Entry) string { return e.Channel }),
		column(entries, func(e *auditlog.Entry) []byte {
			details, _ := json.Marshal(e.Details) // a map of strings always marshals
			return details
		}),
		column(entries, func(e *auditlog.Entry) string { return e.Nonce }),
		column(entries, func(e *auditlog.Entry) []byte { return e.Prev[:] }),
		column(entries, func(e *auditlog.Entry) []byte { return e.Hash[:] }))
	if err != nil {
		return fmt.Errorf("insert entries: %w", err)
	}
	return nil
}

// column extracts one field of each row as an array parameter.
func column[R, T any](rows []R, field func(*R) T) pgtype.FlatArray[T] {
	values := make([]T, len(rows))
	for i := range rows {
		values[i] = field(&rows[i])
	}
	return values
}
