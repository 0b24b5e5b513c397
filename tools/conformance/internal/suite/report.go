package suite

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"unicode"
)

// Print writes the results for each NIP, a summary table, and a final RESULT line with the totals
// as JSON.
func (r Report) Print(w io.Writer) error {
	var writeErr error
	write := func(format string, args ...any) {
		if _, err := fmt.Fprintf(w, format, args...); err != nil && writeErr == nil {
			writeErr = fmt.Errorf("write the report: %w", err)
		}
	}
	for _, part := range r.byNIP() {
		write("NIP-%02d\n", part[0].Case.NIP)
		for i := range part {
			part[i].print(write)
		}
		write("\n")
	}
	if err := r.table(w); err != nil {
		return err
	}
	line, err := json.Marshal(struct {
		Passed  int `json:"passed"`
		Failed  int `json:"failed"`
		Skipped int `json:"skipped"`
	}{r.Count(Passed), r.Count(Failed), r.Count(Skipped)})
	if err != nil {
		return err
	}
	write("RESULT %s\n", line)
	return writeErr
}

// byNIP splits the report by NIP.
func (r Report) byNIP() []Report {
	var parts []Report
	from := 0
	for i := 1; i <= len(r); i++ {
		if i == len(r) || r[i].Case.NIP != r[from].Case.NIP {
			parts = append(parts, r[from:i])
			from = i
		}
	}
	return parts
}

// detailIndent precedes the detail lines under a case.
const detailIndent = "                 "

func (r *Result) print(write func(string, ...any)) {
	write("  %-12s %-40s %s\n", r.Outcome, r.Case.ID, r.Case.Title)
	switch r.Outcome {
	case Failed:
		write("%sexpected: %s\n%sgot:      %s\n", detailIndent, printable(r.Expected), detailIndent, printable(r.Got))
	case Skipped:
		write("%s%s\n", detailIndent, printable(r.SkipReason))
	case Passed:
	}
}

// printable escapes control characters in relay output and indents continuation lines.
func printable(s string) string {
	var b strings.Builder
	for _, c := range strings.TrimRight(s, "\n") {
		switch {
		case c == '\n':
			b.WriteString("\n" + detailIndent + "          ")
		case unicode.IsPrint(c) || c == '\t':
			b.WriteRune(c)
		default:
			fmt.Fprintf(&b, "<U+%04X>", c)
		}
	}
	return b.String()
}

// table writes the summary table, with one row per NIP.
func (r Report) table(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "NIP\tpassed\tfailed\tskipped\t")
	for _, part := range r.byNIP() {
		fmt.Fprintf(t, "%02d\t%d\t%d\t%d\t\n", part[0].Case.NIP, part.Count(Passed), part.Count(Failed),
			part.Count(Skipped))
	}
	fmt.Fprintln(t)
	return t.Flush()
}
