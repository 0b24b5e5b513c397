package store

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// staticStatements maps the Go name of each statement in this package to its SQL.
var staticStatements = map[string]string{
	"communityByHost":  communityByHost,
	"topicAccess":      topicAccess,
	"sharedChannels":   sharedChannels,
	"readableChannels": readableChannels,
	"readHead":         readHead,
	"readHeads":        readHeads,
	"readLog":          readLog,
	"addDocuments":     addDocuments,
	"replaceDocuments": replaceDocuments,
	"pendingWork":      pendingWork,
	"lockIndex":        lockIndex,
	"currentVersions":  currentVersions,
	"deleteOrphans":    deleteOrphans,
	"takeDeletions":    takeDeletions,
	"editedDocuments":  editedDocuments,
	"requestRebuild":   requestRebuild,
	"lockRebuild":      lockRebuild,
	"rebuildPage":      rebuildPage,
	"advanceRebuild":   advanceRebuild,
	"finishRebuild":    finishRebuild,
	"rebuildProgress":  rebuildProgress,
	"countEvents":      countEvents,
	"channelNames":     channelNames,
	"purgeCommunity":   purgeCommunity,
	"isModerator":      isModerator,
	"decidedTargets":   decidedTargets,
	"profilesByText":   profilesByText,
	"profilesTimeout":  profilesTimeout,
	"readFence":        readFence,
	"checkFence":       checkFence,
	"decisions":        decisions,
	"reports":          reports,
	"actions":          actions,
	"restrictions":     restrictions,
	"threads":          threads,
	"oldest":           oldest,
	"newest":           newest,
	"oldestShallow":    oldestShallow,
	"newestShallow":    newestShallow,
}

// fragments lists the SQL declarations that are not single, complete statements.
var fragments = []string{"readableThread", "lists"}

// fullTextStatements lists the statements that run with bitmap scans enabled.
var fullTextStatements = []string{"profilesByText"}

var sqlVerb = regexp.MustCompile(`\b(SELECT|INSERT|UPDATE|DELETE)\b`)

// sqlNames returns the package-level constants and variables that contain SQL.
func sqlNames(t *testing.T) (list []string) {
	t.Helper()
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			general, ok := decl.(*ast.GenDecl)
			if !ok {
				continue
			}
			for _, spec := range general.Specs {
				value, ok := spec.(*ast.ValueSpec)
				if !ok {
					continue
				}
				for i := range value.Values {
					if hasSQL(value.Values[i]) {
						list = append(list, value.Names[i].Name)
					}
				}
			}
		}
	}
	return list
}

// hasSQL reports whether e contains a SQL string literal or a call to repliesOf.
func hasSQL(e ast.Expr) (has bool) {
	ast.Inspect(e, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			has = has || n.Kind == token.STRING && sqlVerb.MatchString(n.Value)
		case *ast.Ident:
			has = has || n.Name == "repliesOf"
		}
		return true
	})
	return has
}

// Every statement must use the indexes in the golden file and no sequential scans. Full index scans
// are flagged for review but allowed, because the planner may choose them on empty tables.
func TestStatements_UseIndexes(t *testing.T) {
	all := maps.Clone(staticStatements)
	for _, name := range sqlNames(t) {
		if !slices.Contains(fragments, name) {
			require.Contains(t, staticStatements, name, "add the new statement to staticStatements")
		}
	}
	for i, text := range lists {
		all[fmt.Sprintf("lists[%d]", i)] = text
	}
	s := New(pgtest.New(t), time.Minute, time.Minute, nil)
	var b strings.Builder
	require.NoError(t, s.read(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
		b.Reset()
		for _, name := range slices.Sorted(maps.Keys(all)) {
			bitmaps := "off"
			if slices.Contains(fullTextStatements, name) {
				bitmaps = "on"
			}
			if _, err := conn.Exec(ctx, "SET enable_bitmapscan = "+bitmaps); err != nil {
				return err
			}
			b.WriteString(name + "\n")
			for _, scan := range pgtest.Scans(t, conn, all[name]) {
				require.NotEqual(t, "Seq Scan", scan.Node, "%s: %s", name, scan)
				if scan.Unbounded {
					b.WriteString("  full scan:")
				}
				b.WriteString("  " + scan.String() + "\n")
			}
		}
		return nil
	}))
	s.planComparer(t).requireGolden(t, "statements", b.String())
}
