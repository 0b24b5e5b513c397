// Package tenants checks that an abusive member cannot take the relay from the others.
//
// In each attack, one person and three of their agents use one feature as hard as they can. Meanwhile
// two bystanders use every feature: a neighbor in the same community, and a stranger in another. The
// cluster has its default settings and no quotas.
//
// A bystander's request is an error if it fails or takes more than 30 seconds. The run also fails if a
// service and its child processes use more memory than the chart allows. It needs Linux.
package tenants

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	abusedHost = "localhost"
	otherHost  = "other.localhost"
	// sharedChannel exists in both communities. The abuser is a member of it too.
	sharedChannel = "general"
)

// Config configures Run.
type Config struct {
	// Values is the path of the chart's values.yaml.
	Values string
	// Only lists the attacks to run, separated by commas. If it is empty, all are run.
	Only string
	// Duration is how long the bystanders start requests during each attack.
	Duration time.Duration
	Log      *slog.Logger
}

type result struct {
	Attacks      int `json:"attacks"`
	VictimErrors int `json:"victim_errors"`
	// PeakRSS is the highest sum of the services' resident memory, in MiB.
	PeakRSS int64 `json:"peak_rss_mb"`
}

type suite struct {
	Config
	address    string
	bystanders []*bystander
	table      *tabwriter.Writer
	total      result
}

// Run runs the attacks against cluster, and prints the bystanders' latency, the services' memory and the
// totals.
func Run(ctx context.Context, cluster *local.Cluster, cfg Config, out io.Writer) error {
	memory, err := watchMemory(ctx, cluster, cfg.Values)
	if err != nil {
		return err
	}
	s := &suite{Config: cfg, address: cluster.Plan.Gateways[0].Address, table: tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)}
	if err = cluster.CreateCommunity(ctx, otherHost); err == nil {
		err = s.runAttacks(ctx)
	}
	memory.stop()
	fmt.Fprintln(out, "Latencies are the median and the maximum, in milliseconds.")
	s.total.PeakRSS = memory.peakTotal >> 20
	err = errors.Join(err, s.table.Flush(), memory.report(out))
	fmt.Fprint(out, "RESULT ")
	switch err = errors.Join(err, json.NewEncoder(out).Encode(s.total)); {
	case err != nil:
		return err
	case s.total.Attacks == 0:
		return fmt.Errorf("unknown attack %q", s.Only)
	case s.total.VictimErrors > 0:
		return errors.New("requests of bystanders failed")
	}
	return nil
}

func (s *suite) runAttacks(ctx context.Context) error {
	for _, host := range []string{abusedHost, otherHost} {
		b, err := newBystander(ctx, s.address, host)
		if err != nil {
			return fmt.Errorf("prepare the bystander at %s: %w", host, err)
		}
		defer b.Close()
		s.bystanders = append(s.bystanders, b)
	}
	fmt.Fprint(s.table, "ATTACK\tSERVED\tREFUSED\tBYSTANDER\tERRORS")
	for _, op := range operations {
		fmt.Fprint(s.table, "\t", strings.ToUpper(op.name))
	}
	fmt.Fprintln(s.table)
	s.print("none", &abuser{}, s.measure(ctx, s.Duration/3))
	for _, a := range attacks {
		if s.Only != "" && !slices.Contains(strings.Split(s.Only, ","), a.name) {
			continue
		}
		s.Log.LogAttrs(ctx, slog.LevelInfo, "running attack", slog.String("name", a.name))
		if err := s.execute(ctx, a); err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
		s.total.Attacks++
	}
	return nil
}

func (s *suite) execute(ctx context.Context, a attack) error {
	ab, err := newAbuser(ctx, s.address)
	if err != nil {
		return fmt.Errorf("prepare the abuser: %w", err)
	}
	defer ab.close()
	if a.prepare != nil {
		if err := a.prepare(ab, ctx); err != nil {
			return fmt.Errorf("prepare: %w", err)
		}
	}
	stop := ab.flood(ctx, a)
	samples := s.measure(ctx, s.Duration)
	stop()
	s.print(a.name, ab, samples)
	if ab.served.Load() == 0 {
		return fmt.Errorf("the attack had no effect: %s", ab.lastRefusal.Load())
	}
	return ctx.Err()
}

// sample holds the results of one operation of one bystander.
type sample struct {
	latencies []time.Duration
	errors    int
}

// measure repeats every operation of every bystander for d. The result is indexed in that order.
func (s *suite) measure(ctx context.Context, d time.Duration) [][]sample {
	samples := make([][]sample, len(s.bystanders))
	starting, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var running sync.WaitGroup
	for i, b := range s.bystanders {
		samples[i] = make([]sample, len(operations))
		for j, op := range operations {
			running.Go(func() {
				for again := true; again; again = lifecycle.Sleep(starting, pause) {
					s.request(ctx, b, op, &samples[i][j])
				}
			})
		}
	}
	running.Wait()
	return samples
}

func (s *suite) request(ctx context.Context, b *bystander, op operation, into *sample) {
	ctx, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	start := time.Now()
	err := op.do(b, ctx)
	into.latencies = append(into.latencies, time.Since(start))
	if err != nil {
		into.errors++
		s.Log.LogAttrs(ctx, slog.LevelError, "request of a bystander failed",
			slog.String("host", b.host), slog.String("operation", op.name), slog.Any("error", err))
	}
}

func (s *suite) print(attack string, ab *abuser, samples [][]sample) {
	for i, who := range []string{"neighbor", "stranger"} {
		failed := 0
		var cells []string
		for _, op := range samples[i] {
			failed += op.errors
			slices.Sort(op.latencies)
			median := op.latencies[len(op.latencies)/2]
			cells = append(cells, fmt.Sprintf("%d/%d", median.Milliseconds(), slices.Max(op.latencies).Milliseconds()))
		}
		s.total.VictimErrors += failed
		fmt.Fprintf(s.table, "%s\t%d\t%d\t%s\t%d\t%s\n",
			attack, ab.served.Load(), ab.refused.Load(), who, failed, strings.Join(cells, "\t"))
	}
}
