package store

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Document is an event's entry in the full-text index.
type Document struct {
	Community tenant.ID
	ID        nostr.ID
	PubKey    nostr.PubKey
	CreatedAt int64
	Kind      nostr.Kind
	// Text is the searchable text. It must not contain NUL.
	Text string
}

// insertDocuments skips events that are already indexed, deleted or covered by a vanish request.
// Each document gets the extra lexeme "community <id>", which no text can produce because it
// contains a space. Queries include it so that the index scan is confined to one community.
//
// Index: event_ids_pkey, vanished_pkey, documents_pkey.
const insertDocuments = `
INSERT INTO search.documents (community_id, id, pubkey, created_at, kind, words)
SELECT d.community_id, d.id, d.pubkey, d.created_at, d.kind,
    quote_literal('community ' || d.community_id)::tsvector || to_tsvector('simple', d.content)
FROM unnest($1::bigint[], $2::bytea[], $3::bytea[], $4::bigint[], $5::int[], $6::text[])
    AS d (community_id, id, pubkey, created_at, kind, content)
WHERE EXISTS (SELECT FROM ingest.event_ids i WHERE i.community_id = d.community_id AND i.id = d.id OFFSET 0)
    AND NOT EXISTS (SELECT FROM ingest.vanished v
        WHERE v.community_id = d.community_id AND v.pubkey = d.pubkey AND v.until >= d.created_at OFFSET 0)
ON CONFLICT DO NOTHING`

// Limits of one insertDocuments statement.
const (
	batchDocuments = 256
	batchBytes     = 1 << 20
)

// Index adds documents to the full-text index. It is idempotent but not atomic: some documents may
// have been added when it fails.
func (s *Store) Index(ctx context.Context, docs []Document) error {
	for len(docs) > 0 {
		n := fitDocuments(docs)
		err := s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			return writeDocuments(ctx, conn, docs[:n])
		})
		if err != nil {
			return err
		}
		docs = docs[n:]
	}
	return nil
}

// fitDocuments returns how many of docs go into one statement.
func fitDocuments(docs []Document) int {
	size := 0
	for i := range docs {
		size += len(docs[i].Text)
		if i > 0 && (i == batchDocuments || size > batchBytes) {
			return i
		}
	}
	return len(docs)
}

// readWrite overrides the pool's read-only default.
var readWrite = pgx.TxOptions{AccessMode: pgx.ReadWrite}

func writeDocuments(ctx context.Context, conn *pgx.Conn, docs []Document) error {
	if len(docs) == 0 {
		return nil
	}
	communities, ids, pubkeys := make([]int64, len(docs)), make([][]byte, len(docs)), make([][]byte, len(docs))
	times, kinds, texts := make([]int64, len(docs)), make([]int32, len(docs)), make([]string, len(docs))
	for i := range docs {
		d := &docs[i]
		communities[i], ids[i], pubkeys[i] = int64(d.Community), d.ID[:], d.PubKey[:]
		times[i], kinds[i], texts[i] = d.CreatedAt, int32(d.Kind), d.Text
	}
	return pgx.BeginTxFunc(ctx, conn, readWrite, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, insertDocuments, communities, ids, pubkeys, times, kinds, texts); err != nil {
			return fmt.Errorf("add documents: %w", err)
		}
		return nil
	})
}

// Index: documents_pkey, and documents_author for purgeAuthor.
const (
	purgeCommunity = `
DELETE FROM search.documents WHERE community_id = $1 AND id = ANY (ARRAY(
    SELECT id FROM search.documents WHERE community_id = $1 LIMIT $2))`

	purgeAuthor = `
DELETE FROM search.documents WHERE community_id = $1 AND id = ANY (ARRAY(
    SELECT id FROM search.documents WHERE community_id = $1 AND pubkey = $3 AND created_at <= $4 LIMIT $2))`
)

