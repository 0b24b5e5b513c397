package store

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// nonceLen is the length of a nonce in base32 characters (80 bits).
const nonceLen = 16

// recordProgress completes a statement that defines "appended". Its parameters are those of progress.
const recordProgress = `, forwarded AS (
    INSERT INTO commitlog.audit_records (community_id, after_seq, created_at, records)
    SELECT 0, 0, unnest(@times::timestamptz[]), unnest(@records::bytea[]) FROM appended WHERE ok)
SELECT CASE WHEN ok AND @move::jsonb IS NOT NULL THEN commitlog.advance(@move) ELSE ok END FROM appended`

type appendArgs struct {
	progress
	block
	Community          tenant.ID
	PreviousNote, Note string
	FirstHash          int64
	Hashes             []byte
	Keys               []string
}

// sqlAppend returns false if the log has changed since the previous note.
var sqlAppend = stmt.Query[appendArgs, bool](`
WITH appended AS (
    SELECT audit.append(@community, @previous_note, @first_hash, @first_seq, @size, @note, @hashes, @pruned_before,
        @actions, @entries, @keys) AS ok)` + recordProgress)

var sqlAppendNothing = stmt.Exec[progress](`WITH appended AS (SELECT true AS ok)` + recordProgress)

// errOutdated means that a log has changed since it was loaded.
var errOutdated = errors.New("the log has changed")

// Record is an action to append. Its Community field is ignored.
type Record struct {
	*busv1.AuditRecord
	// Key, if set, is an idempotency key. A log remembers it for at least KeyRetention.
	Key  string
	Time time.Time
}

// NewRecord returns a record of an action that the audit service itself takes now.
func NewRecord(action string, details map[string]string) Record {
	return Record{AuditRecord: &busv1.AuditRecord{Action: action, Details: details}, Time: time.Now()}
}

// progress is what commits together with an append. The zero value is nothing.
type progress struct {
	Move *string // see commitlog.Batch.Move
	// The times and the encodings of the records to queue for the relay-wide log.
	Times   []time.Time
	Records [][]byte
}

// tip is the end of a log. It is never modified.
type tip struct {
	*Log
	tree auditlog.Frontier
	last tlog.Hash // of the last entry
}

// Append adds records to a log in order, as one block, skipping those whose keys it already has. It
// returns ErrNotFound for a deleted community.
func (s *Store) Append(ctx context.Context, community tenant.ID, records ...Record) error {
	if err := s.append(ctx, community, records, progress{}); err != nil {
		return fmt.Errorf("append to the audit log of community %d: %w", community, err)
	}
	return nil
}

// Consume appends one or more records without keys, or discards them if the community was deleted.
// The same statement applies move, a result of commitlog.Batch.Move, and queues forward for RelayLog.
func (s *Store) Consume(ctx context.Context, community tenant.ID, records, forward []Record, move string) error {
	p := progress{Move: &move}
	for _, r := range forward {
		data, err := proto.Marshal(&busv1.AuditBatch{Records: []*busv1.AuditRecord{r.AuditRecord}})
		if err != nil {
			return fmt.Errorf("encode record: %w", err)
		}
		p.Times = append(p.Times, r.Time)
		p.Records = append(p.Records, data)
	}
	err := s.append(ctx, community, records, p)
	if errors.Is(err, ErrNotFound) {
		_, err = sqlAppendNothing(p).Exec(ctx, s.DB)
	}
	if err != nil {
		return fmt.Errorf("append to the audit log of community %d: %w", community, err)
	}
	return nil
}

// append retries for as long as other writers extend the log first. If this replica made the last
// append and there are no keys to look up, it takes one statement.
func (s *Store) append(ctx context.Context, community tenant.ID, records []Record, p progress) error {
	hasKeys := slices.ContainsFunc(records, func(r Record) bool { return r.Key != "" })
	if t, ok := s.tips.Get(community); ok && len(records) > 0 && !hasKeys {
		if err := s.extend(ctx, t, records, p); !errors.Is(err, errOutdated) {
			return err
		}
	}
	for refused := (*Log)(nil); ; {
		l, err := s.load(ctx, community)
		if err != nil {
			return err
		}
		if refused != nil && l.Note == refused.Note && l.epoch == refused.epoch {
			return fmt.Errorf("%w: there are rows after the checkpoint of size %d", ErrCorrupt, l.Size)
		}
		if err := s.extendLoaded(ctx, l, records, p); !errors.Is(err, errOutdated) {
			return err
		}
		refused = l
	}
}

