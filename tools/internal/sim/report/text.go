package report

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// section is a step prepared for display.
type section struct {
	Step
	Title  string
	Tables []*summary.Table
}

func (r *Report) sections() (all []section) {
	for i, s := range r.Steps {
		title := fmt.Sprintf("step %d (%d clients)", i+1, s.Clients)
		tables := append(s.Summary(),
			r.burstTable(s), r.burstCostTable(i), r.usageTable(s), r.deliveryTable(s), r.growthTable(i))
		all = append(all, section{s, title, tables})
	}
	return append(all, section{r.Shutdown, "shutdown", r.Shutdown.Summary()})
}

// Summary returns the tables of the step's operations and of their failures.
func (s *Step) Summary() []*summary.Table {
	failures := summary.NewTable("FAILURE", "COUNT")
	for _, message := range slices.Sorted(maps.Keys(s.Failures)) {
		failures.Addf("%q\t%d", message, s.Failures[message])
	}
	return []*summary.Table{s.Ops.Table(s.End - s.Start), failures}
}

func rate(count int64, seconds float64) float64 { return float64(count) / max(seconds, 1) }

// Table lists the operations of a period of the given length.
func (o Ops) Table(seconds float64) *summary.Table {
	t := summary.NewTable("OPERATION", "COUNT", "PER SEC", "P50 MS", "P99 MS", "MAX MS", "ERRORS", "THROTTLED", "PENDING")
	for _, name := range o.Names() {
		op := o[name]
		t.Addf("%s\t%d\t%.1f\t%.1f\t%.1f\t%.1f\t%d\t%d\t%d",
			name, op.Count, rate(op.Count, seconds), op.P50, op.P99, op.Max, op.Errors, op.Throttled, op.Pending)
	}
	return t
}

// holdUsage returns each process's samples that lie within a step's hold.
func (r *Report) holdUsage(s Step) map[string][]Usage {
	samples := map[string][]Usage{}
	start := 0.0
	for _, sample := range r.Timeline {
		if start >= s.HoldStart && sample.End <= s.End {
			for name, u := range sample.Usage {
				samples[name] = append(samples[name], u)
			}
		}
		start = sample.End
	}
	return samples
}

func mean(samples []Usage) (m Usage) {
	n := float64(len(samples))
	for _, u := range samples {
		m.Cores += u.Cores / n
		m.MemoryMiB += u.MemoryMiB / n
		m.Goroutines += u.Goroutines / n
		m.ConsumerLag += u.ConsumerLag / n
		m.Deliveries += u.Deliveries / n
	}
	return m
}

// lastThird returns the mean of the last third of a hold's samples.
func lastThird(samples []Usage) Usage { return mean(samples[2*len(samples)/3:]) }

// usageTable shows growth from the middle third of the hold to the last. The first is warm-up.
func (r *Report) usageTable(s Step) *summary.Table {
	t := summary.NewTable("PROCESS", "CPU CORES", "MEMORY MIB", "GOROUTINES", "CONSUMER LAG S")
	usage := r.holdUsage(s)
	for _, name := range slices.Sorted(maps.Keys(usage)) {
		all := usage[name]
		n := len(usage[name])
		middle := mean(all[n/3 : max(1, 2*n/3)])
		last := lastThird(all)
		t.Addf("%s\t%.3f\t%.0f -> %.0f\t%.0f -> %.0f\t%.0f -> %.0f", name, mean(all).Cores,
			middle.MemoryMiB, last.MemoryMiB, middle.Goroutines, last.Goroutines, middle.ConsumerLag, last.ConsumerLag)
	}
	return t
}

// deliveryTable shows how the replicas share the live deliveries. The cost of a delivery includes
// all of the process's CPU time, so it is meaningful only at high rates.
func (r *Report) deliveryTable(s Step) *summary.Table {
	t := summary.NewTable("PROCESS", "DELIVERIES PER SEC", "CPU US PER DELIVERY")
	usage := r.holdUsage(s)
	for _, name := range slices.Sorted(maps.Keys(usage)) {
		if m := mean(usage[name]); m.Deliveries >= 1 {
			t.Addf("%s\t%.0f\t%.2f", name, m.Deliveries, 1e6*m.Cores/m.Deliveries)
		}
	}
	return t
}