// PurgeDocuments deletes up to limit of the documents covered by p and returns how many it deleted.
func (s *Store) PurgeDocuments(ctx context.Context, p commitlog.Purge, limit int) (deleted int64, err error) {
	sql, args := purgeCommunity, []any{int64(p.Community), limit}
	if p.PubKey != nil {
		sql, args = purgeAuthor, append(args, p.PubKey[:], p.Until)
	}
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, conn, readWrite, func(tx pgx.Tx) error {
			tag, err := tx.Exec(ctx, sql, args...)
			deleted = tag.RowsAffected()
			return err
		})
	})
	return deleted, err
}

// reconcileLock is the advisory lock held by the Reconciler ("index" in ASCII).
const reconcileLock = 0x696e646578

// Reconciler repairs differences between the index and the stored events. It owns one connection
// and is not safe for concurrent use.
type Reconciler struct {
	conn    *pgx.Conn
	timeout time.Duration
}

// TryReconcile calls fn unless another replica is reconciling, and reports whether it did.
func (s *Store) TryReconcile(ctx context.Context, fn func(context.Context, *Reconciler) error) (bool, error) {
	acquireCtx, cancel := context.WithTimeoutCause(ctx, s.acquireTimeout, errAcquireTimeout)
	defer cancel()
	if err := s.bulk.Acquire(acquireCtx, 1); err != nil {
		return false, toFault(ctx, fmt.Errorf("wait for other queries: %w", context.Cause(acquireCtx)))
	}
	defer s.bulk.Release(1)
	conn, err := s.pool.Acquire(acquireCtx)
	if err != nil {
		return false, fmt.Errorf("acquire connection: %w", err)
	}
	defer conn.Release()
	r := &Reconciler{conn: conn.Conn(), timeout: s.queryTimeout}
	if err := r.do(ctx, func(ctx context.Context) error { return prepare(ctx, r.conn) }); err != nil {
		return false, err
	}
	// A session lock would leak through a transaction pooler. The lock is instead held by an idle
	// transaction on a separate connection. It has no snapshot, so it does not block vacuum.
	holder, err := pgx.ConnectConfig(ctx, r.conn.Config())
	if err != nil {
		return false, fmt.Errorf("connect for the reconciler lock: %w", err)
	}
	defer r.do(ctx, func(ctx context.Context) error { //nolint:errcheck // a disconnect also releases the lock
		recoverConn(ctx, holder)
		return holder.Close(ctx)
	})
	var locked bool
	err = r.do(ctx, func(ctx context.Context) error {
		_, err := holder.Exec(ctx, `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = 0`)
		if err != nil {
			return err
		}
		return holder.QueryRow(ctx, `SELECT pg_try_advisory_xact_lock($1)`, pgx.QueryExecModeSimpleProtocol,
			int64(reconcileLock)).Scan(&locked)
	})
	if err != nil || !locked {
		return false, err
	}
	return true, fn(ctx, r)
}

// do runs fn with the query timeout. It ignores cancellation, which would close the connection.
func (r *Reconciler) do(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timeout)
	defer cancel()
	return fn(ctx)
}

// nextCommunity finds the next community after $1 that exists or still has documents.
//
// Index: communities_pkey, documents_time.
const nextCommunity = `
SELECT coalesce(least((SELECT min(id) FROM ingest.communities WHERE id > $1),
    (SELECT min(community_id) FROM search.documents WHERE community_id > $1)), 0)`

// NextCommunity returns the next community ID after the given one, or 0 if there is none.
func (r *Reconciler) NextCommunity(ctx context.Context, after tenant.ID) (next tenant.ID, err error) {
	err = r.do(ctx, func(ctx context.Context) error {
		if err := r.conn.QueryRow(ctx, nextCommunity, int64(after)).Scan(&next); err != nil {
			return fmt.Errorf("find next community: %w", err)
		}
		return nil
	})
	return next, err
}

// ScanCursor is a keyset cursor in the order (created_at DESC, id).
type ScanCursor struct {
	CreatedAt int64
	ID        nostr.ID
}

// ScanStart returns the cursor that precedes all events.
func ScanStart() ScanCursor { return ScanCursor{CreatedAt: math.MaxInt64} }

