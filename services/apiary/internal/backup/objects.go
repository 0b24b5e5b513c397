package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
)

const (
	// Thumbnails have no recorded hash.
	sqlAllObjects = `
SELECT community_id, object_key, sha256 FROM media.blobs
UNION ALL SELECT community_id, object_key || '.` + blossom.ThumbnailExt + `', NULL FROM media.blobs WHERE blurhash <> ''
UNION ALL SELECT community_id, object_key, sha256 FROM media.packs`

	sqlObjects = `SELECT object_key, sha256 FROM (` + sqlAllObjects + `) o WHERE community_id = $1`

	// Returns the keys that are only in the database or only in the store. An upload or a restore
	// registers its object as garbage first, and a move registers its whole prefix.
	sqlCompareObjects = `
SELECT coalesce(o.object_key, s.key), s.key IS NULL,
    coalesce((SELECT host FROM ingest.community_hosts WHERE community_id = o.community_id AND is_primary LIMIT 1), '')
FROM (` + sqlAllObjects + `) o FULL JOIN stored_objects s ON s.key = o.object_key
WHERE s.key IS NULL OR o.object_key IS NULL
    AND NOT EXISTS (
        SELECT FROM (SELECT object_key FROM media.garbage UNION ALL SELECT object_key FROM media.waiting_objects) AS q
        WHERE object_key IN (s.key, regexp_replace(s.key, '\.` + blossom.ThumbnailExt + `$', '')))
    AND NOT EXISTS (SELECT FROM commitlog.arrivals
        WHERE NOT arrived AND starts_with(s.key, 'blobs/' || community_id || '/'))
ORDER BY 1`
)

// Mismatch is an object that only the database or only the object store has.
type Mismatch struct {
	Key string `json:"key"`
	// Missing is set if the store lacks the object. Otherwise, the object is orphaned.
	Missing bool `json:"missing"`
	// Host is the hostname of a missing object's community.
	Host string `json:"host,omitempty"`
}

// CompareObjects visits each mismatch between the database and the object store, in order of key, and
// returns the number of objects in the store. The relay may be running. It reads no content.
func (r *Relay) CompareObjects(ctx context.Context, visit func(Mismatch) error) (stored int64, err error) {
	if _, err := r.schema(ctx); err != nil {
		return 0, err
	}
	// The store is listed before the database is read, and nothing is deleted from it in between.
	err = r.inTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) (err error) {
		if stored, err = r.listObjects(ctx, tx); err != nil {
			return fmt.Errorf("list objects: %w", err)
		}
		var m Mismatch
		rows, _ := tx.Query(ctx, sqlCompareObjects, pgx.QueryExecModeExec) // ForEachRow reports the error
		_, err = pgx.ForEachRow(rows, []any{&m.Key, &m.Missing, &m.Host}, func() error {
			if !m.Missing {
				return visit(m)
			}
			object, err := r.Objects.Open(ctx, m.Key) // it may have been uploaded after the listing
			if errors.Is(err, fs.ErrNotExist) {
				return visit(m)
			} else if err != nil {
				return err
			}
			return object.Close()
		})
		return err
	})
	return stored, err
}

// listObjects fills the temporary table stored_objects.
func (r *Relay) listObjects(ctx context.Context, tx pgx.Tx) (int64, error) {
	if _, err := tx.Exec(ctx, `CREATE TEMPORARY TABLE stored_objects (key text) ON COMMIT DROP`); err != nil {
		return 0, err
	}
	next, stop := iter.Pull2(r.Objects.List(ctx, "blobs"))
	defer stop()
	return tx.CopyFrom(ctx, pgx.Identifier{"stored_objects"}, []string{"key"}, pgx.CopyFromFunc(func() ([]any, error) {
		key, err, ok := next()
		if !ok || err != nil {
			return nil, err
		}
		return []any{key}, nil
	}))
}
