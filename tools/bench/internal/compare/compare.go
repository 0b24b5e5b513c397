// Package compare measures the cost of writes, queries and deliveries for two builds of Apiary and
// for other relays. Runs alternate between the relays so that machine noise affects all of them.
// CPU time includes Postgres and background work, and Apiary runs with all its default services.
// For Apiary, it also counts SQL statements, which do not depend on the machine.
package compare

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// Rows of the table.
const (
	ingestRate = "ingest, events/s"
	ingestCPU  = "ingest, CPU µs/event"
	queryRate  = "mixed REQs/s"
	queryCPU   = "mixed REQs, CPU µs"
	pointP50   = "REQ for one ID, p50 µs"
	fanoutRate = "fan-out, deliveries/s"
	fanoutCPU  = "fan-out, CPU ns/delivery"
	largeRate  = "large ingest, events/s"
	dbBytes    = "large ingest, other stored bytes/event"
	auditBytes = "large ingest, audit log bytes/event"
	walBytes   = "large ingest, WAL bytes/event"

	loneCPU    = "lone message, CPU µs"
	crowdRate  = "ingest from 128 connections, events/s"
	crowdCPU   = "ingest from 128 connections, CPU µs/event"
	acrossRate = "ingest into 100 communities, events/s"
	acrossCPU  = "ingest into 100 communities, CPU µs/event"
	smallRate  = "2,000 private channels, deliveries/s"
	smallCPU   = "2,000 private channels, CPU ns/delivery"

	loneStatements = "lone message, statements"
	idleStatements = "idle, statements/s"
	reqStatements  = "REQ over 14 channels, statements"
)

// runTimeout ends a run against a relay that stops responding.
const runTimeout = 20 * time.Minute

// candidate is a column of the table.
type candidate struct {
	name    string
	start   func(context.Context) (*relay, error)
	peer    bool                 // a failure is reported but does not fail the benchmark
	samples map[string][]float64 // by row
	failed  int                  // runs
	// statements holds the statements behind each row that counts them.
	statements map[string]counts
}

// Run runs "bench compare" with the given arguments and writes the results to out.
func Run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("bench compare", flag.ContinueOnError)
	base := flags.String("base", "bin/base/apiary", "apiary binary to compare with")
	current := flags.String("apiary", "bin/apiary", "apiary binary to measure")
	khatru := flags.String("khatru", ".bin/peers/khatru", "khatru binary")
	only := flags.String("only", "base,new,khatru,strfry", "comma-separated relays to measure")
	runs := flags.Int("runs", 5, "runs per relay that measure speed; 0 leaves only the counts and bytes")
	events := flags.Int("events", 20_000, "events per run, at least 6400")
	large := flags.Int("large", 500_000, "events in the single run that measures storage; 0 skips it")
	core := flags.Int("cpu", 0, "CPU that a relay and its database share; -1 disables pinning")
	if err := flags.Parse(args); err != nil {
		return err
	}
	apiary := func(name, binary string) *candidate {
		start := func(ctx context.Context) (*relay, error) { return startApiary(ctx, *core, binary) }
		return &candidate{name: name, start: start, samples: map[string][]float64{}}
	}
	peer := func(name, binary string, arguments local.Arguments) *candidate {
		start := func(ctx context.Context) (*relay, error) { return startPeer(ctx, *core, binary, arguments) }
		return &candidate{name: name, start: start, peer: true, samples: map[string][]float64{}}
	}
	before := apiary("base", *base)
	after := apiary("new", *current)
	all := []*candidate{before, after, peer("khatru", *khatru, khatruArgs)}
	if path, err := exec.LookPath("strfry"); err == nil {
		all = append(all, peer("strfry", path, strfryArgs))
	}
	all = slices.DeleteFunc(all, func(c *candidate) bool { return !slices.Contains(strings.Split(*only, ","), c.name) })

	data, err := newDataset(max(*events, *large))
	if err != nil {
		return err
	}
	builds := slices.DeleteFunc(slices.Clone(all), func(c *candidate) bool { return c.peer })
	failures := []error{round(ctx, "statements", builds, data, (*candidate).countStatements)}
	for i := range *runs {
		err := round(ctx, fmt.Sprint("run ", i+1), all, data.last(*events), (*candidate).measureSpeed)
		failures = append(failures, err)
	}
	if *runs > 0 {
		err := round(ctx, "small channels", builds, data.last(*events), (*candidate).measureSmallChannels)
		failures = append(failures, err)
	}
	if *large > 0 {
		failures = append(failures, round(ctx, "large run", all, data.last(*large), (*candidate).measureStorage))
	}
	return errors.Join(errors.Join(failures...), report(out, all, before, after))
}

// round runs a workload once against a new instance of each candidate, and returns the failures of
// those that are not peers. One failure does not prevent the other measurements.
func round(
	ctx context.Context, name string, all []*candidate, d *dataset,
	workload func(*candidate, context.Context, *relay, *dataset) error,
) error {
	var failures []error
	for _, c := range all {
		fmt.Fprintf(os.Stderr, "bench: %s, %s\n", name, c.name)
		runCtx, cancel := context.WithTimeout(ctx, runTimeout)
		r, err := c.start(runCtx)
		if err == nil {
			err = errors.Join(workload(c, runCtx, r, d), r.stop())
		}
		cancel()
		if err == nil {
			continue
		}
		fmt.Fprintf(os.Stderr, "bench: %s failed: %v\n", c.name, err)
		c.failed++
		if !c.peer {
			failures = append(failures, fmt.Errorf("%s, %s: %w", name, c.name, err))
		}
	}
	return errors.Join(failures...)
}

