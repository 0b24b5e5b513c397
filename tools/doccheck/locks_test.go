package doccheck

import (
	"go/ast"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// isMutex reports whether e is sync.Mutex, sync.RWMutex or a pointer to one.
func isMutex(e ast.Expr) bool {
	if star, ok := e.(*ast.StarExpr); ok {
		e = star.X
	}
	s, ok := e.(*ast.SelectorExpr)
	if !ok || (s.Sel.Name != "Mutex" && s.Sel.Name != "RWMutex") {
		return false
	}
	x, ok := s.X.(*ast.Ident)
	return ok && x.Name == "sync"
}

// mutexFinder collects mutex names of the form package.Type.field, package.variable.field or
// package.function.variable. An embedded mutex takes the name of its struct.
type mutexFinder struct {
	named []string
	total int // references to a mutex type, named or not
}

func (f *mutexFinder) visitFile(file *ast.File) {
	name := file.Name.Name
	for _, decl := range file.Decls {
		switch d := decl.(type) {
		case *ast.FuncDecl:
			if d.Body != nil {
				f.visitBody(d.Body, name+"."+d.Name.Name)
			}
		case *ast.GenDecl:
			f.visitDecl(d, name)
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok && isMutex(e) {
			f.total++
			return false
		}
		return true
	})
}

func (f *mutexFinder) visitBody(body ast.Node, function string) {
	ast.Inspect(body, func(n ast.Node) bool {
		if d, ok := n.(*ast.GenDecl); ok {
			f.visitDecl(d, function)
		}
		return true
	})
}

func (f *mutexFinder) visitDecl(d *ast.GenDecl, scope string) {
	for _, spec := range d.Specs {
		switch s := spec.(type) {
		case *ast.TypeSpec:
			f.visitType(s.Type, scope+"."+s.Name.Name)
		case *ast.ValueSpec:
			for _, name := range s.Names {
				f.visitType(s.Type, scope+"."+name.Name)
			}
		}
	}
}

// visitType records the mutexes in e, the type of the declaration called name.
func (f *mutexFinder) visitType(e ast.Expr, name string) {
	if e == nil {
		return
	}
	if isMutex(e) {
		f.named = append(f.named, name)
		return
	}
	s, ok := e.(*ast.StructType)
	if !ok {
		return
	}
	for _, field := range s.Fields.List {
		if len(field.Names) == 0 {
			f.visitType(field.Type, name)
		}
		for _, n := range field.Names {
			f.visitType(field.Type, name+"."+n.Name)
		}
	}
}

func TestLocks_ListEveryMutex(t *testing.T) {
	t.Parallel()
	var found mutexFinder
	for _, file := range sources(t, "pkg", "services") {
		found.visitFile(file)
	}
	require.Len(t, found.named, found.total, "every mutex must be a struct field or a declared variable")

	text := page(t, "reference/locks.md")
	listed := captures("^\\| `([^`]+)`", section(t, text, "Mutexes"))
	slices.Sort(found.named)
	require.Equal(t, found.named, listed, "locks.md must list every mutex, sorted by name")

	for _, owner := range captures("`([a-z]+\\.[A-Za-z.]+)`", section(t, text, "Mutex order")) {
		known := slices.ContainsFunc(listed, func(name string) bool { return strings.HasPrefix(name+".", owner+".") })
		require.True(t, known, "locks.md: unknown mutex %s in the lock order", owner)
	}
}

func TestLocks_ListEveryAdvisoryLock(t *testing.T) {
	t.Parallel()
	var files []string
	for _, name := range append(productionFiles(t, ".go", "pkg", "services"), productionFiles(t, ".sql", "pkg")...) {
		if code := readFile(t, name); strings.Contains(code, "pg_advisory") || strings.Contains(code, "pg_try_advisory") {
			files = append(files, name)
		}
	}
	require.NotEmpty(t, files)
	listed := captures("`(\\S+\\.(?:go|sql))`", page(t, "reference/locks.md"))
	require.ElementsMatch(t, files, listed, "files that take advisory locks (A) and locks.md (B)")
}
