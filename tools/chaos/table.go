package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
)

// result is the RESULT line. Times are in milliseconds.
type result struct {
	Missed           int `json:"missed"`
	Duplicated       int `json:"duplicated"`
	Forbidden        int `json:"forbidden"`
	UnexplainedClose int `json:"unexplained_closes"`
	// PauseP99 is the 99th percentile of checker.Report.Pauses, or 0 if there are none.
	PauseP99   int64 `json:"pause_p99_ms"`
	Events     int   `json:"events"`
	Deliveries int   `json:"deliveries"`
	// The remaining fields mirror checker.Report.
	Ephemeral    int   `json:"ephemeral"`
	Excused      int   `json:"excused"`
	Stray        int   `json:"stray"`
	LongestPause int64 `json:"longest_pause_ms"`
}

// table collects reports.
type table struct {
	out      io.Writer
	rows     []row
	examples []string
}

type row struct {
	name   string
	report checker.Report
}

func (t *table) add(name string, r checker.Report) {
	t.rows = append(t.rows, row{name, r})
	for _, example := range r.Examples {
		t.examples = append(t.examples, name+": "+example)
	}
}

// sum returns the totals over all scenarios.
func (t *table) sum() checker.Report {
	var all checker.Report
	for _, r := range t.rows {
		all.Events += r.report.Events
		all.Deliveries += r.report.Deliveries
		all.Ephemeral += r.report.Ephemeral
		all.Excused += r.report.Excused
		all.Missed += r.report.Missed
		all.Duplicated += r.report.Duplicated
		all.Forbidden += r.report.Forbidden
		all.Stray += r.report.Stray
		all.UnexplainedCloses += r.report.UnexplainedCloses
		all.Pauses = append(all.Pauses, r.report.Pauses...)
		all.Longest = max(all.Longest, r.report.Longest)
	}
	return all
}

func (t *table) passed() bool {
	all := t.sum()
	return all.OK()
}

// finish prints the table, the example violations and the RESULT line.
func (t *table) finish() error {
	all := t.sum()
	w := tabwriter.NewWriter(t.out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "SCENARIO\tEVENTS\tEPHEMERAL\tDELIVERIES\tMISSED\tEXCUSED\tDUPLICATED\tFORBIDDEN\tSTRAY\t"+
		"UNEXPLAINED CLOSES\tPAUSE P99\tLONGEST PAUSE\t")
	for _, row := range append(slices.Clone(t.rows), row{"all", all}) {
		r := row.report
		pause := "-"
		if len(r.Pauses) > 0 {
			pause = quantile(r.Pauses, 0.99).Round(time.Millisecond).String()
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%s\t%s\t\n",
			row.name, r.Events, r.Ephemeral, r.Deliveries, r.Missed, r.Excused, r.Duplicated, r.Forbidden,
			r.Stray, r.UnexplainedCloses, pause, r.Longest.Round(time.Millisecond))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if len(t.examples) > 0 {
		fmt.Fprintf(t.out, "\n%s\n", strings.Join(t.examples, "\n"))
	}
	line, err := json.Marshal(result{
		Events: all.Events, Deliveries: all.Deliveries, Ephemeral: all.Ephemeral, Excused: all.Excused,
		Missed: all.Missed, Duplicated: all.Duplicated, Forbidden: all.Forbidden, Stray: all.Stray,
		UnexplainedClose: all.UnexplainedCloses,
		PauseP99:         quantile(all.Pauses, 0.99).Milliseconds(),
		LongestPause:     all.Longest.Milliseconds(),
	})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(t.out, "RESULT %s\n", line)
	return err
}

// quantile returns the nearest-rank quantile for 0 < q ≤ 1, or 0 if there are no values.
func quantile(values []time.Duration, q float64) time.Duration {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}
