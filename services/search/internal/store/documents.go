package store

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
)

const (
	// indexTimeout limits a transaction that writes to the full-text index. It allows for a batch of
	// the largest events.
	indexTimeout = 5 * time.Minute
	// batchBytes is the amount of text after which documents go into another statement.
	batchBytes = 512 << 10
)

var sqlLockIndex = stmt.Exec1[tenant.ID](`SELECT search.lock_documents($1)`)

type addDocumentsArgs struct {
	Community tenant.ID
	IDs       [][]byte
	Words     []string
	Move      string
}

// sqlAddDocuments moves the consumer's cursor, unless @move is NULL, and adds documents. It commits
// asynchronously, because a crash undoes both.
var sqlAddDocuments = stmt.Exec[addDocumentsArgs](`
SELECT search.write_documents(@community, @ids, NULL, @words, false), set_config('synchronous_commit', 'off', true)
WHERE CASE WHEN @move::text = '' THEN true ELSE commitlog.advance(@move::text::jsonb) END`)

type replaceDocumentsArgs struct {
	Community tenant.ID
	IDs       [][]byte
	Edits     [][]byte
	Words     []string
}

var sqlReplaceDocuments = stmt.Exec[replaceDocumentsArgs](`
SELECT search.write_documents(@community, @ids, @edits, @words, true)`)

type currentVersionsArgs struct {
	Community tenant.ID
	IDs       [][]byte
	Seqs      []int64
	Kinds     []nostr.Kind
}

type currentVersionsRow struct {
	ID     []byte
	EditID []byte
	Body   commitlog.JSON
}

// sqlCurrentVersions returns the newest edit, or else the original, of each event whose ID is in @ids or
// whose seq is in @seqs, and that has one of the kinds @kinds. An edit must be in the same channel and
// by the author or the author's owner. It may be dated up to a day before the original, to allow for
// clock skew.
var sqlCurrentVersions = stmt.Query[currentVersionsArgs, currentVersionsRow](`
SELECT e.id, edit.id AS edit_id, coalesce(edit.body, e.body) AS body
FROM (
    SELECT (SELECT e.seq FROM ingest.events e WHERE e.community_id = @community AND e.id = q.id)
    FROM unnest(@ids::bytea[]) AS q (id)
    UNION SELECT unnest(@seqs::bigint[])
) AS q (seq)
CROSS JOIN ingest.events_by_seq(@community, q.seq) AS e
LEFT JOIN LATERAL (
    SELECT x.id, x.body FROM (
        SELECT x.id, x.body FROM ingest.event_tags t
        CROSS JOIN ingest.events_by_seq(@community, t.seq) AS x
        WHERE t.key = (SELECT ingest.index_key(@community, 'e', ingest.tag_key(e.id))) AND t.community_id = @community
            AND t.kind = 40003 AND t.ord >= ingest.ord(greatest(e.created_at - 86400, 0), '\xffffffffffffffff')
            AND x.channel_id = e.channel_id AND `+access.Live("@community", "x", access.DatabaseTime)+`
            AND (x.pubkey = e.pubkey OR x.pubkey = `+access.OwnerOf("@community", "e.pubkey")+`)
        ORDER BY t.ord DESC FETCH FIRST ROW WITH TIES
    ) AS x ORDER BY x.id LIMIT 1
) AS edit ON true
WHERE e.kind = ANY (@kinds::integer[])
ORDER BY e.ord`, stmt.Uses("event_tags_key"))

// sqlDeleteOrphans deletes those of the given documents whose event no longer exists.
var sqlDeleteOrphans = stmt.Exec3[tenant.ID, []int64, []int64](`
DELETE FROM search.documents WHERE ctid = ANY (ARRAY(
    SELECT (SELECT d.ctid FROM search.documents d WHERE d.community_id = $1 AND d.ord = q.ord AND d.seq = q.seq)
    FROM unnest($2::bigint[], $3::bigint[]) AS q (ord, seq)
    WHERE NOT EXISTS (SELECT FROM ingest.events_by_seq($1, q.seq))))`)

