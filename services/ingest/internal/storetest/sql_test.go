package storetest_test

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/genericplan"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// statements returns the constants whose names start with "sql" in all of ingest's internal
// packages.
func statements(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	names, err := filepath.Glob("../*/*.go")
	require.NoError(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		collect(t, file, found)
	}
	return found
}

func collect(t *testing.T, file *ast.File, found map[string]string) {
	t.Helper()
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			return true
		}
		for i, name := range spec.Names {
			if !strings.HasPrefix(name.Name, "sql") {
				continue
			}
			literal, ok := spec.Values[i].(*ast.BasicLit)
			require.True(t, ok, "%s must be one literal", name.Name)
			text, err := strconv.Unquote(literal.Value)
			require.NoError(t, err)
			found[file.Name.Name+"."+name.Name] = text
		}
		return true
	})
}

// allowedSeqScans lists the statements that intentionally scan a whole table.
var allowedSeqScans = map[string]string{
	// The sweep checks every vanished user. There are few of them.
	"events.sqlUnfinishedVanished": "Seq Scan vanished",
	// There are few relay keys, and communities are scanned only during a rotation.
	"relaykey.sqlFinish": "Seq Scan relay_keys",
	"relaykey.sqlStale":  "Seq Scan relay_keys, Seq Scan communities, Seq Scan relay_keys",
	"repos.sqlOutdated":  "Seq Scan relay_keys",
	// pg_stat_activity joins this small catalog.
	"diagnose.sqlSettings": "Seq Scan pg_database",
	// There is one consumer per service.
	"outbox.sqlAppend": "Seq Scan consumers",
}

// isUtility reports whether a statement has no query plan.
func isUtility(text string) bool {
	verb, _, _ := strings.Cut(strings.TrimSpace(text), " ")
	return slices.Contains([]string{"BEGIN", "COMMIT", "ROLLBACK", "SET"}, verb)
}

func TestStatements_Prepare(t *testing.T) {
	f := storetest.New(t)
	all := statements(t)
	require.Greater(t, len(all), 150)
	conn, err := f.Events.Pool.Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	for name, text := range all {
		_, err := conn.Conn().Prepare(t.Context(), name, text)
		require.NoError(t, err, name)
	}
}

// A plan that is cached while next month's partition is empty is still in use when it fills.
func TestStatements_LookUpEventsByKeyOnEmptyTables(t *testing.T) {
	tx, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	_, err = tx.Exec(t.Context(), `ANALYZE; `+genericplan.Enable)
	require.NoError(t, err)
	all := statements(t)
	for _, name := range []string{
		"authstate.sqlReadTargets", "events.sqlThreads", "events.sqlLockWithTargets", "events.sqlSignedVersions",
		"events.sqlDeletionTargets", "events.sqlVisibleTargets", "events.sqlDeletionChannel",
	} {
		require.Contains(t, pgtest.Scans(t, tx, all[name]),
			pgtest.Scan{Node: "Index Scan", Table: "events", Index: "events_time"}, name)
	}
}

// With enable_seqscan off, the planner chooses a sequential scan only if no index applies.
func TestStatements_AvoidSequentialScans(t *testing.T) {
	f := storetest.New(t)
	tx, err := f.Admin.Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	_, err = tx.Exec(t.Context(), `SET LOCAL enable_seqscan = off; SET LOCAL plan_cache_mode = force_generic_plan`)
	require.NoError(t, err)
	for name, text := range statements(t) {
		if isUtility(text) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			var read []string
			for _, scan := range pgtest.Scans(t, tx, text) {
				if scan.Node == "Seq Scan" {
					read = append(read, scan.String())
				}
			}
			require.Equal(t, allowedSeqScans[name], strings.Join(read, ", "))
		})
	}
	for name := range allowedSeqScans {
		require.Contains(t, statements(t), name)
	}
}
