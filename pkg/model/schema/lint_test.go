package schema_test

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// smallTables have at most a few rows per community, so a migration may read them under a lock.
var smallTables = []string{
	"commitlog.consumers", "commitlog.cursors", "commitlog.heads", "ingest.communities", "media.communities",
	"workflow.notification_settings",
}

// relations defines the relation of that name, which excludes the catalog.
const relations = `
WITH relations AS (
    SELECT c.*, c.oid::regclass::text AS name FROM pg_class c
    WHERE c.relnamespace::regnamespace::text !~ '^(pg_|information_schema$)'
)`

// sqlTables returns each table's file, the scans that this session has started on it and its indexes,
// and the session's locks. Postgres counts a scan even if the table is empty.
const sqlTables = relations + `
SELECT r.oid, r.name, r.relfilenode,
    pg_stat_get_xact_numscans(r.oid)
        + (SELECT coalesce(sum(pg_stat_get_xact_numscans(indexrelid)), 0) FROM pg_index WHERE indrelid = r.oid)::bigint,
    coalesce(l.modes && '{ShareLock, ShareRowExclusiveLock, ExclusiveLock, AccessExclusiveLock}', false),
    coalesce(l.modes && '{RowExclusiveLock}', false)
FROM relations r
LEFT JOIN (SELECT relation, array_agg(mode) AS modes FROM pg_locks WHERE pid = pg_backend_pid() GROUP BY relation) l
    ON l.relation = r.oid
WHERE r.relkind IN ('r', 'p', 'm')
ORDER BY r.name`

// sqlOffered lists what a program can depend on, as "name (property)".
const sqlOffered = relations + `
SELECT format('%s.%s (%s)', r.name, a.attname, property)
FROM relations r
JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum > 0 AND NOT a.attisdropped
CROSS JOIN unnest(ARRAY[
    format_type(a.atttypid, a.atttypmod),
    CASE WHEN NOT a.attnotnull THEN 'nullable' END,
    CASE WHEN a.atthasdef OR a.attidentity <> '' THEN 'default' END
] || ARRAY(SELECT privilege_type || ' for ' || grantee::regrole FROM aclexplode(a.attacl))) AS property
WHERE r.relkind IN ('r', 'p', 'v', 'm', 'c') AND property IS NOT NULL
UNION ALL
SELECT format('%s (%s for %s)', r.name, privilege_type, grantee::regrole)
FROM relations r, aclexplode(r.relacl) WHERE grantee <> r.relowner
UNION ALL
SELECT format('%s (%s)', name, coalesce(pg_get_indexdef(oid), 'sequence'))
FROM relations WHERE relkind IN ('i', 'I', 'S')
UNION ALL
SELECT format('%s.%s (%s -> %s for %s)', pronamespace::regnamespace, proname, pg_get_function_arguments(oid),
    pg_get_function_result(oid), grantee::regrole)
FROM pg_proc, aclexplode(coalesce(proacl, acldefault('f', proowner)))
WHERE pronamespace::regnamespace::text !~ '^(pg_|information_schema$)'
UNION ALL
SELECT format('%s (value %s)', enumtypid::regtype, enumlabel) FROM pg_enum`

// sqlDemanded lists the rules that a write can violate, as "name (property)". $1 holds tables, and $2 the
// number of columns that each had before the migration. A constraint on later columns alone is omitted,
// because the previous release does not write them.
const sqlDemanded = `
WITH old AS (SELECT oid, columns FROM unnest($1::oid[], $2::int[]) AS t (oid, columns))
SELECT format('%s.%s (required column)', attrelid::regclass, attname)
FROM old JOIN pg_attribute ON attrelid = old.oid
WHERE attnum > old.columns AND attnotnull AND NOT atthasdef AND attidentity = '' AND NOT attisdropped
UNION ALL
SELECT format('%s.%s (%s)', connamespace::regnamespace, conname, replace(pg_get_constraintdef(c.oid), ' NOT VALID', ''))
FROM old JOIN pg_constraint c ON conrelid = old.oid
WHERE contype IN ('c', 'f', 'x') AND old.columns >= ANY (conkey)
UNION ALL
SELECT format('%s (unique index)', indexrelid::regclass)
FROM old JOIN pg_index ON indrelid = old.oid
WHERE indisunique AND old.columns >= ALL (indkey::int2[])`

// waiver matches a comment in which a migration claims that a change to an object is safe, and says why.
var waiver = regexp.MustCompile(`(?m)^-- compatible: (\S+) \S`)

// table is a row of sqlTables.
type table struct {
	OID             uint32
	Name            string
	File            uint32
	Scans           int64
	Blocked, Writes bool
}

