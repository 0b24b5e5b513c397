package store

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
)

const (
	// indexTimeout limits a transaction that writes to the full-text index. It allows for a batch of
	// the largest events.
	indexTimeout = 5 * time.Minute
	// batchBytes is the amount of text after which documents go into another statement.
	batchBytes = 512 << 10
)

var (
	// lockIndex serializes the writers of a community's documents. Each reads the events after taking
	// the lock, so a slow writer cannot bring back text that another has removed. The first key is
	// "text" in ASCII.
	lockIndex = `SELECT pg_advisory_xact_lock(x'74657874'::integer, hashint8($1))`

	// upsertDocuments skips events that no longer exist. It replaces documents only if $6 is true.
	//
	// Index: communities_pkey, events_time, documents_time.
	upsertDocuments = `
INSERT INTO search.documents AS d (community_id, created_at, channel_id, kind, author, id, edit_id, words)
SELECT $1, q.created_at, e.channel_id, e.kind, ('x' || encode(e.pubkey, 'hex'))::bit(32)::integer,
    q.id, q.edit_id, q.words
FROM unnest($2::bigint[], $3::bytea[], $4::bytea[], $5::text[]) AS q (created_at, id, edit_id, words)
CROSS JOIN LATERAL (
    SELECT e.channel_id, e.kind, e.pubkey FROM ingest.events e
    WHERE e.community_id = $1 AND e.created_at = q.created_at AND e.id = q.id OFFSET 0
) AS e
WHERE EXISTS (SELECT FROM ingest.communities c WHERE c.id = $1 AND c.deleting_at IS NULL)
ON CONFLICT (community_id, created_at, id) DO UPDATE SET edit_id = excluded.edit_id, words = excluded.words
WHERE $6 AND (d.edit_id, d.words) IS DISTINCT FROM (excluded.edit_id, excluded.words)`

	// currentVersions returns the newest edit, or else the original, of each event in $2 that has one
	// of the kinds $3. An edit must be in the same channel and by the author or the author's owner. It
	// may be dated up to a day before the original, to allow for clock skew.
	//
	// Index: event_ids_pkey, events_time, event_tags_value, agents_pkey.
	currentVersions = `
SELECT i.created_at, q.id, edit.id, coalesce(edit.raw, e.raw)
FROM (SELECT DISTINCT unnest($2::bytea[])) AS q (id)
CROSS JOIN LATERAL (
    SELECT i.created_at FROM ingest.event_ids i WHERE i.community_id = $1 AND i.id = q.id OFFSET 0
) AS i
CROSS JOIN LATERAL (
    SELECT e.pubkey, e.kind, e.channel_id, e.raw FROM ingest.events e
    WHERE e.community_id = $1 AND e.created_at = i.created_at AND e.id = q.id OFFSET 0
) AS e
LEFT JOIN LATERAL (
    SELECT t.id, x.raw FROM ingest.event_tags t
    CROSS JOIN LATERAL (
        SELECT x.pubkey, x.channel_id, x.raw FROM ingest.events x
        WHERE x.community_id = $1 AND x.created_at = t.created_at AND x.id = t.id OFFSET 0
    ) AS x
    WHERE t.community_id = $1 AND t.name = 'e' AND t.value = ingest.tag_key(q.id) AND t.kind = 40003
        AND t.created_at >= greatest(i.created_at, 0) - 86400 AND x.channel_id = e.channel_id
        AND (x.pubkey = e.pubkey OR x.pubkey = ` + access.OwnerOf("$1", "e.pubkey") + `)
    ORDER BY t.created_at DESC, t.id LIMIT 1
) AS edit ON true
WHERE e.kind = ANY ($3::integer[])
ORDER BY i.created_at`

	// deleteOrphans deletes those of the given documents whose event no longer exists.
	//
	// Index: events_time, documents_time.
	deleteOrphans = `
DELETE FROM search.documents WHERE ctid = ANY (ARRAY(
    SELECT (SELECT d.ctid FROM search.documents d
        WHERE d.community_id = $1 AND d.created_at = q.created_at AND d.id = q.id)
    FROM unnest($2::bigint[], $3::bytea[]) AS q (created_at, id)
    WHERE NOT EXISTS (SELECT FROM ingest.events e
        WHERE e.community_id = $1 AND e.created_at = q.created_at AND e.id = q.id OFFSET 0)))`

	// takeDeletions removes the deletions of one community from among the $1 oldest.
	//
	// Index: deletions_pkey.
	takeDeletions = `
WITH oldest AS MATERIALIZED (
    SELECT position, community_id FROM search.deletions ORDER BY position LIMIT $1 FOR UPDATE SKIP LOCKED
), taken AS (
    DELETE FROM search.deletions WHERE position = ANY (ARRAY(
        SELECT position FROM oldest WHERE community_id = (SELECT community_id FROM oldest LIMIT 1)))
    RETURNING community_id, created_at, id
)
SELECT coalesce(min(community_id), 0), array_agg(created_at), array_agg(id) FROM taken`

	// Index: documents_edit.
	editedDocuments = `SELECT array_agg(id) FROM search.documents WHERE edit_id = ANY ($2) AND community_id + 0 = $1`

	// Index: documents_time.
	purgeCommunity = `
DELETE FROM search.documents WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM search.documents WHERE community_id = $1 LIMIT $2))`
)

