package codecheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

const (
	parallelAssignment = "assign one value per statement; only a swap may assign two"
	headerAssignment   = "move the assignment before the if or switch"
)

func TestStatements_ArePlain(t *testing.T) {
	files := token.NewFileSet()
	var findings []string
	err := filepath.WalkDir(repo.Root(t), func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := entry.Name()
		if entry.IsDir() && (name == "node_modules" || strings.HasPrefix(name, ".")) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil || ast.IsGenerated(file) {
			return err
		}
		inspectStatements(file, func(at token.Pos, remedy string) {
			findings = append(findings, files.Position(at).String()+": "+remedy)
		})
		return nil
	})
	require.NoError(t, err)
	require.Empty(t, strings.Join(findings, "\n"))
}

func TestInspectStatements(t *testing.T) {
	for statement, want := range map[string]string{
		"a, b = 1, 2":                       parallelAssignment,
		"a, b := f(), g()":                  parallelAssignment,
		"var a, b = 1, 2":                   parallelAssignment,
		"for i, j := 0, 0; ; {}":            parallelAssignment,
		"a[i], a[j] = a[j], a[i]":           "",
		"a, err := f()":                     "",
		"if err := f(); err != nil {}":      "",
		"if err = f(); err != nil {}":       "",
		"if a, ok = m[k]; !ok {}":           "",
		"if n++; n > 1 {}":                  headerAssignment,
		"if n += f(); n > 1 {}":             headerAssignment,
		"if r.gone = a == nil; r.gone {}":   headerAssignment,
		"if r.a = f(); r.b {}":              headerAssignment,
		"switch a := f(); { case a > 1: }":  "",
		"switch a := f(); { case b > 1: }":  headerAssignment,
		"switch a := f(); a { case 1, 2: }": "",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p\nfunc _() {\n"+statement+"\n}", 0)
		require.NoError(t, err)
		var got string
		inspectStatements(file, func(_ token.Pos, remedy string) { got = remedy })
		require.Equal(t, want, got, statement)
	}
}

// inspectStatements calls report for each statement that does two things.
func inspectStatements(file *ast.File, report func(at token.Pos, remedy string)) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.AssignStmt:
			if len(node.Rhs) > 1 && !isSwap(node) {
				report(node.Pos(), parallelAssignment)
			}
		case *ast.ValueSpec:
			if len(node.Values) > 1 {
				report(node.Pos(), parallelAssignment)
			}
		case *ast.IfStmt:
			if node.Init != nil && !feeds(node.Init, node.Cond) {
				report(node.Pos(), headerAssignment)
			}
		case *ast.SwitchStmt:
			if node.Init != nil && !feeds(node.Init, firstConditions(node)...) {
				report(node.Pos(), headerAssignment)
			}
		}
		return true
	})
}

func isSwap(s *ast.AssignStmt) bool {
	return len(s.Lhs) == 2 &&
		types.ExprString(s.Lhs[0]) == types.ExprString(s.Rhs[1]) &&
		types.ExprString(s.Lhs[1]) == types.ExprString(s.Rhs[0])
}

func firstConditions(s *ast.SwitchStmt) []ast.Expr {
	if s.Tag != nil || len(s.Body.List) == 0 {
		return []ast.Expr{s.Tag}
	}
	return s.Body.List[0].(*ast.CaseClause).List
}

// feeds reports whether init only declares a variable or receives a result, and one of the
// conditions tests it.
func feeds(init ast.Stmt, conditions ...ast.Expr) bool {
	assign, ok := init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	_, isCall := assign.Rhs[0].(*ast.CallExpr)
	receives := assign.Tok == token.ASSIGN && (isCall || len(assign.Lhs) > 1)
	if assign.Tok != token.DEFINE && !receives {
		return false
	}
	for _, condition := range conditions {
		for node := range ast.Preorder(condition) {
			used, ok := node.(ast.Expr)
			if ok && slices.ContainsFunc(assign.Lhs, func(target ast.Expr) bool {
				return types.ExprString(target) == types.ExprString(used)
			}) {
				return true
			}
		}
	}
	return false
}