// growthTable divides the growth since the previous step by the number of clients added. It is
// empty for the first step, whose growth includes one-time costs.
func (r *Report) growthTable(step int) *summary.Table {
	t := summary.NewTable("PROCESS", "KIB PER ADDED CLIENT", "GOROUTINES PER ADDED CLIENT")
	if step == 0 {
		return t
	}
	added := float64(r.Steps[step].Clients - r.Steps[step-1].Clients)
	previous := r.holdUsage(r.Steps[step-1])
	current := r.holdUsage(r.Steps[step])
	for _, name := range slices.Sorted(maps.Keys(current)) {
		if added <= 0 || len(previous[name]) == 0 {
			continue
		}
		before := lastThird(previous[name])
		after := lastThird(current[name])
		t.Addf("%s\t%.1f\t%.2f", name,
			1024*(after.MemoryMiB-before.MemoryMiB)/added, (after.Goroutines-before.Goroutines)/added)
	}
	return t
}

// WriteText prints the tables of every step, and a last line with "RESULT" and the totals as JSON.
func (r *Report) WriteText(w io.Writer) error {
	fmt.Fprintf(w, "%s, with the defaults of %s\n\n", r.RunID, r.Defaults)
	for _, s := range r.sections() {
		fmt.Fprintf(w, "%s: %d lost, %d late, %d duplicated, %d unverified\n",
			s.Title, s.Lost, s.Late, s.Duplicated, s.Unverified)
		fmt.Fprintln(w, summary.Join(s.Tables...))
	}
	for _, warning := range r.Warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
	if capacity := r.Capacity(); capacity != "" {
		fmt.Fprintln(w, "capacity:", capacity)
	}
	total := r.Total()
	for name, op := range total.Ops {
		op.Histogram = nil
		total.Ops[name] = op
	}
	return summary.Print(w, struct {
		Ops Ops `json:"ops"`
		Deliveries
		Defaults string `json:"defaults"`
	}{total.Ops, total.Deliveries, r.Defaults})
}

// Compare prints the differences between the corresponding steps of two runs.
func Compare(w io.Writer, before, after *Report) {
	if before.Workload != after.Workload {
		fmt.Fprintf(w, "warning: the runs have different settings (defaults: %s -> %s)\n", before.Defaults, after.Defaults)
	}
	if len(before.Steps) != len(after.Steps) {
		fmt.Fprintf(w, "warning: the runs completed %d and %d steps\n", len(before.Steps), len(after.Steps))
	}
	for _, warning := range slices.Concat(before.Warnings, after.Warnings) {
		fmt.Fprintln(w, "warning:", warning)
	}
	for i := range min(len(before.Steps), len(after.Steps)) {
		a := before.Steps[i]
		b := after.Steps[i]
		fmt.Fprintf(w, "step %d: %d -> %d clients\n", i+1, a.Clients, b.Clients)
		ops := summary.NewTable("OPERATION", "PER SEC", "P50 MS", "P99 MS", "ERRORS", "THROTTLED")
		for _, name := range allKeys(a.Ops, b.Ops) {
			x := a.Ops[name]
			y := b.Ops[name]
			ops.Addf("%s\t%s\t%s\t%s\t%d -> %d\t%d -> %d",
				name, change(rate(x.Count, a.End-a.Start), rate(y.Count, b.End-b.Start)),
				change(x.P50, y.P50), change(x.P99, y.P99), x.Errors, y.Errors, x.Throttled, y.Throttled)
		}
		processes := summary.NewTable("PROCESS", "CPU MILLICORES", "MEMORY MIB")
		usageA := before.holdUsage(a)
		usageB := after.holdUsage(b)
		for _, name := range allKeys(usageA, usageB) {
			x := mean(usageA[name])
			y := mean(usageB[name])
			processes.Addf("%s\t%s\t%s", name, change(1000*x.Cores, 1000*y.Cores), change(x.MemoryMiB, y.MemoryMiB))
		}
		burst := summary.NewTable("PROCESS", "CPU MS PER PERSON")
		costA := before.burstCost(i)
		costB := after.burstCost(i)
		for _, name := range allKeys(costA, costB) {
			burst.Addf("%s\t%s", name, change(costA[name], costB[name]))
		}
		fmt.Fprintln(w, summary.Join(ops, processes, burst))
	}
	a := before.Total()
	b := after.Total()
	fmt.Fprintf(w, "lost: %d -> %d, duplicated: %d -> %d\n", a.Lost, b.Lost, a.Duplicated, b.Duplicated)
}

func allKeys[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func change(before, after float64) string {
	text := fmt.Sprintf("%.1f -> %.1f", before, after)
	if before == 0 || after == 0 {
		return text
	}
	return fmt.Sprintf("%s (%+.0f%%)", text, 100*(after/before-1))
}
