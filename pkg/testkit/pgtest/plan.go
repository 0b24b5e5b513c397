package pgtest

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Session is a single connection or a transaction.
type Session interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// Scan is a table or index scan in a query plan.
type Scan struct {
	// Node is the EXPLAIN node type. Table and Index name the scanned relations.
	Node, Table, Index string
	// Unbounded is set if the scan has neither an index condition nor a LIMIT that ends it early.
	Unbounded bool
}

// String returns the node type, table and index.
func (s Scan) String() string { return strings.TrimSuffix(s.Node+" "+s.Table+" "+s.Index, " ") }

// Scans prepares statement, explains it with sample parameters under the session's settings, and
// returns the scans in its plan. It fails the test on any error.
func Scans(tb testing.TB, session Session, statement string) []Scan {
	tb.Helper()
	ctx := tb.Context()
	exec := func(sql string) {
		tb.Helper()
		if _, err := session.Exec(ctx, sql); err != nil {
			tb.Fatalf("%s: %v", sql, err)
		}
	}
	exec("PREPARE scanned AS " + statement)
	var types []string
	const typesQuery = `SELECT parameter_types::text[] FROM pg_prepared_statements WHERE name = 'scanned'`
	err := session.QueryRow(ctx, typesQuery).Scan(&types)
	if err != nil {
		tb.Fatalf("read parameter types: %v", err)
	}
	execute := "EXPLAIN (FORMAT JSON) EXECUTE scanned"
	if len(types) > 0 {
		values := make([]string, len(types))
		for i, name := range types {
			values[i] = sample(tb, name)
		}
		execute += "(" + strings.Join(values, ", ") + ")"
	}
	var text []byte
	if err := session.QueryRow(ctx, execute, pgx.QueryExecModeSimpleProtocol).Scan(&text); err != nil {
		tb.Fatalf("%s: %v", statement, err)
	}
	exec("DEALLOCATE scanned")
	var out []struct{ Plan scanNode }
	if err := json.Unmarshal(text, &out); err != nil {
		tb.Fatalf("read plan: %v", err)
	}
	var scans []Scan
	out[0].Plan.collect(false, &scans)
	return scans
}

// samples holds a placeholder value for each parameter type.
var samples = map[string]string{
	"jsonb":  "{}",
	"bigint": "1", "integer": "1", "smallint": "1", "double precision": "1", "numeric": "1", "xid8": "1",
	"boolean": "true", "text": "a",
	"bytea": `\x01`, "uuid": "00000000-0000-0000-0000-000000000000", "cidr": "10.0.0.0/8", "inet": "10.0.0.1",
	"json":                     "{}",
	"interval":                 "1 second",
	"timestamp with time zone": "2026-01-01 00:00:00Z",
}

// sample returns a SQL literal of the named type.
func sample(tb testing.TB, name string) string {
	tb.Helper()
	element, list := strings.CutSuffix(name, "[]")
	value, ok := samples[element]
	if !ok {
		tb.Fatalf("no sample of type %s", name)
	}
	if list {
		value = `{"` + strings.ReplaceAll(value, `\`, `\\`) + `"}`
	}
	return "'" + value + "'::" + name
}

// scanNode is a node of EXPLAIN's output.
type scanNode struct {
	Type     string     `json:"Node Type"`
	Relation string     `json:"Relation Name"`
	Index    string     `json:"Index Name"`
	Cond     string     `json:"Index Cond"`
	Plans    []scanNode `json:"Plans"`
}

// blockingNodes consume all of their input before producing rows, so a LIMIT above them does not
// bound the scans below.
var blockingNodes = []string{"Sort", "Incremental Sort", "Aggregate", "WindowAgg", "Hash", "SetOp", "ModifyTable"}

// collect appends the scans in the subtree. limited is set if a LIMIT applies to n.
func (n *scanNode) collect(limited bool, scans *[]Scan) {
	switch {
	case n.Type == "Limit":
		limited = true
	case slices.Contains(blockingNodes, n.Type):
		limited = false
	case n.Type == "Bitmap Heap Scan": // reported through its child index scan
	case n.Relation != "" || n.Index != "":
		node := strings.Replace(n.Type, "Index Only Scan", "Index Scan", 1) // the choice depends on vacuum state
		*scans = append(*scans, Scan{
			Node: node, Table: n.Relation, Index: n.Index, Unbounded: n.Cond == "" && !limited,
		})
	}
	for i := range n.Plans {
		n.Plans[i].collect(limited, scans)
	}
}