// extendLoaded is like extend, for a log whose end has not been verified.
func (s *Store) extendLoaded(ctx context.Context, l *Log, records []Record, p progress) error {
	records, err := l.deduplicate(ctx, records)
	if err != nil {
		return err
	}
	t := tip{Log: l}
	if t.tree, t.last, err = l.tip(ctx); err != nil {
		return err
	}
	// Signing on top of an unverified tree would silently endorse a rewritten database. Refusing would
	// let an attacker, or a key rotation, stop the log. So the log continues and says what happened.
	if head, err := l.Open(); err != nil || head.Size != t.tree.Size || head.Root != t.tree.Root() {
		records = slices.Insert(records, 0, NewRecord(auditlog.LogResigned, map[string]string{"key": l.Key}))
	}
	if len(records) == 0 {
		return postgres.AwaitReplication(ctx, s.DB, l.epoch)
	}
	return s.extend(ctx, t, records, p)
}

// extend appends records after t, or returns errOutdated.
func (s *Store) extend(ctx context.Context, t tip, records []Record, p progress) error {
	next := tip{Log: new(*t.Log), tree: t.tree, last: t.last}
	next.tree.Hashes = slices.Clone(t.tree.Hashes)
	entries := make([]auditlog.Entry, len(records))
	nodes := make([]byte, 0, 2*len(records)*tlog.HashSize)
	var keys []string
	for i, r := range records {
		e := &entries[i]
		*e = r.entry()
		e.Log = t.Name
		e.Seq = next.tree.Size
		e.Prev = next.last
		e.Hash = e.Sum()
		next.last = e.Hash
		for _, node := range next.tree.Append(e.Hash) {
			nodes = append(nodes, node[:]...)
		}
		if r.Key != "" {
			keys = append(keys, r.Key)
		}
	}
	next.Size = next.tree.Size
	b, err := encodeBlock(entries)
	if err != nil {
		return err
	}
	if next.Note, err = t.sign(&next.tree); err != nil {
		return fmt.Errorf("sign checkpoint: %w", err)
	}
	previous := t.Note
	if t.Size == 0 { // the checkpoint of an empty log is not stored
		previous = ""
	}
	appended, err := sqlAppend(appendArgs{
		progress: p, block: b, Community: t.community, PreviousNote: previous, Note: next.Note,
		FirstHash: tlog.StoredHashCount(t.Size), Hashes: nodes, Keys: keys,
	}).One(ctx, s.DB)
	if postgres.IsUniqueViolation(err) || err == nil && !appended {
		return errOutdated
	}
	if err != nil {
		return fmt.Errorf("insert entries: %w", err)
	}
	s.tips.Add(t.community, next)
	if s.OnAppend != nil {
		s.OnAppend(ctx, entries)
	}
	return nil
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

var sqlExistingKeys = stmt.Query2[tenant.ID, []string, []string](`
SELECT array_agg(q.key) FROM unnest($2::text[]) AS q (key)
WHERE (SELECT true FROM audit.recent_keys WHERE community_id = $1 AND key = q.key)`)

// deduplicate returns a copy of records without the keys that are repeated or already in the log.
func (l *Log) deduplicate(ctx context.Context, records []Record) ([]Record, error) {
	var keys, existing []string
	for _, r := range records {
		if r.Key != "" {
			keys = append(keys, r.Key)
		}
	}
	if len(keys) > 0 {
		if err := sqlExistingKeys(l.community, keys).Scan(ctx, l.db, &existing); err != nil {
			return nil, fmt.Errorf("look up idempotency keys: %w", err)
		}
	}
	seen := make(map[string]bool, len(keys))
	for _, key := range existing {
		seen[key] = true
	}
	fresh := make([]Record, 0, len(records))
	for _, r := range records {
		if r.Key == "" || !seen[r.Key] {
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

// storable replaces the bytes that a block cannot hold, so that one record cannot block its batch.
func storable(s string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(s, "\x00", "\uFFFD"), "\uFFFD")
}