var sqlPendingWork = stmt.Query0[bool](`
SELECT EXISTS (SELECT FROM search.deletions) OR EXISTS (SELECT FROM search.rebuilds)`,
	stmt.Uses("deletions_pkey", "rebuilds_pkey"), stmt.CrossesCommunities("deletions", "rebuilds"))

type takeDeletionsRow struct {
	Community tenant.ID
	Ords      []int64
	Seqs      []int64
	IDs       [][]byte
}

// sqlTakeDeletions removes the deletions of one community from among the $1 oldest.
var sqlTakeDeletions = stmt.Query1[int, takeDeletionsRow](`
WITH oldest AS MATERIALIZED (
    SELECT position, community_id FROM search.deletions ORDER BY position LIMIT $1 FOR UPDATE SKIP LOCKED
), taken AS (
    DELETE FROM search.deletions WHERE position = ANY (ARRAY(
        SELECT position FROM oldest WHERE community_id = (SELECT community_id FROM oldest LIMIT 1)))
    RETURNING community_id, ord, seq, id
)
SELECT coalesce(min(community_id), 0) AS community, array_agg(ord) AS ords, array_agg(seq) AS seqs,
    array_agg(id) AS ids FROM taken`, stmt.Uses("deletions_pkey"), stmt.CrossesCommunities("deletions"))

var sqlEditedDocuments = stmt.Query2[tenant.ID, [][]byte, []int64](`
SELECT array_agg(seq) FROM search.documents WHERE edit_id = ANY ($2) AND community_id + 0 = $1`,
	stmt.Uses("documents_edit"))

var sqlPurgeCommunity = stmt.Exec2[tenant.ID, int](`
DELETE FROM search.documents WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM search.documents WHERE community_id = $1 LIMIT $2))`, stmt.Uses("documents_time"))

var sqlBeginWrite = stmt.Exec0(`BEGIN ISOLATION LEVEL READ COMMITTED, READ WRITE`)

// Index adds newly committed events, which must be searchable or edits, to the full-text index. It
// is idempotent, and the order of calls does not matter. move is a commitlog.Batch.Move to apply in
// the same transaction, or empty. Without edits, Index takes one statement and one round trip.
func (s *Store) Index(ctx context.Context, community tenant.ID, move string, events ...*nostr.Event) error {
	var ids, edited [][]byte
	var words []string
	seen := make(map[nostr.ID]bool, len(events))
	for _, e := range events {
		if e.Kind == nostr.KindMessageEdit {
			value, _ := e.Tags.First("e")
			if target, err := nostr.ParseID(value); err == nil {
				edited = append(edited, target[:])
			}
		} else if !seen[e.ID] {
			seen[e.ID] = true
			ids = append(ids, e.ID[:])
			words = append(words, fulltext.Document(e))
		}
	}
	add := sqlAddDocuments(addDocumentsArgs{Community: community, IDs: ids, Words: words, Move: move})
	if len(edited) == 0 {
		return s.forIndexing().readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			b := &pgx.Batch{}
			sqlBeginWrite().Queue(b)
			add.Queue(b)
			sqlCommit().Queue(b)
			return conn.SendBatch(ctx, b).Close()
		})
	}
	return s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := add.Exec(ctx, tx); err != nil {
			return fmt.Errorf("add documents: %w", err)
		}
		return indexWriter{tx, community}.refresh(ctx, edited, nil) // sqlAddDocuments has taken the lock
	})
}

// NeedsMaintenance reports whether there are deletions or rebuilds to work on.
func (s *Store) NeedsMaintenance(ctx context.Context) (pending bool, err error) {
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return sqlPendingWork().Scan(ctx, conn, &pending)
	})
	return pending, err
}

