package main

import (
	"io"
	"time"

	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/internal/summary"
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
	Ephemeral int `json:"ephemeral"`
	Excused   int `json:"excused"`
	Stray     int `json:"stray"`
	pauses
}

// pauses mirrors checker.Longest. LongestPause is the longest of the three.
type pauses struct {
	AckPause       int64 `json:"ack_pause_ms"`
	DeliveryPause  int64 `json:"delivery_pause_ms"`
	ReconnectPause int64 `json:"reconnect_pause_ms"`
	LongestPause   int64 `json:"longest_pause_ms"`
}

// table collects the reports of the scenarios.
type table struct {
	*summary.Table
	total checker.Report
}

func newTable() *table {
	t := summary.NewTable("SCENARIO", "EVENTS", "EPHEMERAL", "DELIVERIES", "MISSED", "EXCUSED", "DUPLICATED",
		"FORBIDDEN", "STRAY", "UNEXPLAINED CLOSES", "PAUSE P99", "ACK PAUSE", "DELIVERY PAUSE", "RECONNECT PAUSE")
	t.AlignRight = true
	return &table{Table: t}
}

func (t *table) add(name string, r checker.Report) {
	t.addRow(name, r)
	for _, example := range r.Examples {
		t.Notes = append(t.Notes, name+": "+example)
	}
	all := &t.total
	all.Events += r.Events
	all.Deliveries += r.Deliveries
	all.Ephemeral += r.Ephemeral
	all.Excused += r.Excused
	all.Missed += r.Missed
	all.Duplicated += r.Duplicated
	all.Forbidden += r.Forbidden
	all.Stray += r.Stray
	all.UnexplainedCloses += r.UnexplainedCloses
	all.Pauses = append(all.Pauses, r.Pauses...)
	all.Longest.Merge(r.Longest)
}

func (t *table) addRow(name string, r checker.Report) {
	pause := "-"
	if len(r.Pauses) > 0 {
		pause = summary.Quantile(r.Pauses, 0.99).Round(time.Millisecond).String()
	}
	t.Add(name, r.Events, r.Ephemeral, r.Deliveries, r.Missed, r.Excused, r.Duplicated, r.Forbidden,
		r.Stray, r.UnexplainedCloses, pause, r.Longest.Ack, r.Longest.Delivery, r.Longest.Reconnect)
}

// finish prints the table, the example violations and the RESULT line. It returns errViolations if
// there were any.
func (t *table) finish(out io.Writer) error {
	all := t.total
	t.addRow("all", all)
	err := summary.Print(out, result{
		Events: all.Events, Deliveries: all.Deliveries, Ephemeral: all.Ephemeral, Excused: all.Excused,
		Missed: all.Missed, Duplicated: all.Duplicated, Forbidden: all.Forbidden, Stray: all.Stray,
		UnexplainedClose: all.UnexplainedCloses,
		PauseP99:         summary.Quantile(all.Pauses, 0.99).Milliseconds(),
		pauses: pauses{
			AckPause:       all.Longest.Ack.Length.Milliseconds(),
			DeliveryPause:  all.Longest.Delivery.Length.Milliseconds(),
			ReconnectPause: all.Longest.Reconnect.Length.Milliseconds(),
			LongestPause:   max(all.Longest.Ack.Length, all.Longest.OfReaders().Length).Milliseconds(),
		},
	}, t.Table)
	if !all.OK() {
		return errViolations
	}
	return err
}
