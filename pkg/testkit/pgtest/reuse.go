package pgtest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

const (
	maxSpares = 4
	// warmConns is how many connections each pool of a spare database keeps.
	warmConns = 2
)

var (
	// reusing is set before any test starts.
	reusing bool

	sparesMu sync.Mutex
	// spares is a stack of the databases that wait for another test.
	spares []*database
)

// Reuse runs a package's tests so that they pass their databases and pools on to each other. Most of a
// short test's time otherwise goes to new connections, which load the catalog and plan each statement.
//
//	func TestMain(m *testing.M) { goleak.VerifyTestMain(pgtest.Reuse{M: m}) }
//
// Each test still has a database to itself, with the rows and sequences of a new one. A database is
// not passed on if its schema, privileges, settings or planner statistics have changed. A test must
// call Fresh if it counts buffers or index entries, or if it leaves session state in a pool.
type Reuse struct{ M *testing.M }

// Run runs the tests and returns their exit code.
func (r Reuse) Run() int {
	reusing = true
	code := r.M.Run()
	for _, db := range spares {
		_ = db.drop(context.Background()) //nolint:forbidigo // no test is left to give a context, or to fail
	}
	return code
}

// Fresh gives the test a database that no other test uses before or after it. Call it before any
// other function.
func Fresh(tb testing.TB) {
	tb.Helper()
	db := create(tb, template)
	assign(tb, db, db.drop)
}

// borrow gives the test a spare database, or a new one that can become a spare.
func borrow(tb testing.TB) {
	tb.Helper()
	if db := popSpare(); db != nil {
		assign(tb, db, db.release)
		return
	}
	db := create(tb, template)
	assign(tb, db, db.release)
	if err := db.record(tb.Context()); err != nil {
		tb.Fatalf("record the state of a new database: %v", err)
	}
}

func popSpare() *database {
	sparesMu.Lock()
	defer sparesMu.Unlock()
	if len(spares) == 0 {
		return nil
	}
	db := spares[len(spares)-1]
	spares = spares[:len(spares)-1]
	return db
}

// pushSpare reports whether there was room for db.
func pushSpare(db *database) bool {
	sparesMu.Lock()
	defer sparesMu.Unlock()
	if len(spares) == maxSpares {
		return false
	}
	spares = append(spares, db)
	return true
}

// fingerprint changes with every change that a reset would not undo. That includes the growth of
// a table beyond 1 MiB, because dead rows slow the next test down.
const fingerprint = `
SELECT sum(xmin::text::bigint)::bigint FROM (
    SELECT xmin FROM pg_class
    UNION ALL SELECT xmin FROM pg_class WHERE relkind = 'r' AND pg_relation_size(oid) > 1 << 20
    UNION ALL SELECT xmin FROM pg_attrdef
    UNION ALL SELECT xmin FROM pg_attribute
    UNION ALL SELECT xmin FROM pg_constraint
    UNION ALL SELECT xmin FROM pg_index
    UNION ALL SELECT xmin FROM pg_namespace
    UNION ALL SELECT xmin FROM pg_policy
    UNION ALL SELECT xmin FROM pg_proc
    UNION ALL SELECT xmin FROM pg_rewrite
    UNION ALL SELECT xmin FROM pg_sequence
    UNION ALL SELECT xmin FROM pg_statistic WHERE starelid >= 16384 -- autovacuum still analyzes the catalogs
    UNION ALL SELECT xmin FROM pg_trigger
    UNION ALL SELECT xmin FROM pg_type
    UNION ALL SELECT xmin FROM pg_database WHERE datname = current_database()
    UNION ALL SELECT s.xmin FROM pg_db_role_setting s JOIN pg_database d ON d.oid = s.setdatabase
        WHERE d.datname = current_database()
) AS catalogs`

// listResets returns a query for the statements that restore the present rows and sequences. Sorting
// puts each DELETE before its INSERT. TRUNCATE would discard the plans.
const listResets = `
SELECT string_agg(format($$
    SELECT 'DELETE FROM %1$s' UNION ALL
    SELECT format('INSERT INTO %1$s OVERRIDING SYSTEM VALUE SELECT * FROM unnest(%%L::%1$s[])', array_agg(t.*))
    FROM %1$s t HAVING count(*) > 0 UNION ALL $$, relid::regclass), '') || $$
    SELECT format('SELECT setval(''%I.%I'', %s, %L)', schemaname, sequencename,
        coalesce(last_value, start_value), last_value IS NOT NULL)
    FROM pg_sequences ORDER BY 1$$
FROM pg_stat_user_tables`

// Autovacuum would give the tables statistics, and so end the reuse every minute.
const disableAutovacuum = `
DO $$ DECLARE name text; BEGIN
FOR name IN SELECT oid::regclass FROM pg_class JOIN pg_stat_user_tables ON relid = oid WHERE relkind = 'r' LOOP
    EXECUTE 'ALTER TABLE ' || name || ' SET (autovacuum_enabled = off)';
END LOOP; END $$`

// A connection that the test has closed may still be running a statement.
const endOtherSessions = `
SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> ALL ($1)`

// record notes the state to which reset returns.
func (db *database) record(ctx context.Context) error {
	// As a replica, the session fires no triggers and checks no foreign keys.
	session := postgres.Session{Name: "pgtest", Settings: postgres.Settings{
		"session_replication_role": "replica", "jit": "off", "max_parallel_workers_per_gather": "0",
	}}
	conn, err := session.Connect(ctx, db.url)
	if err != nil {
		return err
	}
	db.conn = conn
	if _, err := conn.Exec(ctx, disableAutovacuum); err != nil {
		return err
	}
	var query string
	if err := conn.QueryRow(ctx, listResets).Scan(&query); err != nil {
		return err
	}
	rows, _ := conn.Query(ctx, query) // CollectRows reports the error
	db.resets, err = pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	return conn.QueryRow(ctx, fingerprint).Scan(&db.fingerprint)
}

// release makes the database a spare if possible, and otherwise drops it.
func (db *database) release(ctx context.Context) error {
	if db.conn != nil && db.reset(ctx) == nil && pushSpare(db) {
		return nil
	}
	return db.drop(ctx)
}

// reset returns the database to its recorded state, and fails if it cannot.
func (db *database) reset(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	clear(db.taken)
	kept := []uint32{db.conn.PgConn().PID()}
	for _, pools := range db.pools {
		for _, pool := range pools {
			stat := pool.Stat()
			if stat.IdleConns() < stat.TotalConns() || pool.Ping(ctx) != nil {
				return errors.New("a pool is busy or closed")
			}
			kept = append(kept, shrink(ctx, pool)...)
		}
	}
	var batch pgx.Batch
	var found int64
	batch.Queue(endOtherSessions, kept)
	batch.Queue(fingerprint).QueryRow(func(row pgx.Row) error { return row.Scan(&found) })
	for _, statement := range db.resets {
		batch.Queue(statement)
	}
	if err := db.conn.SendBatch(ctx, &batch).Close(); err != nil {
		return err
	}
	if found != db.fingerprint {
		return errors.New("the catalog has changed")
	}
	return nil
}

// shrink closes the connections beyond warmConns and the broken ones. It returns the process IDs of the others.
func shrink(ctx context.Context, pool *pgxpool.Pool) (kept []uint32) {
	for i, conn := range slices.Backward(pool.AcquireAllIdle(ctx)) {
		if i >= warmConns || conn.Ping(ctx) != nil {
			_ = conn.Hijack().Close(ctx) // close errors are irrelevant
			continue
		}
		kept = append(kept, conn.Conn().PgConn().PID())
		conn.Release()
	}
	return kept
}
