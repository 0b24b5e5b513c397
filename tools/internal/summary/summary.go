// Package summary prints what a suite or a benchmark has found: tables for people, and a last line for programs.
//
//	SCENARIO  EVENTS  MISSED
//	restore   120     0
//	RESULT {"events":120,"missed":0}
package summary

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// Table holds rows of cells. It is not safe for concurrent use.
type Table struct {
	// Rows starts with the header.
	Rows [][]string
	// Notes are the lines that follow the table, such as examples of violations.
	Notes []string
	// AlignRight aligns every column on the right.
	AlignRight bool
}

// NewTable returns a table that has only a header.
func NewTable(header ...string) *Table { return &Table{Rows: [][]string{header}} }

// Add appends a row. It formats each cell like [fmt.Sprint].
func (t *Table) Add(cells ...any) { t.Addf("%v"+strings.Repeat("\t%v", len(cells)-1), cells...) }

// Addf appends a formatted row whose cells are separated by tabs.
func (t *Table) Addf(format string, args ...any) {
	t.Rows = append(t.Rows, strings.Split(fmt.Sprintf(format, args...), "\t"))
}

// String returns the aligned rows and then the notes, or "" if the table has only a header.
func (t *Table) String() string {
	if len(t.Rows) < 2 {
		return ""
	}
	var text strings.Builder
	aligned := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	rowEnd := "\n"
	if t.AlignRight {
		aligned.Init(&text, 0, 0, 2, ' ', tabwriter.AlignRight)
		rowEnd = "\t\n" // only a cell that ends with a tab is aligned
	}
	for _, row := range t.Rows {
		fmt.Fprint(aligned, strings.Join(row, "\t"), rowEnd)
	}
	_ = aligned.Flush() // a Builder cannot fail
	if len(t.Notes) > 0 {
		fmt.Fprintf(&text, "\n%s\n", strings.Join(t.Notes, "\n"))
	}
	return text.String()
}

// Join returns the tables that have rows, with an empty line between them.
func Join(tables ...*Table) string {
	var texts []string
	for _, t := range tables {
		if text := t.String(); text != "" {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "\n")
}

// Print writes the tables, and then one line with "RESULT" and result as JSON. If result has no JSON form,
// Print writes only the tables and returns an error.
func Print(w io.Writer, result any, tables ...*Table) error {
	fmt.Fprint(w, Join(tables...))
	line, err := json.Marshal(result)
	if err == nil {
		_, err = fmt.Fprintf(w, "RESULT %s\n", line)
	}
	return err
}

// Quantile returns the value that has a share q of the values below it, for 0 ≤ q ≤ 1. For example, 0.5
// gives the median and 1 the maximum. It returns zero if there are no values, and does not reorder them.
func Quantile[T cmp.Ordered](values []T, q float64) (quantile T) {
	if len(values) == 0 {
		return quantile
	}
	sorted := slices.Sorted(slices.Values(values))
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}
