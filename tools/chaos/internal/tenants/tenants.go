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
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/chaos/internal/bystander"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/summary"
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
	address string
	victims []*victim
	table   *summary.Table
	total   result
}

// Run runs the attacks against cluster, and prints the bystanders' latency, the services' memory and the
// totals.
func Run(ctx context.Context, cluster *local.Cluster, cfg Config, out io.Writer) error {
	memory, err := watchMemory(ctx, cluster, cfg.Values)
	if err != nil {
		return err
	}
	s := &suite{Config: cfg, address: cluster.Plan.Gateways[0].Address, table: &summary.Table{}}
	if err = cluster.CreateCommunity(ctx, otherHost); err == nil {
		err = s.runAttacks(ctx)
	}
	memory.stop()
	fmt.Fprintln(out, "Latencies are the median and the maximum, in milliseconds.")
	s.total.PeakRSS = memory.peakTotal >> 20
	peaks, exceeded := memory.report()
	switch err = errors.Join(err, exceeded, summary.Print(out, s.total, s.table, peaks)); {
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
		v, err := newVictim(ctx, s.address, host)
		if err != nil {
			return fmt.Errorf("prepare the bystander at %s: %w", host, err)
		}
		defer v.Close()
		s.victims = append(s.victims, v)
	}
	header := []any{"ATTACK", "SERVED", "REFUSED", "BYSTANDER", "ERRORS"}
	for _, op := range s.victims[0].operations() {
		header = append(header, strings.ToUpper(op.Name))
	}
	s.table.Add(header...)
	s.record("none", &abuser{}, s.measure(ctx, s.Duration/3))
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
	stats := s.measure(ctx, s.Duration)
	stop()
	s.record(a.name, ab, stats)
	if ab.served.Load() == 0 {
		return fmt.Errorf("the attack had no effect: %s", ab.lastRefusal.Load())
	}
	return ctx.Err()
}

// measure repeats every operation of both victims for d. The neighbor's results come first.
func (s *suite) measure(ctx context.Context, d time.Duration) []bystander.Stats {
	var operations []bystander.Operation
	for _, v := range s.victims {
		for _, op := range v.operations() {
			op.Name += " at " + v.host
			operations = append(operations, op)
		}
	}
	b := bystander.Start(ctx, bystander.Config{Pause: pause, Timeout: bystander.Deadline, OnError: func(err error) {
		s.Log.LogAttrs(ctx, slog.LevelError, "request of a bystander failed", slog.Any("error", err))
	}}, operations...)
	lifecycle.Sleep(ctx, d)
	return b.Stop()
}

func (s *suite) record(attack string, ab *abuser, stats []bystander.Stats) {
	each := len(stats) / len(s.victims)
	for i, who := range []string{"neighbor", "stranger"} {
		failed := 0
		var cells []string
		for _, op := range stats[i*each:][:each] {
			failed += op.Failed + op.Hung
			median := summary.Quantile(op.Latencies, 0.5)
			cells = append(cells, fmt.Sprintf("%d/%d", median.Milliseconds(), slices.Max(op.Latencies).Milliseconds()))
		}
		s.total.VictimErrors += failed
		s.table.Add(attack, ab.served.Load(), ab.refused.Load(), who, failed, strings.Join(cells, "\t"))
	}
}
