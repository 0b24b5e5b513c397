package storetest_test

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/genericplan"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// fragments holds what statements can use from pkg/access.
var fragments = map[string]any{
	"MayPrompt":          access.MayPrompt,
	"postgres.HistoryID": postgres.HistoryID, "genericplan.Settings": genericplan.Settings,
	"Admits": access.Admits, "Admitted": access.Admitted, "Banned": access.Banned, "ChannelRole": access.ChannelRole,
	"DatabaseTime": access.DatabaseTime, "Guest": access.Guest, "InChannel": access.InChannel, "Live": access.Live,
	"Member": access.Member, "Moderator": access.Moderator, "ModeratorRole": access.ModeratorRole,
	"RoleOf": access.RoleOf, "SeesChannel": access.SeesChannel, "SharesChannel": access.SharesChannel,
	"TimedOutUntil": access.TimedOutUntil, "Unexpired": access.Unexpired, "Vanished": access.Vanished,
	"VanishedUntil": access.VanishedUntil, "UploadedFile": access.UploadedFile, "ChannelFile": access.ChannelFile,
	"ReadsFile": access.ReadsFile, "OwnerOf": access.OwnerOf, "Owns": access.Owns,
	"Lapsed": access.Lapsed, "LeasedUntil": access.LeasedUntil,
	"Retired": access.Retired, "CurrentKey": access.CurrentKey,
	"ReadsFileIn": access.ReadsFileIn, "api.ScopeAccount": api.ScopeAccount,
	"api.AgentWorking": api.AgentWorking, "api.AgentIdle": api.AgentIdle, "api.AgentOffline": api.AgentOffline,
	"strconv.Itoa": func(digits string) string { return digits },
}

// declarations maps qualified names, such as "events.sqlThreads", to their values.
type declarations map[string]ast.Expr

// statements returns the package-level constants and variables whose names start with "sql" in all
// of ingest's internal packages.
func statements(t *testing.T) map[string]string {
	t.Helper()
	names, err := filepath.Glob("../*/*.go")
	require.NoError(t, err)
	nested, err := filepath.Glob("../*/*/*.go")
	require.NoError(t, err)
	all := declarations{}
	for _, name := range append(names, nested...) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		all.collect(file)
	}
	found := map[string]string{}
	for name, value := range all {
		if pkg, local, _ := strings.Cut(name, "."); strings.HasPrefix(local, "sql") && !isDeclared(value) {
			found[name] = all.evaluate(t, pkg, value)
		}
	}
	return found
}

// isDeclared reports whether value uses package stmt, whose statements have their own tests.
func isDeclared(value ast.Expr) bool { return strings.Contains(types.ExprString(value), "stmt.") }

func (d declarations) collect(file *ast.File) {
	for _, decl := range file.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil {
			d[file.Name.Name+"."+fn.Name.Name] = &ast.FuncLit{Type: fn.Type, Body: fn.Body}
		}
		general, ok := decl.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, spec := range general.Specs {
			if value, ok := spec.(*ast.ValueSpec); ok {
				for i, expr := range value.Values {
					d[file.Name.Name+"."+value.Names[i].Name] = expr
				}
			}
		}
	}
}

// evaluate returns the value of a concatenation of literals, declarations of pkg and fragments.
func (d declarations) evaluate(t *testing.T, pkg string, expr ast.Expr) string {
	t.Helper()
	switch e := expr.(type) {
	case *ast.BasicLit:
		if e.Kind == token.INT {
			return e.Value
		}
		text, err := strconv.Unquote(e.Value)
		require.NoError(t, err)
		return text
	case *ast.BinaryExpr:
		return d.evaluate(t, pkg, e.X) + d.evaluate(t, pkg, e.Y)
	case *ast.Ident:
		return d.evaluate(t, pkg, d[pkg+"."+e.Name])
	case *ast.CallExpr:
		if fn, ok := d[pkg+"."+types.ExprString(e.Fun)].(*ast.FuncLit); ok { // its body is one return statement
			scope := maps.Clone(d)
			for i, param := range fn.Type.Params.List[0].Names {
				scope[pkg+"."+param.Name] = &ast.BasicLit{Value: strconv.Quote(d.evaluate(t, pkg, e.Args[i]))}
			}
			return scope.evaluate(t, pkg, fn.Body.List[0].(*ast.ReturnStmt).Results[0])
		}
		args := make([]reflect.Value, len(e.Args))
		for i, arg := range e.Args {
			args[i] = reflect.ValueOf(d.evaluate(t, pkg, arg))
		}
		return fragment(t, e.Fun).Call(args)[0].String()
	}
	return fragment(t, expr).String()
}