// ApplyDeletions removes the text of up to limit deleted events from the index and returns their
// number. A message whose edit was deleted reverts to its previous text. An event that was only hidden or
// restored is indexed again.
func (s *Store) ApplyDeletions(ctx context.Context, limit int) (int, error) {
	var row takeDeletionsRow
	err := s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		err := sqlTakeDeletions(limit).Scan(ctx, tx, &row)
		if err != nil || len(row.IDs) == 0 {
			return err
		}
		w, err := newIndexWriter(ctx, tx, row.Community)
		if err != nil {
			return err
		}
		if _, err := sqlDeleteOrphans(row.Community, row.Ords, row.Seqs).Exec(ctx, tx); err != nil {
			return fmt.Errorf("delete documents: %w", err)
		}
		var edited []int64
		if err := sqlEditedDocuments(row.Community, row.IDs).Scan(ctx, tx, &edited); err != nil {
			return fmt.Errorf("find edited documents: %w", err)
		}
		return w.refresh(ctx, row.IDs, edited)
	})
	return len(row.IDs), err
}

// PurgeDocuments deletes up to limit documents of a deleted community and returns their number.
func (s *Store) PurgeDocuments(ctx context.Context, community tenant.ID, limit int) (deleted int64, err error) {
	err = s.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := newIndexWriter(ctx, tx, community); err != nil {
			return err
		}
		tag, err := sqlPurgeCommunity(community, limit).Exec(ctx, tx)
		deleted = tag.RowsAffected()
		return err
	})
	return deleted, err
}

// forIndexing returns a copy of s with the timeout for index writes.
func (s *Store) forIndexing() *Store {
	slow := *s
	slow.queryTimeout = indexTimeout
	return &slow
}

// write runs fn in a read-write transaction, without using the reserved connections.
func (s *Store) write(ctx context.Context, fn func(context.Context, pgx.Tx) error) error {
	return s.forIndexing().readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		opts := pgx.TxOptions{IsoLevel: pgx.ReadCommitted, AccessMode: pgx.ReadWrite}
		return pgx.BeginTxFunc(ctx, conn, opts, func(tx pgx.Tx) error { return fn(ctx, tx) })
	})
}

// document holds the columns of search.documents that are not copied from the event's row.
type document struct {
	id, editID []byte
	words      string
}

// indexWriter is a transaction that holds a community's lockIndex.
type indexWriter struct {
	tx        pgx.Tx
	community tenant.ID
}

func newIndexWriter(ctx context.Context, tx pgx.Tx, community tenant.ID) (indexWriter, error) {
	if _, err := sqlLockIndex(community).Exec(ctx, tx); err != nil {
		return indexWriter{}, fmt.Errorf("lock full-text index: %w", err)
	}
	return indexWriter{tx, community}, nil
}

// refresh indexes the current text of the events that have one of the IDs or seqs.
func (w indexWriter) refresh(ctx context.Context, ids [][]byte, seqs []int64) error {
	if len(ids)+len(seqs) == 0 {
		return nil
	}
	args := currentVersionsArgs{Community: w.community, IDs: ids, Seqs: seqs, Kinds: fulltext.Kinds()}
	var docs []document
	var d document
	err := sqlCurrentVersions(args).Each(ctx, w.tx, func(row currentVersionsRow) error {
		d.id = row.ID
		d.editID = row.EditID
		d.words = "" // a corrupt event must not block the others
		if e, err := wire.DecodeEvent(row.Body, wire.Limits{}); err == nil {
			d.words = fulltext.Document(e)
		}
		docs = append(docs, d)
		return nil
	})
	if err != nil {
		return fmt.Errorf("read events to index: %w", err)
	}
	return w.replace(ctx, docs)
}

// replace inserts or updates docs.
func (w indexWriter) replace(ctx context.Context, docs []document) error {
	for len(docs) > 0 {
		var ids, edits [][]byte
		var words []string
		for size := 0; size < batchBytes && len(docs) > 0; docs = docs[1:] {
			d := &docs[0]
			ids = append(ids, d.id)
			edits = append(edits, d.editID)
			words = append(words, d.words)
			size += len(d.words) + len(d.id)
		}
		args := replaceDocumentsArgs{Community: w.community, IDs: ids, Edits: edits, Words: words}
		if _, err := sqlReplaceDocuments(args).Exec(ctx, w.tx); err != nil {
			return fmt.Errorf("write documents: %w", err)
		}
	}
	return nil
}
