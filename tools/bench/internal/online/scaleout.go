package online

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// maxBusiestShare applies to the largest number of replicas, which is four by default.
const maxBusiestShare = 0.35

var (
	// divided are the services whose replicas must share the work of one community.
	divided = []string{"gateway", "fanout", "search"}
	// undivided are the parts in which one process does work that grows with the whole community. Every fanout
	// replica reads all of its events, and the others have one process that does most of its work.
	undivided = []string{"postgres", "nats", "ingest", "fanout", "audit", "workflow"}
)

// point describes one number of replicas. Each value is the median of the runs.
type point struct {
	Replicas int `json:"replicas"`
	// CPURatio is the CPU time of the whole cluster, relative to the fewest replicas in the same run.
	CPURatio      float64    `json:"cpu_ratio"`
	CPURatioRange [2]float64 `json:"cpu_ratio_range"`
	// BusiestShare is a service's largest share of one replica, in CPU time, deliveries or RPCs.
	BusiestShare tally `json:"busiest_share"`
	// BusiestCPU is the CPU time of a service's busiest replica, per person-hour.
	BusiestCPU tally `json:"busiest_cpu_ms"`
	// PeoplePerCore extrapolates how many people would fill one core with the busiest process of a part. It is
	// too low by the share of work that does not grow with the people.
	PeoplePerCore tally `json:"people_per_core"`
	// CPU, PostgresCPU and Statements are per person-hour.
	CPU         float64 `json:"cpu_ms"`
	PostgresCPU float64 `json:"postgres_cpu_ms"`
	Statements  float64 `json:"statements"`
}

// scaleoutResult is the RESULT line of RunScaleout. It starts with the point that has the most replicas.
type scaleoutResult struct {
	point
	People int     `json:"people"`
	Runs   int     `json:"runs"`
	Fewer  []point `json:"fewer_replicas"`
	// Saturated is set if the host could not run the whole load in some run.
	Saturated bool `json:"saturated"`
}

// RunScaleout runs one company on 1, 2 and 4 replicas of every service. It takes command-line arguments. It
// fails if replicas do not divide the work, if deliveries are lost, or if requests fail.
func RunScaleout(ctx context.Context, args []string, out io.Writer) error {
	var o options
	flags := flag.NewFlagSet("bench scaleout", flag.ContinueOnError)
	runCount := flags.Int("runs", 3, "number of runs, each with new processes")
	list := flags.String("replicas", "1,2,4", "numbers of replicas, in ascending order")
	if err := o.parse(flags, args); err != nil {
		return err
	}
	var counts []int
	for text := range strings.SplitSeq(*list, ",") {
		n, _ := strconv.Atoi(text) // 0 if malformed
		counts = append(counts, n)
	}
	if *runCount < 1 || counts[0] < 1 || !slices.IsSorted(counts) {
		return errors.New("-runs must be at least 1, and -replicas an ascending list such as 1,4")
	}
	s := &site{name: "scaleout", binaries: o.programs.Bin}
	return o.withSites(ctx, []*site{s}, func() error {
		runs := make([][]*measurement, *runCount)
		var failures error
		saturated := false
		for i := range runs {
			var err error
			// Alternating the order keeps a steady drift from favoring one side.
			if runs[i], err = s.measureEach(ctx, counts, i%2 == 1, out); err != nil {
				return err
			}
			for j, m := range runs[i] {
				failures = errors.Join(failures, m.check(fmt.Sprintf("run %d with %d replicas", i+1, counts[j])))
				saturated = saturated || m.saturation() != ""
			}
		}
		points := make([]point, len(counts))
		for i := range points {
			points[i] = summarize(runs, i)
			points[i].Replicas = counts[i]
		}
		last := len(points) - 1
		r := scaleoutResult{
			point: points[last], People: o.people, Runs: *runCount, Fewer: points[:last], Saturated: saturated,
		}
		return errors.Join(summary.Print(out, r, tabulate(points)), failures, r.check())
	})
}

