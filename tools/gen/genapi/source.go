package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
)

// packages lists the directories whose types appear in the API.
var packages = []string{"pkg/api", "pkg/api/errcode", "pkg/nostr/blossom"}

// source holds what reflection cannot see.
type source struct {
	// comments has the keys "package.Type" and "package.Type.Field".
	comments map[string]string
	// enums holds the constants of each "package.Type" whose values are strings.
	enums map[string][]constant
	// variables holds the variables that a call initializes, by the call's string that can be a pattern.
	variables map[string]variable
}

type constant struct{ value, comment string }

type variable struct{ name, comment, file string }

func readSource(root string) (*source, error) {
	s := &source{comments: map[string]string{}, enums: map[string][]constant{}, variables: map[string]variable{}}
	for _, dir := range packages {
		names, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
			if err != nil {
				return nil, err
			}
			s.addFile(file, strings.TrimSuffix(filepath.Base(name), ".go"))
		}
	}
	return s, nil
}

func (s *source) addFile(file *ast.File, base string) {
	for _, decl := range file.Decls {
		general, ok := decl.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, spec := range general.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				s.addType(file.Name.Name+"."+spec.Name.Name, spec, general.Doc)
			case *ast.ValueSpec:
				if !general.Lparen.IsValid() {
					spec.Doc = general.Doc
				}
				s.addValue(file.Name.Name, base, spec)
			}
		}
	}
}

func (s *source) addType(name string, spec *ast.TypeSpec, doc *ast.CommentGroup) {
	s.comments[name] = oneLine(doc)
	if structure, ok := spec.Type.(*ast.StructType); ok {
		for _, field := range structure.Fields.List {
			for _, fieldName := range field.Names {
				s.comments[name+"."+fieldName.Name] = oneLine(field.Doc)
			}
		}
	}
}

func (s *source) addValue(pkg, file string, spec *ast.ValueSpec) {
	if len(spec.Values) != 1 {
		return
	}
	text, found := firstString(spec.Values[0])
	if !found {
		return
	}
	if typeName, ok := spec.Type.(*ast.Ident); ok {
		name := pkg + "." + typeName.Name
		s.enums[name] = append(s.enums[name], constant{text, strings.TrimPrefix(oneLine(spec.Doc), spec.Names[0].Name)})
	} else if _, ok := spec.Values[0].(*ast.CallExpr); ok {
		s.variables[text] = variable{name: spec.Names[0].Name, comment: oneLine(spec.Doc), file: file}
	}
}

func firstString(expr ast.Expr) (text string, found bool) {
	for node := range ast.Preorder(expr) {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, err := strconv.Unquote(literal.Value)
			return text, err == nil
		}
	}
	return "", false
}

func oneLine(doc *ast.CommentGroup) string { return strings.Join(strings.Fields(doc.Text()), " ") }

func qualified(t reflect.Type) string { return path.Base(t.PkgPath()) + "." + t.Name() }

// comment describes a struct, or one of its fields. It names the fields as a client does.
func (s *source) comment(t reflect.Type, field string) string {
	if t.Kind() != reflect.Struct {
		return ""
	}
	if field == "" {
		return s.comments[qualified(t)]
	}
	f, _ := t.FieldByName(field)
	if len(f.Index) > 1 { // the field of an embedded struct
		return s.comment(t.Field(f.Index[0]).Type, field)
	}
	words := strings.Fields(s.comments[qualified(t)+"."+field])
	for i, word := range words {
		name := strings.TrimRight(word, ".,")
		if other, ok := t.FieldByName(name); ok && !other.Anonymous {
			words[i] = wireName(other) + word[len(name):]
		}
	}
	return strings.Join(words, " ")
}

func wireName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if name == "-" {
		return f.Tag.Get("query") + f.Tag.Get("path")
	}
	return name
}
