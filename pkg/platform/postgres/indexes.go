package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// indexNames holds the qualified names of schema.Indexes.
var indexNames = func() (names []string) {
	for _, index := range schema.Indexes() {
		names = append(names, index.Schema+"."+index.Name)
	}
	return names
}()

// sqlMissingIndexes reads the catalog, because to_regclass needs a privilege on the index's schema.
const sqlMissingIndexes = `
SELECT array_agg(q.name) FROM unnest($1::text[]) AS q (name)
WHERE NOT EXISTS (
    SELECT FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relname = split_part(q.name, '.', 2)::name AND n.nspname = split_part(q.name, '.', 1)::name)`

// MissingIndexes returns the qualified names of the schema.Indexes that have not been built yet.
func MissingIndexes(ctx context.Context, q Querier) (names []string, err error) {
	if err := q.QueryRow(ctx, sqlMissingIndexes, indexNames).Scan(&names); err != nil {
		return nil, fmt.Errorf("look for missing indexes: %w", err)
	}
	return names, nil
}

// sqlTryIndexLock takes the session's lock on building indexes, whose key is "indexing" in ASCII. A session that
// waited for the lock would hold a snapshot, for which the build would wait in turn.
const sqlTryIndexLock = `SELECT pg_try_advisory_lock(x'696e646578696e67'::bigint)`

// BuildIndexes builds the missing schema.Indexes without blocking reads or writes. That takes about a minute for
// each million events, and waits for older transactions, such as a backup's. Concurrent calls are serialized, and
// an interrupted call can be repeated. It changes nothing unless the database has this program's schema version.
func BuildIndexes(ctx context.Context, url string) (err error) {
	// A build uses one core, and leaves the others to clients.
	settings := Settings{"maintenance_work_mem": "262144", "max_parallel_maintenance_workers": "0"}
	conn, err := Session{Name: "apiary-migrate", Settings: settings, Unlimited: true, HoldsLocks: true}.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close(context.WithoutCancel(ctx))) }()
	if version, err := SchemaVersion(ctx, conn); err != nil || version != schema.Version() {
		return err
	}
	for locked := false; !locked; {
		if err := conn.QueryRow(ctx, sqlTryIndexLock).Scan(&locked); err != nil {
			return fmt.Errorf("lock the indexes: %w", err)
		}
		if !locked && !lifecycle.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
	}
	missing, err := MissingIndexes(ctx, conn)
	if err != nil {
		return err
	}
	for _, index := range schema.Indexes() {
		if !slices.Contains(missing, index.Schema+"."+index.Name) {
			continue
		}
		if err := buildIndex(ctx, conn, index); err != nil {
			return fmt.Errorf("build the index %s: %w", index.Name, err)
		}
	}
	return nil
}

// buildIndex gives the index its name last, so that an index with that name is always complete.
func buildIndex(ctx context.Context, conn *pgx.Conn, index schema.Index) error {
	unfinished := index.Name + "_unfinished"
	for _, sql := range []string{
		`DROP INDEX CONCURRENTLY IF EXISTS ` + index.Schema + `.` + unfinished,
		`CREATE INDEX CONCURRENTLY ` + unfinished + ` ` + index.On,
		`ALTER INDEX ` + index.Schema + `.` + unfinished + ` RENAME TO ` + index.Name + `; ` + index.Then,
	} {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}
