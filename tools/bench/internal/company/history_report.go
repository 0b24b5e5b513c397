package company

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// cheapBuffers is the cost up to which P18 lets an operation grow by any factor.
const cheapBuffers = 2000

// historyReport holds the measurements of both ages.
type historyReport struct {
	young, old ageResults

	// failures names what has failed, and errs holds the failures that a slow machine does not explain.
	failures []string
	errs     []error
}

// grew reports whether an operation takes over cheapBuffers, and over maxGrowth times as many as in the young
// company. If the result is larger in the old company, the limit grows with it.
func grew(young, old outcome) bool {
	scale := max(float64(old.Results)/float64(max(young.Results, 1)), 1)
	return old.Buffers > max(cheapBuffers, maxGrowth*young.Buffers*scale)
}

// fail records err, unless it is nil.
func (r *historyReport) fail(name string, err error) {
	if err == nil {
		return
	}
	r.failures = append(r.failures, name+": "+err.Error())
	if !errors.Is(err, errSlow) {
		r.errs = append(r.errs, fmt.Errorf("%s: %w", name, err))
	}
}

// print writes the tables and the RESULT line.
func (r *historyReport) print(out io.Writer) error {
	ages := fmt.Sprintf("(%d → %d EVENTS)", r.young.events, r.old.events)
	everyday := summary.NewTable("OPERATION "+ages, "RESULTS", "BUFFERS", "MS", "")
	whole := summary.NewTable("THROUGH ALL HISTORY", "RESULTS", "BUFFERS", "MS", "REQUESTS", "MOST BUFFERS IN ONE",
		"MS OF THE FIRST", "")
	growing := []string{}
	measurements := object{}
	for i, old := range r.old.outcomes {
		young := r.young.outcomes[i]
		measurements[old.name] = object{"young": young, "old": old, "all_history": old.whole}
		note := ""
		if err := cmp.Or(young.err, old.err); err != nil {
			note = "FAILED"
			r.fail(old.name, err)
		} else if !old.whole && grew(young, old) {
			note = "GREW"
			growing = append(growing, old.name)
			r.errs = append(r.errs, fmt.Errorf("%s grew from %.0f to %.0f buffers", old.name, young.Buffers, old.Buffers))
		}
		row := fmt.Sprintf("%s\t%d → %d\t%.0f → %.0f\t%.0f → %.0f", old.name, young.Results, old.Results,
			young.Buffers, old.Buffers, young.Milliseconds, old.Milliseconds)
		if old.whole {
			whole.Addf("%s\t%d\t%.0f\t%.0f\t%s", row, old.Requests, old.MaxBuffers, old.FirstMilliseconds, note)
		} else {
			everyday.Addf("%s\t%s", row, note)
		}
	}
	storage, bytesPerEvent := r.storage()
	tables := []*summary.Table{everyday, whole, r.colleague(), storage, summary.NewTable("FAILURE")}
	for _, failure := range r.failures {
		tables[len(tables)-1].Add(failure)
	}
	rate := math.Round(float64(r.old.LoadedDays*r.old.PerDay) / r.old.Seconds)
	storage.Notes = append(storage.Notes,
		fmt.Sprintf("The first %d days were imported and indexed at %.0f events a second.", r.old.LoadedDays, rate))
	result := object{
		"failed": len(r.failures), "grew": len(growing), "operations": len(everyday.Rows) - 1,
		"through_all_history": len(whole.Rows) - 1, "events": r.old.events, "young_events": r.young.events,
		"bytes_per_event": bytesPerEvent, "imported_per_second": rate, "growing": growing, "colleague": r.old.phases,
		"migration_seconds": r.old.migration.Seconds(), "measurements": measurements,
	}
	return errors.Join(summary.Print(out, result, tables...), errors.Join(r.errs...))
}

func (r *historyReport) colleague() *summary.Table {
	t := summary.NewTable("MEANWHILE", "PER SECOND", "A POST, MEDIAN MS", "WORST", "A PAGE, MEDIAN MS", "WORST")
	for _, p := range r.old.phases {
		t.Addf("%s\t%.1f\t%.1f\t%.0f\t%.1f\t%.0f", p.Name, p.Rate,
			p.Posts.Median, p.Posts.Worst, p.Pages.Median, p.Pages.Worst)
		r.fail(p.Name+", and a colleague posts", p.Posts.err)
		r.fail(p.Name+", and a colleague reads", p.Pages.err)
	}
	return t
}

// storage returns what an event adds to each table and index, and the total. It compares the two ages, which
// leaves out the people and channels.
func (r *historyReport) storage() (t *summary.Table, total float64) {
	perEvent := map[string]float64{}
	for name, size := range r.old.bytes {
		perEvent[name] = float64(size-r.young.bytes[name]) / float64(r.old.events-r.young.events)
		total += perEvent[name]
	}
	t = summary.NewTable("TABLE OR INDEX", "BYTES PER EVENT")
	descending := func(a, b string) int { return cmp.Compare(perEvent[b], perEvent[a]) }
	for _, name := range slices.SortedFunc(maps.Keys(perEvent), descending) {
		if perEvent[name] >= total/200 {
			t.Addf("%s\t%.0f", name, perEvent[name])
		}
	}
	t.Addf("All\t%.0f", total)
	return t, math.Round(total)
}