// Index adds newly committed events, which must be searchable or edits, to the full-text index. It
// is idempotent, and the order of calls does not matter.
func (s *Store) Index(ctx context.Context, community tenant.ID, events ...*nostr.Event) error {
	var docs []document
	var edited [][]byte
	seen := make(map[nostr.ID]bool, len(events))
	for _, e := range events {
		if e.Kind == nostr.KindMessageEdit {
			value, _ := e.Tags.First("e")
			if target, err := nostr.ParseID(value); err == nil {
				edited = append(edited, target[:])
			}
		} else if !seen[e.ID] {
			seen[e.ID] = true
			docs = append(docs, document{createdAt: e.CreatedAt, id: e.ID[:], words: fulltext.Document(e)})
		}
	}
	return s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		w, err := newIndexWriter(ctx, tx, community)
		if err != nil {
			return err
		}
		if err := w.upsert(ctx, docs, false); err != nil {
			return err
		}
		return w.refresh(ctx, edited)
	})
}

// ApplyDeletions removes the text of up to limit deleted events from the index and returns their
// number. A message whose edit was deleted reverts to its previous text.
func (s *Store) ApplyDeletions(ctx context.Context, limit int) (int, error) {
	var ids [][]byte
	err := s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		var community tenant.ID
		var times []int64
		if err := tx.QueryRow(ctx, takeDeletions, limit).Scan(&community, &times, &ids); err != nil || len(ids) == 0 {
			return err
		}
		w, err := newIndexWriter(ctx, tx, community)
		if err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, deleteOrphans, community, times, ids); err != nil {
			return fmt.Errorf("delete documents: %w", err)
		}
		var edited [][]byte
		if err := tx.QueryRow(ctx, editedDocuments, community, ids).Scan(&edited); err != nil {
			return fmt.Errorf("find edited documents: %w", err)
		}
		return w.refresh(ctx, edited)
	})
	return len(ids), err
}

// PurgeDocuments deletes up to limit documents of a deleted community and returns their number.
func (s *Store) PurgeDocuments(ctx context.Context, community tenant.ID, limit int) (deleted int64, err error) {
	err = s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := newIndexWriter(ctx, tx, community); err != nil {
			return err
		}
		tag, err := tx.Exec(ctx, purgeCommunity, community, limit)
		deleted = tag.RowsAffected()
		return err
	})
	return deleted, err
}

// write runs fn in a read-write transaction, without using the reserved connections.
func (s *Store) write(ctx context.Context, fn func(context.Context, pgx.Tx) error) error {
	slow := *s
	slow.queryTimeout = indexTimeout
	return slow.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		opts := pgx.TxOptions{IsoLevel: pgx.ReadCommitted, AccessMode: pgx.ReadWrite}
		return pgx.BeginTxFunc(ctx, conn, opts, func(tx pgx.Tx) error { return fn(ctx, tx) })
	})
}

// document holds the columns of search.documents that are not copied from the event's row.
type document struct {
	createdAt  int64
	id, editID []byte
	words      string
}

// indexWriter is a transaction that holds a community's lockIndex.
type indexWriter struct {
	tx        pgx.Tx
	community tenant.ID
}

func newIndexWriter(ctx context.Context, tx pgx.Tx, community tenant.ID) (indexWriter, error) {
	if _, err := tx.Exec(ctx, lockIndex, community); err != nil {
		return indexWriter{}, fmt.Errorf("lock full-text index: %w", err)
	}
	return indexWriter{tx, community}, nil
}

// refresh indexes the current text of the given events.
func (w indexWriter) refresh(ctx context.Context, ids [][]byte) error {
	if len(ids) == 0 {
		return nil
	}
	rows, err := w.tx.Query(ctx, currentVersions, w.community, ids, fulltext.Kinds())
	if err != nil {
		return fmt.Errorf("read events to index: %w", err)
	}
	var docs []document
	var d document
	var raw []byte
	_, err = pgx.ForEachRow(rows, []any{&d.createdAt, &d.id, &d.editID, &raw}, func() error {
		d.words = "" // a corrupt event must not block the others
		if e, err := wire.DecodeEvent(raw, wire.Limits{}); err == nil {
			d.words = fulltext.Document(e)
		}
		docs = append(docs, d)
		return nil
	})
	if err != nil {
		return fmt.Errorf("read events to index: %w", err)
	}
	return w.upsert(ctx, docs, true)
}

// upsert inserts docs. If replace is false, it leaves existing documents unchanged.
func (w indexWriter) upsert(ctx context.Context, docs []document, replace bool) error {
	for len(docs) > 0 {
		var times []int64
		var ids, edits [][]byte
		var words []string
		for size := 0; size < batchBytes && len(docs) > 0; docs = docs[1:] {
			d := &docs[0]
			times = append(times, d.createdAt)
			ids = append(ids, d.id)
			edits = append(edits, d.editID)
			words = append(words, d.words)
			size += len(d.words) + len(d.id)
		}
		if _, err := w.tx.Exec(ctx, upsertDocuments, w.community, times, ids, edits, words, replace); err != nil {
			return fmt.Errorf("write documents: %w", err)
		}
	}
	return nil
}
