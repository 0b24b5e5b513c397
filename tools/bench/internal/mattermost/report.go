package mattermost

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// row is the cost of one operation beyond the rate at rest. Times are in milliseconds.
type row struct {
	CPU      float64 `json:"cpu_ms"`
	Postgres float64 `json:"postgres_ms"`
	Bytes    float64 `json:"bytes"`
	P50      float64 `json:"p50_ms,omitempty"`
	P99      float64 `json:"p99_ms,omitempty"`
}

// cost summarizes a server's measurements. CPU times are in milliseconds.
type cost struct {
	Name       string  `json:"name"`
	PersonHour float64 `json:"person_hour_cpu_ms"`
	// WithRest adds a person's share of the CPU time at rest.
	WithRest float64        `json:"person_hour_with_rest_cpu_ms"`
	Rest     float64        `json:"rest_cpu_ms_per_second"`
	Memory   float64        `json:"memory_mib"`
	Rows     map[string]row `json:"rows"`
}

// result is the RESULT line.
type result struct {
	// Ratios are Apiary's CPU times over Mattermost's.
	Ratios     map[string]float64 `json:"cpu_ratios"`
	Apiary     cost               `json:"apiary"`
	Mattermost cost               `json:"mattermost"`
}

func round(n float64) float64 { return math.Round(n*100) / 100 }

// rows returns the jobs in the order of the table.
func rows() []job {
	seen := slices.IndexFunc(jobs, func(j job) bool { return j.key == seenJob.key })
	return slices.Insert(slices.Clone(jobs), seen+1, markJob)
}

func (m measurements) cost(name string, people int) cost {
	// The other rest has more background work, such as a vacuum, which the jobs need not have had.
	rest := slices.MinFunc(m.rests, func(a, b used) int { return cmp.Compare(a.cpu/a.seconds, b.cpu/b.seconds) })
	rest = rest.dividedBy(rest.seconds)
	each := map[string]used{}
	for key, o := range m.jobs {
		each[key] = o.plus(-o.seconds, rest).dividedBy(float64(o.operations))
	}
	each[markJob.key] = each[seenJob.key].plus(-1, each[postJob.key]).dividedBy(teamSize - 1)

	c := cost{Name: name, Rest: round(rest.cpu), Memory: math.Round(m.memoryMiB), Rows: map[string]row{}}
	for _, j := range rows() {
		u := each[j.key]
		quantile := func(q float64) float64 {
			return round(float64(summary.Quantile(m.jobs[j.key].times, q)) / float64(time.Millisecond))
		}
		c.Rows[j.key] = row{
			CPU: round(u.cpu), Postgres: round(u.postgres), Bytes: math.Round(u.bytes),
			P50: quantile(0.5), P99: quantile(0.99),
		}
		c.PersonHour += j.perHour * u.cpu
	}
	c.PersonHour = math.Round(c.PersonHour)
	c.WithRest = c.PersonHour + math.Round(rest.cpu*time.Hour.Seconds()/float64(people))
	return c
}

func (r row) times() string {
	if r.P99 == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f (%.1f)", r.P50, r.P99)
}

func report(out io.Writer, ours, theirs cost) error {
	r := result{Ratios: map[string]float64{}, Apiary: ours, Mattermost: theirs}
	ratio := func(key string, a, b float64) string {
		if a < 0 || b <= 0 { // the work has vanished in the variation of the rate at rest
			return "noise"
		}
		r.Ratios[key] = round(a / b)
		return fmt.Sprintf("%.2f", a/b)
	}
	table := summary.NewTable("JOB", "PER HOUR", "CPU MS", "RATIO", "OF THAT, POSTGRES", "MS, MEDIAN (P99)", "KB")
	for _, j := range rows() {
		a := ours.Rows[j.key]
		b := theirs.Rows[j.key]
		table.Addf("%s\t%g\t%.2f, %.2f\t%s\t%.2f, %.2f\t%s, %s\t%.1f, %.1f", j.title, j.perHour, a.CPU, b.CPU,
			ratio(j.key, a.CPU, b.CPU), a.Postgres, b.Postgres, a.times(), b.times(), a.Bytes/1000, b.Bytes/1000)
	}
	total := func(key, title string, a, b float64) { table.Addf("%s\t\t%g, %g\t%s", title, a, b, ratio(key, a, b)) }
	total("person_hour", "Person-hour", ours.PersonHour, theirs.PersonHour)
	total("rest", "A second at rest", ours.Rest, theirs.Rest)
	total("person_hour_with_rest", "Person-hour with its share of the rest", ours.WithRest, theirs.WithRest)
	table.Notes = []string{
		fmt.Sprintf("Each cell has %s and then %s. Memory (PSS) with Postgres: %g MiB, %g MiB.",
			ours.Name, theirs.Name, ours.Memory, theirs.Memory),
	}
	return summary.Print(out, r, table)
}
