package suite

import (
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// Print writes the results for each NIP, a summary table, and a final RESULT line with the totals
// as JSON.
func (r Report) Print(w io.Writer) error {
	table := summary.NewTable("NIP", "passed", "failed", "skipped")
	table.AlignRight = true
	for _, part := range r.byNIP() {
		fmt.Fprintf(w, "NIP-%02d\n", part[0].Case.NIP)
		for i := range part {
			part[i].print(w)
		}
		fmt.Fprintln(w)
		table.Addf("%02d\t%d\t%d\t%d", part[0].Case.NIP, part.Count(Passed), part.Count(Failed), part.Count(Skipped))
	}
	return summary.Print(w, struct {
		Passed  int `json:"passed"`
		Failed  int `json:"failed"`
		Skipped int `json:"skipped"`
	}{r.Count(Passed), r.Count(Failed), r.Count(Skipped)}, table)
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

func (r *Result) print(w io.Writer) {
	fmt.Fprintf(w, "  %-12s %-40s %s\n", r.Outcome, r.Case.ID, r.Case.Title)
	switch r.Outcome {
	case Failed:
		fmt.Fprintf(w, "%sexpected: %s\n", detailIndent, printable(r.Expected))
		fmt.Fprintf(w, "%sgot:      %s\n", detailIndent, printable(r.Got))
	case Skipped:
		fmt.Fprintf(w, "%s%s\n", detailIndent, printable(r.SkipReason))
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
