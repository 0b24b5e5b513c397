package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// sqlPrimaryKey goes by name, because some keys are partial indexes instead of constraints (ADR 124).
const sqlPrimaryKey = `
SELECT array_agg(a.attname::text ORDER BY a.attname <> $2, a.attnum)
FROM pg_index i JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey)
WHERE i.indrelid = $1::text::regclass AND i.indexrelid = to_regclass($1 || '_pkey')`

// mirror keeps the target's rows of one table equal to the source's. It finds inserted and updated
// rows by their transaction IDs, and compares primary keys only if the row count shows deletions.
type mirror struct {
	table

	names []string // the columns that are copied
	// primaryKey is nil if the table has none, or if the target assigns it.
	primaryKey []string
	// rows is the number of rows in the latest snapshot.
	rows int64
	// staged is set while the temporary table holds rows to apply.
	staged bool
}

func newMirror(ctx context.Context, tx pgx.Tx, t table) (m *mirror, err error) {
	t.Session = nil
	m = &mirror{table: t}
	if m.names, err = t.columns(ctx, tx); err != nil {
		return nil, err
	}
	if err := tx.QueryRow(ctx, sqlPrimaryKey, t.Name, objectKey).Scan(&m.primaryKey); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(m.primaryKey, func(name string) bool { return slices.Contains(t.Omit, name) }) {
		m.primaryKey = nil
	}
	return m, nil
}

// changes is the temporary table for the rows to apply.
func (m *mirror) changes() table {
	return table{Name: "changes_" + strings.ReplaceAll(m.Name, ".", "_"), Key: m.Key}
}

// fetch copies the source's rows of from into a new temporary table on the target.
func (m *mirror) fetch(ctx context.Context, c *copier, snapshot pgx.Tx, from, to table, columns []string) error {
	create := fmt.Sprintf("CREATE TEMPORARY TABLE %s AS SELECT * FROM %s WITH NO DATA", to.Name, m.Name)
	if _, err := c.target.tx.Exec(ctx, create); err != nil {
		return err
	}
	_, err := c.pipe(ctx, snapshot, c.target.tx, from, to, columns)
	return err
}

// stage fetches the rows that were written since the previous round, and deletes those that are gone.
func (m *mirror) stage(ctx context.Context, c *copier, snapshot pgx.Tx) error {
	// This also selects some rows that are already copied, which does no harm.
	recent := fmt.Sprintf("age(xmin) <= age('%d'::xid)", c.since)
	before := m.rows
	var written, added int64
	count := fmt.Sprintf("SELECT count(*), count(*) FILTER (WHERE %s) FROM %s WHERE %s", recent, m.Name, m.of(c.from))
	if err := snapshot.QueryRow(ctx, count, pgx.QueryExecModeExec).Scan(&m.rows, &written); err != nil {
		return err
	}
	m.staged = written > 0
	if m.staged {
		if err := m.fetch(ctx, c, snapshot, m.filter(recent), m.changes(), m.names); err != nil {
			return err
		}
		count := fmt.Sprintf("SELECT count(*) FROM %s s WHERE NOT EXISTS (SELECT FROM %s t WHERE %s OFFSET 0)",
			m.changes().Name, m.Name, m.sameKey())
		if err := c.target.tx.QueryRow(ctx, count, pgx.QueryExecModeExec).Scan(&added); err != nil {
			return err
		}
	}
	if before+added == m.rows {
		return nil
	}
	return m.deleteMissing(ctx, c, snapshot)
}

func (m *mirror) deleteMissing(ctx context.Context, c *copier, snapshot pgx.Tx) error {
	columns := slices.DeleteFunc(slices.Clone(m.primaryKey), func(name string) bool { return name == m.Key })
	if len(columns) == 0 { // a community has one row at most
		columns = m.names
	}
	keys := table{Name: "remaining_keys", Key: m.Key}
	if err := m.fetch(ctx, c, snapshot, m.table, keys, columns); err != nil {
		return err
	}
	// Unlike an anti-join, EXCEPT is fast with any statistics, and these rows have none.
	list := strings.Join(quote(m.primaryKey), ", ")
	_, err := c.target.tx.Exec(ctx, fmt.Sprintf(`
DELETE FROM %[1]s t USING (SELECT %[2]s FROM %[1]s WHERE %[3]s EXCEPT SELECT %[2]s FROM %[4]s) s WHERE %[5]s;
DROP TABLE %[4]s`, m.Name, list, m.of(c.to), keys.Name, m.sameKey()))
	return err
}

// apply writes the staged rows, and checks that the target then has as many rows as the source.
func (m *mirror) apply(ctx context.Context, c *copier) error {
	if !m.staged {
		return nil
	}
	columns := slices.Clone(m.names)
	if m.Key != "" {
		columns = append(columns, m.Key)
	}
	var assignments []string
	for _, name := range m.names {
		if !slices.Contains(m.primaryKey, name) {
			assignments = append(assignments, fmt.Sprintf("%s = excluded.%[1]s", pgx.Identifier{name}.Sanitize()))
		}
	}
	action := "NOTHING"
	if len(assignments) > 0 {
		action = "UPDATE SET " + strings.Join(assignments, ", ")
	}
	if _, err := c.target.tx.Exec(ctx, fmt.Sprintf(`
INSERT INTO %[1]s (%[2]s) OVERRIDING SYSTEM VALUE SELECT %[2]s FROM %[3]s
ON CONFLICT (%[4]s) WHERE %[6]s DO %[5]s;
DROP TABLE %[3]s`, m.Name, strings.Join(quote(columns), ", "), m.changes().Name,
		strings.Join(quote(m.primaryKey), ", "), action, m.everyRow())); err != nil {
		return err
	}
	var rows int64
	count := fmt.Sprintf("SELECT count(*) FROM %s WHERE %s", m.Name, m.of(c.to))
	if err := c.target.tx.QueryRow(ctx, count, pgx.QueryExecModeExec).Scan(&rows); err != nil {
		return err
	}
	if rows != m.rows {
		return fmt.Errorf("the copy has %d rows instead of %d", rows, m.rows)
	}
	return nil
}

// sameKey is the condition that the rows s and t have the same primary key.
func (m *mirror) sameKey() string {
	var conditions []string
	for _, name := range quote(m.primaryKey) {
		conditions = append(conditions, fmt.Sprintf("s.%s = t.%[1]s", name))
	}
	return strings.Join(conditions, " AND ")
}