// measureEach measures one number of replicas after another. The results are in the order of counts.
func (s *site) measureEach(ctx context.Context, counts []int, backward bool, out io.Writer) ([]*measurement, error) {
	order := slices.All(counts)
	if backward {
		order = slices.Backward(counts)
	}
	results := make([]*measurement, len(counts))
	for i, n := range order {
		s.name = fmt.Sprint("replicas-", n)
		s.replicas = map[string]int{}
		for _, service := range services {
			s.replicas[service] = n
		}
		measured, err := measureAll(ctx, []*site{s}, out)
		if err != nil {
			return nil, err
		}
		results[i] = measured[0]
	}
	return results, nil
}

// summarize returns the point of the measurements that have the given index in their runs.
func summarize(runs [][]*measurement, index int) point {
	sorted := func(value func(m, reference *measurement) float64) (values []float64) {
		for _, run := range runs {
			values = append(values, round(value(run[index], run[0])))
		}
		slices.Sort(values)
		return values
	}
	median := func(value func(*measurement) float64) float64 {
		return sorted(func(m, _ *measurement) float64 { return value(m) })[len(runs)/2]
	}
	ratios := sorted(func(m, reference *measurement) float64 { return m.cost().CPU / reference.cost().CPU })
	p := point{
		BusiestShare: tally{}, BusiestCPU: tally{}, PeoplePerCore: tally{},
		CPURatio: ratios[len(runs)/2], CPURatioRange: [2]float64{ratios[0], ratios[len(runs)-1]},
		CPU:         median(func(m *measurement) float64 { return m.cost().CPU }),
		PostgresCPU: median(func(m *measurement) float64 { return m.cost().ServiceCPU["postgres"] }),
		Statements:  median(func(m *measurement) float64 { return m.cost().Statements }),
	}
	for _, service := range services {
		p.BusiestShare[service] = median(func(m *measurement) float64 { return m.busiestShare(service) })
		p.BusiestCPU[service] = median(func(m *measurement) float64 {
			return m.perPersonHour(1000 * m.used.cpu.of(service).highest())
		})
	}
	for _, part := range undivided {
		p.PeoplePerCore[part] = median(func(m *measurement) float64 { return m.peoplePerCore(part) })
	}
	return p
}

// busiestShare does not rely on CPU time alone, because the idle cost of the other replicas would hide that one
// does all the work.
func (m *measurement) busiestShare(service string) (share float64) {
	for _, amounts := range []tally{m.used.cpu, m.used.deliveries, m.used.calls} {
		if replicas := amounts.of(service); replicas.sum() > 0 {
			share = max(share, replicas.highest()/replicas.sum())
		}
	}
	return share
}

func (m *measurement) peoplePerCore(part string) float64 {
	const tick = 0.01 // the resolution of CPU times
	return float64(int(float64(m.people) * m.used.seconds / max(m.used.cpu.of(part).highest(), tick)))
}

func tabulate(points []point) *summary.Table {
	table := &summary.Table{}
	row := func(title, format string, value func(point) any) {
		cells := []any{title}
		for _, p := range points {
			cells = append(cells, fmt.Sprintf(format, value(p)))
		}
		table.Add(cells...)
	}
	row("REPLICAS", "%d", func(p point) any { return p.Replicas })
	row("CPU ms per person-hour", "%.0f", func(p point) any { return p.CPU })
	row("of those, Postgres", "%.0f", func(p point) any { return p.PostgresCPU })
	row("CPU ratio", "%.2f", func(p point) any { return p.CPURatio })
	row("its range", "%.2f", func(p point) any { return p.CPURatioRange })
	for _, service := range services {
		row("CPU ms of the busiest "+service, "%.0f", func(p point) any { return p.BusiestCPU[service] })
		row("busiest share of "+service, "%.2f", func(p point) any { return p.BusiestShare[service] })
	}
	for _, part := range undivided {
		row("people per core of "+part, "%.0f", func(p point) any { return p.PeoplePerCore[part] })
	}
	return table
}

func (p point) check() error {
	var errs []error
	for _, service := range divided {
		if share := p.BusiestShare[service]; share > maxBusiestShare {
			errs = append(errs, fmt.Errorf("the busiest %s does %.2f of the work, above %g", service, share, maxBusiestShare))
		}
	}
	return errors.Join(errs...)
}
