package stmt

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// fields maps the folded names of a struct's exported fields to those fields.
type fields map[string]reflect.StructField

// fieldsOf returns nil unless t is a struct or points to one.
func fieldsOf(t reflect.Type) fields {
	if t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	all := fields{}
	for _, field := range reflect.VisibleFields(t) {
		if field.IsExported() && !field.Anonymous {
			all[strings.ToLower(field.Name)] = field
		}
	}
	return all
}

// find returns the field for a lowercase SQL name. It does not allocate.
func (f fields) find(name string) (reflect.StructField, bool) {
	folded := make([]byte, 0, 64)
	for i := range len(name) {
		if name[i] != '_' {
			folded = append(folded, name[i])
		}
	}
	field, ok := f[string(folded)]
	return field, ok
}

// bindNames replaces each @name with a numbered parameter for that field of args.
func (d *Declaration) bindNames(args reflect.Type) {
	available := fieldsOf(args)
	var used []string
	d.SQL = replaceNames(d.SQL, func(name string) string {
		field, ok := available.find(name)
		if !ok {
			d.Err = errors.Join(d.Err, fmt.Errorf("%s has no exported field for @%s", args, name))
			return "$0" // Postgres rejects this, but would read @name as the absolute value of a column
		}
		if !slices.Contains(used, field.Name) {
			used = append(used, field.Name)
			d.Params = append(d.Params, field.Type)
			d.argFields = append(d.argFields, field.Index)
		}
		return "$" + strconv.Itoa(slices.Index(used, field.Name)+1)
	}, func() { d.Err = errors.Join(d.Err, errors.New("a statement with named parameters has a numbered one")) })
	for _, field := range available {
		if len(field.Index) == 1 && !slices.Contains(used, field.Name) {
			d.Err = errors.Join(d.Err, fmt.Errorf("the statement does not use %s.%s", args, field.Name))
		}
	}
}

// replaceNames replaces each @name in sql with the result of named, and calls numbered for each $n. It
// skips string literals and line comments.
func replaceNames(sql string, named func(name string) string, numbered func()) string {
	var out strings.Builder
	for sql != "" {
		length := 1
		switch {
		case sql[0] == '\'':
			length = strings.IndexByte(sql[1:], '\'') + 2
		case strings.HasPrefix(sql, "--"):
			comment, _, _ := strings.Cut(sql, "\n")
			length = len(comment)
		case sql[0] == '$':
			numbered()
		case sql[0] == '@' && len(sql) > 1 && 'a' <= sql[1] && sql[1] <= 'z':
			rest := strings.TrimLeft(sql[1:], "abcdefghijklmnopqrstuvwxyz0123456789_")
			out.WriteString(named(sql[1 : len(sql)-len(rest)]))
			sql = rest
			continue
		}
		out.WriteString(sql[:length])
		sql = sql[length:]
	}
	return out.String()
}

// Targets returns the destination of each column within row, which points to a value of type d.Row.
// Every column needs a field, except that a single column without one is scanned into the row itself.
func (d *Declaration) Targets(row any, columns []pgconn.FieldDescription) ([]any, error) {
	targets := make([]any, len(columns))
	for i := range columns {
		field, ok := d.rowFields.find(columns[i].Name)
		switch {
		case ok:
			targets[i] = structOf(row).FieldByIndex(field.Index).Addr().Interface()
		case len(columns) == 1:
			targets[i] = row
		default:
			return nil, fmt.Errorf("%s has no exported field for column %d, %q", d.Row, i+1, columns[i].Name)
		}
	}
	return targets, nil
}

// structOf returns the struct that row refers to. If *row is a nil pointer, structOf allocates the struct.
func structOf(row any) reflect.Value {
	value := reflect.ValueOf(row).Elem()
	if value.Kind() == reflect.Pointer && value.IsNil() {
		value.Set(reflect.New(value.Type().Elem()))
	}
	return reflect.Indirect(value)
}
