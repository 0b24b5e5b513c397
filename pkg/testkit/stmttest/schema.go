package stmttest

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// ownTables selects Apiary's tables as t. River manages its own.
const ownTables = `(SELECT * FROM pg_class WHERE relkind = 'r' AND relname !~ '^river_'
    AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$|public$)') AS t`

// index describes an index of one of ownTables.
type index struct {
	Schema, Table, Name string
	Unique, BTree       bool
	// PerCommunity is true if the table has the column community_id.
	PerCommunity bool
	// Columns holds the key's columns or expressions, and Types holds their types.
	Columns, Types []string
	Predicate      string
}

func readIndexes(ctx context.Context, conn *pgx.Conn) ([]index, error) {
	rows, _ := conn.Query(ctx, `
SELECT t.relnamespace::regnamespace::text AS schema, t.relname AS table, c.relname AS name, i.indisunique AS unique,
    am.amname = 'btree' AS btree, coalesce(pg_get_expr(i.indpred, t.oid), 'true') AS predicate, key.*,
    EXISTS (SELECT FROM pg_attribute WHERE attrelid = t.oid AND attname = 'community_id') AS per_community
FROM `+ownTables+` JOIN pg_index i ON i.indrelid = t.oid JOIN pg_class c ON c.oid = i.indexrelid
JOIN pg_am am ON am.oid = c.relam
CROSS JOIN LATERAL (
    SELECT array_agg(pg_get_indexdef(c.oid, attnum, false) ORDER BY attnum) AS columns,
        array_agg(atttypid::regtype::text ORDER BY attnum) AS types
    FROM pg_attribute WHERE attrelid = c.oid AND attnum <= i.indnkeyatts) AS key`)
	return pgx.CollectRows(rows, pgx.RowToStructByName[index]) // also reports the error of Query
}

// lookup returns a statement that selects rows by the whole key of the index.
func (ix *index) lookup() *stmt.Declaration {
	conditions := []string{ix.Predicate}
	for i, column := range ix.Columns {
		conditions = append(conditions, fmt.Sprintf("%s = $%d::%s", column, i+1, ix.Types[i]))
	}
	sql := fmt.Sprintf("SELECT * FROM %s.%s WHERE %s", ix.Schema, ix.Table, strings.Join(conditions, " AND "))
	return &stmt.Declaration{Source: "lookup by " + ix.Schema + "." + ix.Name, SQL: sql}
}

// values holds, for each type, an expression that differs for each number n. The text is also valid as JSON and as hex.
var values = map[string]string{
	"bigint": "n", "integer": "n", "smallint": "n % 30000", "double precision": "n", "real": "n", "numeric": "n",
	"text": "1e31 + n", "name": "n", "uuid": "md5(n::text)", "bytea": "sha256(int8send(n))",
	"xid8":    "n::text",
	"boolean": "n % 20 = 2", "json": "'{}'", "jsonb": "'{}'", "interval": "make_interval(secs => n)",
	"inet": "'10.0.0.0'::inet + n", "cidr": "'10.0.0.0'::inet + n", "tsquery": "n::text",
	"timestamp with time zone": "to_timestamp(n)", "date": "'2000-01-01'::date + n::integer",
}

var rowNumber = regexp.MustCompile(`\bn\b`)

// valueOf returns an expression of the given type in terms of n.
func valueOf(sqlType string) (string, error) {
	element, isArray := strings.CutSuffix(sqlType, "[]")
	value, ok := values[element]
	if !ok {
		return "", fmt.Errorf("add the type %s to stmttest.values", element)
	}
	if isArray {
		return fmt.Sprintf("ARRAY[(%s)::%s]", value, element), nil
	}
	return fmt.Sprintf("(%s)::%s", value, element), nil
}

// acceptAnyRows turns off what would reject generated rows, and what would analyze them.
const acceptAnyRows = `
SET session_replication_role = replica;
DO $$ DECLARE change text; BEGIN
    FOR change IN
        SELECT format('ALTER TABLE %s SET (autovacuum_enabled = off)', t.oid::regclass) FROM ` + ownTables + `
        UNION ALL
        SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', t.oid::regclass, conname)
        FROM ` + ownTables + ` JOIN pg_constraint ON conrelid = t.oid AND contype = 'c'
    LOOP
        EXECUTE change;
    END LOOP;
END $$`

// table describes one of ownTables.
type table struct {
	Name                     string
	Columns, Types, Nullable []string
}

// fill adds the rows with the numbers after from, up to to, to every table. All belong to community 1.
func fill(ctx context.Context, conn *pgx.Conn, from, to int) error {
	rows, _ := conn.Query(ctx, `
SELECT t.oid::regclass::text AS name, array_agg(quote_ident(attname)) AS columns,
    array_agg(atttypid::regtype::text) AS types,
    array_agg(quote_ident(attname)) FILTER (WHERE NOT attnotnull) AS nullable
FROM `+ownTables+` JOIN pg_attribute ON attrelid = t.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
GROUP BY t.oid`)
	tables, err := pgx.CollectRows(rows, pgx.RowToStructByName[table]) // also reports the error of Query
	if err != nil {
		return err
	}
	for _, t := range tables {
		list, err := t.selectList()
		if err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, fmt.Sprintf(`
INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM generate_series(%d, %d) AS n ON CONFLICT DO NOTHING`,
			t.Name, strings.Join(t.Columns, ", "), list, from+1, to)); err != nil {
			return fmt.Errorf("fill %s: %w", t.Name, err)
		}
	}
	return nil
}

// selectList returns the values of row n. A nullable column is NULL in every other row.
func (t *table) selectList() (string, error) {
	list := make([]string, len(t.Columns))
	for i, column := range t.Columns {
		value, err := valueOf(t.Types[i])
		switch {
		case err != nil:
			return "", err
		case column == communityID:
			value = "1"
		case slices.Contains(t.Nullable, column):
			value = "CASE WHEN n % 2 = 0 THEN " + value + " END"
		}
		list[i] = value
	}
	return strings.Join(list, ", "), nil
}