func fragment(t *testing.T, expr ast.Expr) reflect.Value {
	t.Helper()
	name := types.ExprString(expr)
	value, ok := fragments[strings.TrimPrefix(name, "access.")]
	require.True(t, ok, "a statement uses %s; if it is from pkg/access, add it to fragments", name)
	return reflect.ValueOf(value)
}

// allowedSeqScans lists the statements that intentionally scan a whole table.
var allowedSeqScans = map[string]string{
	// One row per move, read only by "apiary doctor".
	"diagnose.sqlMoves": "Seq Scan departures",
	// The sweep checks every vanished user. There are few of them.
	"events.sqlUnfinishedVanished": "Seq Scan vanished",
	// Communities are scanned only while a reminder is due.
	"events.sqlRemindCommunities": "Seq Scan communities",
	// There are few relay keys, and communities are scanned only during a rotation.
	"relaykey.sqlFinish": "Seq Scan relay_keys",
	"relaykey.sqlStale":  "Seq Scan relay_keys, Seq Scan communities, Seq Scan relay_keys",
	"repos.sqlOutdated":  "Seq Scan relay_keys",
	// These run only while the escrow secret is rotated, or for "apiary doctor".
	"account.sqlStalePeople":    "Seq Scan people",
	"account.sqlStaleProviders": "Seq Scan identity_providers",
	"account.sqlSecretsInUse":   "Seq Scan identity_providers, Seq Scan people, Seq Scan people, Seq Scan hosted_agents",
	// These periodic jobs visit each community.
	"names.sqlUnrecorded": "Seq Scan communities",
	"hold.sqlRelease":     "Seq Scan communities",
	"eventquota.sqlUsage": "Seq Scan communities",
	"hold.sqlCount":       "Seq Scan communities",
	// One row per community that has had a hosted agent.
	"agents.sqlDue": "Seq Scan prompt_cursors",
	// pg_stat_activity joins this small catalog.
	"diagnose.sqlSettings": "Seq Scan pg_database",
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

// A plan that is cached while the table is empty is still in use when it fills.
func TestStatements_LookUpByKeyOnEmptyTables(t *testing.T) {
	tx, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	_, err = tx.Exec(t.Context(), `ANALYZE; `+genericplan.Enable)
	require.NoError(t, err)
	all := statements(t)
	for _, name := range []string{
		"authstate.sqlReadTargets", "events.sqlThreads", "events.sqlVersions", "events.sqlSignedVersions",
		"events.sqlDeletionTargets", "events.sqlVisibleTargets", "events.sqlDeletionChannel",
		"authstate.sqlEvents", "authstate.sqlReferenced", "authstate.sqlEditedMessages", "events.sqlEraseEvents",
		"events.sqlDueReminders", "events.sqlIDExists", "channel.sqlChannelEvent", "moderation.sqlReport",
	} {
		require.Contains(t, pgtest.Scans(t, tx, all[name]),
			pgtest.Scan{Node: "Index Scan", Table: "events", Index: "events_id"}, name)
	}
	// Every request with a session runs this.
	for _, scan := range pgtest.Scans(t, tx, all["credential.sqlVerify"]) {
		if scan.Table == "credentials" && scan.Node != "ModifyTable" {
			require.Equal(t, "credentials_pkey", scan.Index)
		}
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
