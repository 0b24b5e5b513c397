// Package usage samples the CPU and memory usage of processes.
package usage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/apiary-relay/apiary/tools/internal/sim/report"
)

const (
	sampleTimeout = 3 * time.Second
	// tick is the unit of CPU times in /proc (USER_HZ), which is fixed on Linux.
	tick = time.Second / 100
	mib  = 1 << 20
)

// Source returns the current usage of a process, without Cores, and its total CPU time.
// Deliveries is a total, not a rate.
type Source func(ctx context.Context) (u report.Usage, cpuSeconds float64, err error)

// Metrics reads a Prometheus endpoint.
func Metrics(url string) Source {
	return func(ctx context.Context) (u report.Usage, cpuSeconds float64, err error) {
		metrics, err := Scrape(ctx, url)
		if err != nil {
			return u, 0, err
		}
		sum := metrics.Sum
		return report.Usage{
			MemoryMiB: sum("process_resident_memory_bytes") / mib, Goroutines: sum("go_goroutines"),
			ConsumerLag: sum("apiary_ingest_log_consumer_lag_seconds"),
			// The all-in-one counts each delivery in both metrics.
			Deliveries: max(sum("apiary_fanout_delivered_total"), sum("apiary_gateway_live_deliveries_total")),
		}, sum("process_cpu_seconds_total"), nil
	}
}

// Process reads a local process from /proc.
func Process(pid int) Source {
	return func(context.Context) (u report.Usage, cpuSeconds float64, err error) {
		p, err := procfs.NewProc(pid)
		if err != nil {
			return u, 0, err
		}
		stat, err := p.Stat()
		return report.Usage{MemoryMiB: float64(stat.ResidentMemory()) / mib}, stat.CPUTime(), err
	}
}

// ProcessTree is like Process but includes all descendants. It counts their shared memory once (PSS) if
// it has permission to read their memory maps, and otherwise omits it.
func ProcessTree(pid int) Source {
	return func(ctx context.Context) (u report.Usage, cpuSeconds float64, err error) {
		tree, err := Tree(ctx, pid)
		for _, stat := range tree {
			u.MemoryMiB += proportionalMiB(stat.PID)
			cpuSeconds += cpuTime(stat).Seconds()
		}
		return u, cpuSeconds, err
	}
}

// Tree returns the status of a running local process, followed by the status of each descendant.
func Tree(ctx context.Context, pid int) ([]procfs.ProcStat, error) {
	all, err := procfs.AllProcs()
	var tree []procfs.ProcStat
	children := map[int][]procfs.ProcStat{}
	for _, p := range all {
		if ctx.Err() != nil { // on an overloaded machine, the scan can outlast several samples
			return nil, ctx.Err()
		}
		switch stat, err := p.Stat(); {
		case err != nil: // the process has exited
		case p.PID == pid:
			tree = append(tree, stat)
		default:
			children[stat.PPID] = append(children[stat.PPID], stat)
		}
	}
	if tree == nil {
		return nil, errors.Join(fmt.Errorf("process %d is not running", pid), err)
	}
	for i := 0; i < len(tree); i++ {
		tree = append(tree, children[tree[i].PID]...)
	}
	return tree, nil
}

// TreeCPU returns the user and system CPU time of a local process and its descendants.
func TreeCPU(ctx context.Context, pid int) (sum time.Duration, _ error) {
	tree, err := Tree(ctx, pid)
	for _, stat := range tree {
		sum += cpuTime(stat)
	}
	return sum, err
}

// cpuTime includes the children that have exited, such as autovacuum workers.
func cpuTime(stat procfs.ProcStat) time.Duration {
	own := time.Duration(stat.UTime+stat.STime) * tick
	// The process's CPU clock is not rounded to ticks, an error that adds up over Postgres's many processes.
	// This is the ID that clock_getcpuclockid(3) returns.
	var clock unix.Timespec
	if unix.ClockGettime(int32(^stat.PID<<3|2), &clock) == nil {
		own = time.Duration(clock.Nano())
	}
	return own + time.Duration(stat.CUTime+stat.CSTime)*tick
}

// proportionalMiB returns a process's share of memory, or 0 if the process has exited.
func proportionalMiB(pid int) float64 {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0
	}
	if memory, err := p.ProcSMapsRollup(); err == nil {
		return float64(memory.Pss) / mib
	}
	status, _ := p.NewStatus() // empty after an error
	return float64(status.RssAnon) / mib
}

// sqlTableSizes leaves out the tables of up to 128 KiB, most of which are empty.
const sqlTableSizes = `
SELECT name, size FROM (
    SELECT schemaname || '.' || relname AS name, pg_total_relation_size(relid) AS size FROM pg_stat_user_tables
) AS t WHERE size > 128 * 1024`

// WithTables adds the sizes of the tables in db to the usage of its server.
func WithTables(server Source, db *pgxpool.Pool) Source {
	return func(ctx context.Context) (u report.Usage, cpuSeconds float64, err error) {
		if u, cpuSeconds, err = server(ctx); err != nil {
			return u, 0, err
		}
		u.TablesMiB = map[string]float64{}
		var name string
		var size int64
		rows, _ := db.Query(ctx, sqlTableSizes) // ForEachRow returns the error
		_, err = pgx.ForEachRow(rows, []any{&name, &size}, func() error {
			u.TablesMiB[name] = float64(size) / mib
			return nil
		})
		return u, cpuSeconds, err
	}
}

// PeakMiB returns the highest resident memory of a local process since it started.
func PeakMiB(pid int) (float64, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	status, err := p.NewStatus()
	return float64(status.VmHWM) / mib, err
}

// Sampler turns CPU times and delivery counts into rates. It is not safe for concurrent use.
type Sampler struct {
	Sources  map[string]Source
	previous map[string]reading
}

type reading struct {
	usage      report.Usage
	cpuSeconds float64
	time       time.Time
}

// Sample returns the usage since the previous call. It omits sources that fail, have restarted or
// have no previous reading.
func (s *Sampler) Sample(ctx context.Context) (map[string]report.Usage, error) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	names := slices.Sorted(maps.Keys(s.Sources))
	readings := make([]reading, len(names))
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			r := &readings[i]
			r.usage, r.cpuSeconds, errs[i] = s.Sources[name](ctx)
			r.time = time.Now()
		})
	}
	wg.Wait()
	current := map[string]reading{}
	sample := map[string]report.Usage{}
	for i, name := range names {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("sample %s: %w", name, errs[i])
			continue
		}
		r := readings[i]
		current[name] = r
		if last, ok := s.previous[name]; ok && r.cpuSeconds >= last.cpuSeconds && r.time.After(last.time) {
			seconds := r.time.Sub(last.time).Seconds()
			r.usage.Cores = (r.cpuSeconds - last.cpuSeconds) / seconds
			r.usage.Deliveries = (r.usage.Deliveries - last.usage.Deliveries) / seconds
			sample[name] = r.usage
		}
	}
	s.previous = current
	return sample, errors.Join(errs...)
}
