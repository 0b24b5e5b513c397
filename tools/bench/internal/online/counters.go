package online

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

const (
	// The services use SET ROLE, so their statements are not the superuser's. BEGIN and COMMIT count too.
	sqlStatements = `
SELECT pg_get_userbyid(userid) || ': ' || regexp_replace(query, '\s+', ' ', 'g'), calls::float8
FROM pg_stat_statements WHERE pg_get_userbyid(userid) <> current_user`
	sqlWALSyncs = `SELECT wal_sync::float8 FROM pg_stat_wal`
	// Postgres 18 has moved the count.
	sqlWALSyncs18 = `SELECT sum(fsyncs)::float8 FROM pg_stat_io WHERE object = 'wal'`
	sqlIs18       = `SELECT current_setting('server_version_num')::int >= 180000`

	profileSeconds = 15
)

// tally holds amounts by name.
type tally map[string]float64

func (t tally) sum() (sum float64) {
	for _, n := range t {
		sum += n
	}
	return sum
}

func (t tally) minus(earlier tally) tally {
	d := maps.Clone(t)
	for name := range d {
		d[name] -= earlier[name]
	}
	return d
}

// of returns the amounts of one service's replicas, in a tally by process.
func (t tally) of(service string) tally {
	replicas := maps.Clone(t)
	maps.DeleteFunc(replicas, func(name string, _ float64) bool { return strings.Split(name, "-")[0] != service })
	return replicas
}

func (t tally) highest() (highest float64) {
	for _, n := range t {
		highest = max(highest, n)
	}
	return highest
}

// counters holds a cluster's totals, or their increase. Times are in seconds.
type counters struct {
	seconds, generatorCPU, walSyncs, socketWrites float64
	// cpu, calls and deliveries are by process. calls are the RPCs that the process has served.
	cpu, calls, deliveries tally
	// rpcs is by method, and statements by role and text.
	rpcs, statements tally
}

func (c counters) minus(earlier counters) counters {
	return counters{
		seconds: c.seconds - earlier.seconds, generatorCPU: c.generatorCPU - earlier.generatorCPU,
		walSyncs: c.walSyncs - earlier.walSyncs, socketWrites: c.socketWrites - earlier.socketWrites,
		cpu: c.cpu.minus(earlier.cpu), calls: c.calls.minus(earlier.calls),
		deliveries: c.deliveries.minus(earlier.deliveries),
		rpcs:       c.rpcs.minus(earlier.rpcs), statements: c.statements.minus(earlier.statements),
	}
}

func (c *cluster) read(ctx context.Context) (counters, error) {
	now := counters{
		seconds: float64(time.Now().UnixMicro()) / 1e6,
		cpu:     tally{}, calls: tally{}, deliveries: tally{}, rpcs: tally{}, statements: tally{},
	}
	for _, read := range []func(context.Context, *counters) error{c.readCPU, c.readDatabase, c.readMetrics} {
		if err := read(ctx, &now); err != nil {
			return now, err
		}
	}
	return now, nil
}

func (c *cluster) readCPU(ctx context.Context, now *counters) (err error) {
	for name, pid := range c.pids {
		if _, now.cpu[name], err = usage.Process(pid)(ctx); err != nil {
			return fmt.Errorf("read the CPU time of %s: %w", name, err)
		}
	}
	postgres, err := usage.TreeCPU(ctx, c.pids[local.Postgres])
	if err != nil {
		return err
	}
	now.cpu[local.Postgres] = postgres.Seconds()
	_, now.generatorCPU, err = usage.Process(os.Getpid())(ctx)
	return err
}

// readMemory returns the proportional set size (PSS) of each process and its descendants, in MiB.
func (c *cluster) readMemory(ctx context.Context) (tally, error) {
	memory := tally{}
	for name, pid := range c.pids {
		used, _, err := usage.ProcessTree(pid)(ctx)
		if err != nil {
			return nil, fmt.Errorf("read the memory of %s: %w", name, err)
		}
		memory[name] = used.MemoryMiB
	}
	return memory, nil
}

func (c *cluster) readDatabase(ctx context.Context, now *counters) error {
	var text string
	var calls float64
	rows, _ := c.db.Query(ctx, sqlStatements)
	_, err := pgx.ForEachRow(rows, []any{&text, &calls}, func() error {
		now.statements[text] += calls
		return nil
	})
	if err != nil {
		return err
	}
	var is18 bool
	if err := c.db.QueryRow(ctx, sqlIs18).Scan(&is18); err != nil {
		return err
	}
	if is18 {
		return c.db.QueryRow(ctx, sqlWALSyncs18).Scan(&now.walSyncs)
	}
	return c.db.QueryRow(ctx, sqlWALSyncs).Scan(&now.walSyncs)
}

func (c *cluster) replicas() (all []*monitor.Process) {
	for _, service := range services {
		all = append(all, monitor.Replicas(c.Cluster, service)...)
	}
	return all
}

func (c *cluster) readMetrics(ctx context.Context, now *counters) error {
	for _, replica := range c.replicas() {
		metrics, err := replica.Scrape(ctx)
		if err != nil {
			return err
		}
		// Only unary calls and queries have a duration, because the other streams stay open.
		for _, series := range metrics["rpc_server_call_duration_seconds"].GetMetric() {
			for _, label := range series.GetLabel() {
				if label.GetName() == "rpc_method" {
					calls := float64(series.GetHistogram().GetSampleCount())
					now.rpcs[label.GetValue()] += calls
					now.calls[replica.Name()] += calls
				}
			}
		}
		now.socketWrites += metrics.Sum("apiary_gateway_flushes_total")
		fromGateway := metrics.Sum("apiary_gateway_live_deliveries_total")
		now.deliveries[replica.Name()] = fromGateway + metrics.Sum("apiary_fanout_delivered_total")
	}
	if now.rpcs.sum() == 0 || now.socketWrites == 0 {
		return errors.New("the services report no RPCs or no socket writes; check the names of their metrics")
	}
	return nil
}

// profile saves a CPU profile of each replica, if the user has asked for them.
func (s *site) profile(ctx context.Context, c *cluster) error {
	if s.profiles == "" {
		return nil
	}
	dir := filepath.Join(s.profiles, s.name)
	var group errgroup.Group
	for _, replica := range c.replicas() {
		group.Go(func() error { return replica.Profile(ctx, dir, profileSeconds) })
	}
	return group.Wait()
}
