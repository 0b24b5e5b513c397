package scaleout

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"

	"github.com/apiary-relay/apiary/tools/internal/sim/report"
)

// The required ratios of four replicas to one.
const (
	minSpeedup     = 3
	maxLoadedRatio = 1.25
	maxIdleRatio   = 1.5
)

// A measurement is valid if the replicas use their caps, and the machine has CPU time to spare.
const (
	minCapUsed     = 0.8
	maxMachineUsed = 0.9
)

// result is the RESULT line.
type result struct {
	// Speedup is each service's throughput with four replicas, relative to one.
	Speedup    map[string]float64 `json:"speedup"`
	Statements *statements        `json:"statements,omitempty"`
	Points     map[string][]point `json:"points"`
}

// add appends a point. Points come in the order of replicaCounts.
func (r *result) add(service string, p point) {
	r.Points[service] = append(r.Points[service], p)
	r.Speedup[service] = r.relative(service, p)
}

func (r *result) relative(service string, p point) float64 {
	return p.PerSecond / r.Points[service][0].PerSecond
}

func (r *result) print(out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nSERVICE\tREPLICAS\tPER SECOND\tSPEEDUP\tSTATEMENTS EACH\tCAP USED\tMACHINE USED")
	for _, w := range workloads {
		for _, p := range r.Points[w.service] {
			fmt.Fprintf(table, "%s\t%d\t%.0f %s\t%.2f\t%.2f\t%.0f%%\t%.0f%%\n", w.service, p.Replicas,
				p.PerSecond, w.unit, r.relative(w.service, p), p.Statements, 100*p.CapUsed, 100*p.MachineUsed)
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprint(out, "RESULT ")
	return json.NewEncoder(out).Encode(r)
}

// writePlot does nothing if path is empty.
func (r *result) writePlot(path string) error {
	if path == "" {
		return nil
	}
	series := map[string][]float64{}
	for service, points := range r.Points {
		for _, p := range points {
			series[service] = append(series[service], r.relative(service, p))
		}
	}
	var svg bytes.Buffer
	if err := report.WritePlot(&svg, "Relative throughput by number of replicas", replicaCounts, series); err != nil {
		return err
	}
	return os.WriteFile(path, svg.Bytes(), 0o600)
}

// check returns an error for each missed ratio and each invalid measurement.
func (r *result) check() error {
	var errs []error
	require := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	for service, points := range r.Points {
		require(r.Speedup[service] >= minSpeedup, "%s: the speedup is %.2f, below %d",
			service, r.Speedup[service], minSpeedup)
		for _, p := range points {
			require(p.CapUsed >= minCapUsed, "%s: %d replicas were not the bottleneck; lower -scale", service, p.Replicas)
			require(p.MachineUsed <= maxMachineUsed, "%s: the machine was full with %d replicas; lower -scale",
				service, p.Replicas)
		}
	}
	if s := r.Statements; s != nil {
		const format = "four replicas run %.2f times the statements %s, above %g"
		require(s.Ratio.Loaded <= maxLoadedRatio, format, s.Ratio.Loaded, "under load", maxLoadedRatio)
		require(s.Ratio.Idle <= maxIdleRatio, format, s.Ratio.Idle, "when idle", maxIdleRatio)
	}
	return errors.Join(errs...)
}