func (c *candidate) record(values map[string]float64) {
	for row, value := range values {
		c.samples[row] = append(c.samples[row], value)
	}
}

func (c *candidate) measureSpeed(ctx context.Context, r *relay, d *dataset) error {
	n := len(d.events)
	rate, cpu, err := r.ingest(ctx, d)
	if err != nil {
		return fmt.Errorf("ingest: %w", err)
	}
	c.record(map[string]float64{ingestRate: rate, ingestCPU: cpu})
	if rate, cpu, _, err = r.query(ctx, d, n/8, readers, d.mixedFilter); err != nil {
		return fmt.Errorf("query: %w", err)
	}
	_, _, p50, err := r.query(ctx, d, n/20, 1, d.pointFilter)
	if err != nil {
		return fmt.Errorf("query by ID: %w", err)
	}
	c.record(map[string]float64{queryRate: rate, queryCPU: cpu, pointP50: p50})
	if rate, cpu, err = r.floodOneTopic(ctx, n/4); err != nil {
		return fmt.Errorf("fan-out: %w", err)
	}
	c.record(map[string]float64{fanoutRate: rate, fanoutCPU: 1000 * cpu})
	if c.peer {
		return nil
	}
	lone, err := r.writeAlone(ctx, d)
	if err != nil {
		return fmt.Errorf("lone messages: %w", err)
	}
	if rate, cpu, err = r.ingestAcross(ctx, d, 1); err != nil {
		return fmt.Errorf("ingest from many connections: %w", err)
	}
	c.record(map[string]float64{crowdRate: rate, crowdCPU: cpu})
	if rate, cpu, err = r.ingestAcross(ctx, d, 100); err != nil {
		return fmt.Errorf("ingest into many communities: %w", err)
	}
	c.record(map[string]float64{loneCPU: lone, acrossRate: rate, acrossCPU: cpu})
	return nil
}

func (c *candidate) measureStorage(ctx context.Context, r *relay, d *dataset) error {
	before, err := r.storage(ctx)
	if err != nil {
		return err
	}
	rate, _, err := r.ingest(ctx, d)
	if err != nil {
		return fmt.Errorf("ingest: %w", err)
	}
	after, err := r.storage(ctx)
	if err != nil {
		return err
	}
	n := float64(len(d.events))
	c.record(map[string]float64{
		largeRate: rate, dbBytes: float64(after.other-before.other) / n,
		auditBytes: float64(after.audit-before.audit) / n, walBytes: float64(after.wal-before.wal) / n,
	})
	return nil
}

// report prints the statements behind each count and each median with its range. The RESULT line has
// the counts and stored bytes of after, and the other figures as ratios of after to before.
func report(out io.Writer, all []*candidate, before, after *candidate) error {
	for _, c := range all {
		for _, row := range slices.Sorted(maps.Keys(c.statements)) {
			fmt.Fprintf(out, "%s: %s\n", c.name, row)
			c.statements[row].print(out)
			fmt.Fprintln(out)
		}
	}
	table := &summary.Table{}
	addRow := func(title string, cell func(*candidate) any) {
		cells := []any{title}
		for _, c := range all {
			cells = append(cells, cell(c))
		}
		table.Add(cells...)
	}
	addRow("MEDIAN (RANGE)", func(c *candidate) any { return c.name })
	for _, row := range []string{
		loneStatements, idleStatements, reqStatements, loneCPU, ingestRate, ingestCPU, crowdRate, crowdCPU,
		acrossRate, acrossCPU, queryRate, queryCPU, pointP50, fanoutRate, fanoutCPU, smallRate, smallCPU,
		largeRate, dbBytes, auditBytes, walBytes,
	} {
		addRow(row, func(c *candidate) any { return summarize(c.samples[row]) })
	}
	addRow("failed runs", func(c *candidate) any { return c.failed })
	result := map[string]float64{}
	for key, row := range map[string]string{
		"lone_statements": loneStatements, "idle_statements_per_s": idleStatements, "req14_statements": reqStatements,
		"bytes_per_event": dbBytes,
	} {
		if samples := after.samples[row]; len(samples) > 0 {
			result[key] = math.Round(10*median(samples)) / 10
		}
	}
	for key, row := range map[string]string{
		"wal_bytes": walBytes, "ingest_cpu": ingestCPU, "lone_cpu": loneCPU, "query_cpu": queryCPU,
		"point_query_p50": pointP50, "small_channels_cpu": smallCPU, "connections_cpu": crowdCPU,
	} {
		b := median(before.samples[row])
		a := median(after.samples[row])
		if b > 0 && a > 0 {
			result[key] = math.Round(100*a/b) / 100
		}
	}
	return summary.Print(out, result, table)
}

func summarize(samples []float64) string {
	switch {
	case median(samples) == 0:
		return "-"
	case len(samples) == 1 && samples[0] < 100:
		return fmt.Sprintf("%.1f", samples[0])
	case len(samples) == 1:
		return fmt.Sprintf("%.0f", samples[0])
	}
	return fmt.Sprintf("%.0f (%.0f-%.0f)", median(samples), slices.Min(samples), slices.Max(samples))
}

// median returns 0 if there are no samples.
func median(samples []float64) float64 { return summary.Quantile(samples, 0.5) }