// missingDocuments reads a page of events of one kind. It returns the raw JSON only for events
// without a document.
//
// Index: events_kind, documents_pkey.
const missingDocuments = `
SELECT e.created_at, e.id, CASE WHEN d.id IS NULL THEN e.raw END
FROM (
    SELECT e.created_at, e.id, e.raw FROM ingest.events e
    WHERE e.community_id = $1 AND e.kind = $2 AND e.created_at <= $3 AND (e.created_at < $3 OR e.id > $4)
    ORDER BY e.created_at DESC, e.id LIMIT $5
) AS e
LEFT JOIN LATERAL (
    SELECT d.id FROM search.documents d WHERE d.community_id = $1 AND d.id = e.id OFFSET 0
) AS d ON true
ORDER BY e.created_at DESC, e.id`

// Backfill scans up to limit events of one kind after the cursor and indexes those without a
// document. It skips events for which document fails. It returns the new cursor and the numbers of
// events scanned and documents added.
func (r *Reconciler) Backfill(
	ctx context.Context, community tenant.ID, kind nostr.Kind, after ScanCursor, limit int,
	document func(community tenant.ID, raw []byte) (Document, error),
) (last ScanCursor, scanned, added int, err error) {
	last = after
	err = r.do(ctx, func(ctx context.Context) error {
		rows, err := r.conn.Query(ctx, missingDocuments, int64(community), int32(kind), after.CreatedAt, after.ID[:], limit)
		if err != nil {
			return fmt.Errorf("find missing documents: %w", err)
		}
		var docs []Document
		var id, raw []byte
		if _, err := pgx.ForEachRow(rows, []any{&last.CreatedAt, &id, &raw}, func() error {
			scanned++
			last.ID = nostr.ID(id)
			if raw == nil {
				return nil
			}
			if d, err := document(community, raw); err == nil {
				docs = append(docs, d)
			}
			return nil
		}); err != nil {
			return fmt.Errorf("read missing documents: %w", err)
		}
		added = len(docs)
		for len(docs) > 0 {
			n := fitDocuments(docs)
			if err := writeDocuments(ctx, r.conn, docs[:n]); err != nil {
				return err
			}
			docs = docs[n:]
		}
		return nil
	})
	return last, scanned, added, err
}

// sweepDocuments reads a page of documents and deletes those whose event no longer exists.
//
// Index: documents_time, documents_pkey, event_ids_pkey.
const sweepDocuments = `
WITH page AS MATERIALIZED (
    SELECT d.created_at, d.id FROM search.documents d
    WHERE d.community_id = $1 AND d.created_at <= $2 AND (d.created_at < $2 OR d.id > $3)
    ORDER BY d.created_at DESC, d.id LIMIT $4
), deleted AS (
    DELETE FROM search.documents d
    WHERE d.community_id = $1 AND d.id = ANY (ARRAY(
        SELECT p.id FROM page p
        WHERE NOT EXISTS (SELECT FROM ingest.event_ids i WHERE i.community_id = $1 AND i.id = p.id OFFSET 0)))
)
SELECT created_at, id FROM page ORDER BY created_at DESC, id`

// Sweep scans up to limit documents after the cursor and deletes those whose event was deleted. It
// returns the new cursor and the number of documents scanned.
func (r *Reconciler) Sweep(
	ctx context.Context, community tenant.ID, after ScanCursor, limit int,
) (last ScanCursor, scanned int, err error) {
	last = after
	err = r.do(ctx, func(ctx context.Context) error {
		return pgx.BeginTxFunc(ctx, r.conn, readWrite, func(tx pgx.Tx) error {
			rows, err := tx.Query(ctx, sweepDocuments, int64(community), after.CreatedAt, after.ID[:], limit)
			if err != nil {
				return fmt.Errorf("sweep documents: %w", err)
			}
			var id []byte
			if _, err := pgx.ForEachRow(rows, []any{&last.CreatedAt, &id}, func() error {
				scanned++
				last.ID = nostr.ID(id)
				return nil
			}); err != nil {
				return fmt.Errorf("sweep documents: %w", err)
			}
			return nil
		})
	})
	return last, scanned, err
}