func collect[T any](t *testing.T, conn *pgx.Conn, to pgx.RowToFunc[T], query string, args ...any) []T {
	t.Helper()
	rows, _ := conn.Query(t.Context(), query, args...)
	list, err := pgx.CollectRows(rows, to)
	require.NoError(t, err)
	return list
}

// lint applies a migration and returns the ways in which it would disturb the previous release.
func lint(t *testing.T, conn *pgx.Conn, script string) (problems []string) {
	t.Helper()
	var oids []uint32
	var columns []int32
	require.NoError(t, conn.QueryRow(t.Context(),
		relations+`SELECT array_agg(oid), array_agg(relnatts::int) FROM relations WHERE relkind IN ('r', 'p', 'm')`,
	).Scan(&oids, &columns))
	describe := func() (offered, demanded []string, oldest int64) {
		return collect(t, conn, pgx.RowTo[string], sqlOffered),
			collect(t, conn, pgx.RowTo[string], sqlDemanded, oids, columns),
			collect(t, conn, pgx.RowTo[int64], `SELECT migration FROM public.apiary_oldest_version()`)[0]
	}
	offered, demanded, oldest := describe()
	units, atomic := transactions(script)
	for _, unit := range units {
		problems = append(problems, observe(t, conn, unit, oids)...)
	}
	for _, unit := range units {
		if atomic {
			break
		}
		if _, err := conn.Exec(t.Context(), unit); err != nil {
			problems = append(problems, notRepeatable+err.Error())
		}
	}
	stillOffered, nowDemanded, nowOldest := describe()
	if nowOldest > oldest {
		return problems
	}
	waived := map[string]bool{}
	for _, match := range waiver.FindAllStringSubmatch(script, -1) {
		waived[match[1]] = true
	}
	report := func(verb string, list, except []string) {
		for _, item := range list {
			name, _, _ := strings.Cut(item, " ")
			if !slices.Contains(except, item) && !waived[name] {
				problems = append(problems, fmt.Sprintf("%s %s without raising apiary_oldest_version", verb, item))
			}
		}
	}
	report("removes or changes", offered, stillOffered)
	report("adds", nowDemanded, demanded)
	return problems
}

// transactions splits a migration as goose does. atomic reports whether it is a single transaction.
func transactions(script string) (units []string, atomic bool) {
	if !strings.Contains(script, "-- +goose NO TRANSACTION") {
		return []string{script}, true
	}
	var unit string
	block := false
	for line := range strings.Lines(script) {
		unit += line
		code, _, _ := strings.Cut(line, "--")
		end := strings.HasPrefix(line, "-- +goose StatementEnd")
		block = !end && (block || strings.HasPrefix(line, "-- +goose StatementBegin"))
		if end || !block && strings.HasSuffix(strings.TrimSpace(code), ";") {
			units = append(units, unit)
			unit = ""
		}
	}
	return units, false
}

// observe commits statements as one transaction. It reports the locks whose duration grows with the size
// of one of the existing tables.
func observe(t *testing.T, conn *pgx.Conn, statements string, existing []uint32) (problems []string) {
	t.Helper()
	tx, err := conn.Begin(t.Context())
	require.NoError(t, err)
	before := map[uint32]table{}
	for _, b := range collect(t, conn, pgx.RowToStructByPos[table], sqlTables) {
		before[b.OID] = b
	}
	maps.DeleteFunc(before, func(oid uint32, _ table) bool { return !slices.Contains(existing, oid) })
	_, err = tx.Exec(t.Context(), statements)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == "25001" { // not allowed in a transaction
		require.NoError(t, tx.Rollback(t.Context()))
		_, err = conn.Exec(t.Context(), statements)
		require.NoError(t, err, statements)
		if !strings.Contains(statements, " CONCURRENTLY ") {
			return []string{"cannot be checked: " + statements}
		}
		return nil
	}
	require.NoError(t, err, statements)
	var blocked, read []string
	for _, after := range collect(t, conn, pgx.RowToStructByPos[table], sqlTables) {
		old, existed := before[after.OID]
		if existed && after.Blocked {
			blocked = append(blocked, after.Name)
		}
		if !existed || slices.Contains(smallTables, after.Name) || after.Scans == old.Scans && after.File == old.File {
			continue
		}
		read = append(read, after.Name)
		if after.Writes {
			problems = append(problems, "locks rows of "+after.Name+" until it commits")
		}
	}
	if len(blocked) > 0 && len(read) > 0 {
		problems = append(problems,
			fmt.Sprintf("blocks writes to %s while it reads %s", strings.Join(blocked, ", "), strings.Join(read, ", ")))
	}
	require.NoError(t, tx.Commit(t.Context()))
	return problems
}
