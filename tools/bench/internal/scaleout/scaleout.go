// Package scaleout shows on one machine that replicas raise throughput, and that they do not multiply the
// work of Postgres.
//
// For each service, it caps every replica at a small share of a core, so that this service is the
// bottleneck, and leaves all other processes free. Clients then work as fast as they can with 1, 2 and 4
// replicas. The ratios are meaningful, and the absolute rates are not. It needs Linux and root.
//
// The number of clients grows with the replicas, so a speedup of 4 means four times the work at the same
// latency. With a fixed number, a lone replica would have a queue four times as long, and would gain
// throughput from larger batches at the cost of latency.
package scaleout

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/local"
)

// replicaCounts ends with the count whose speedup is reported.
var replicaCounts = []int{1, 2, 4}

// options holds the flags.
type options struct {
	bin, natsServer, only, plot string
	duration                    time.Duration
	// scale multiplies the caps.
	scale float64
}

func (o options) selects(part string) bool {
	return o.only == "" || slices.Contains(strings.Split(o.only, ","), part)
}

// Run runs the benchmark with command-line arguments. It fails if a request fails, if a required ratio is
// missed, or if something other than the capped service has limited a measurement.
func Run(ctx context.Context, args []string, out io.Writer) error {
	var o options
	flags := flag.NewFlagSet("bench scaleout", flag.ContinueOnError)
	flags.StringVar(&o.bin, "bin", "bin", "directory of the service binaries")
	flags.StringVar(&o.natsServer, "nats-server", ".bin/nats-server", "path to nats-server")
	flags.StringVar(&o.only, "only", "", "comma-separated parts to run: statements, gateway, fanout, search, ingest")
	flags.StringVar(&o.plot, "plot", "", "file for an SVG plot of the speedups")
	flags.DurationVar(&o.duration, "duration", 8*time.Second, "length of each measurement of throughput")
	flags.Float64Var(&o.scale, "scale", 1, "factor for the CPU caps, which suit a machine with two cores")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.scale < 0.1 || o.duration < time.Second {
		return errors.New("-scale must be at least 0.1, and -duration at least 1s")
	}
	dir, err := local.TempDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	l, err := newLab(ctx, o, dir)
	if err != nil {
		return err
	}
	r, err := l.measure(ctx, out)
	if err != nil {
		return err
	}
	return errors.Join(r.print(out), r.writePlot(o.plot), r.check())
}

func (l *lab) measure(ctx context.Context, out io.Writer) (r result, err error) {
	r = result{Speedup: map[string]float64{}, Points: map[string][]point{}}
	// This part comes first, while the database has only one community.
	if l.selects("statements") {
		if r.Statements, err = l.compareStatements(ctx, out); err != nil {
			return r, fmt.Errorf("statements: %w", err)
		}
	}
	for _, w := range workloads {
		if !l.selects(w.service) {
			continue
		}
		for _, replicas := range replicaCounts {
			p, err := l.measureThroughput(ctx, w, replicas)
			if err != nil {
				return r, fmt.Errorf("%d %s replicas: %w", replicas, w.service, err)
			}
			fmt.Fprintf(out, "%s × %d: %.0f %s per second\n", w.service, replicas, p.PerSecond, w.unit)
			r.add(w.service, p)
		}
	}
	if r.Statements == nil && len(r.Points) == 0 {
		return r, fmt.Errorf("-only %q selects nothing; see -help", l.only)
	}
	return r, nil
}
