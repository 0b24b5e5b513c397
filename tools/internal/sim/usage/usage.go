// Package usage samples the CPU and memory usage of processes.
package usage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/procfs"

	"github.com/apiary-relay/apiary/tools/internal/sim/report"
)

const (
	sampleTimeout = 3 * time.Second
	// ticksPerSecond is the unit of CPU times in /proc.
	ticksPerSecond = 100
	mib            = 1 << 20
)

// Source returns the current usage of a process, without Cores, and its total CPU time.
// Deliveries is a total, not a rate.
type Source func(ctx context.Context) (u report.Usage, cpuSeconds float64, err error)

// Metrics reads a Prometheus endpoint.
func Metrics(url string) Source {
	transport := &http.Transport{DisableKeepAlives: true} // uses no proxy and follows no redirects
	return func(ctx context.Context) (u report.Usage, cpuSeconds float64, err error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return u, 0, err
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return u, 0, err
		}
		defer resp.Body.Close()
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families, err := parser.TextToMetricFamilies(resp.Body)
		if err != nil || families["process_cpu_seconds_total"] == nil {
			return u, 0, fmt.Errorf("%s returned no process metrics (%s)", url, resp.Status)
		}
		sum := func(name string) (total float64) {
			for _, m := range families[name].GetMetric() {
				total += m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
			return total
		}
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
		all, err := procfs.AllProcs()
		if err != nil {
			return u, 0, err
		}
		children := map[int][]int{}
		for _, p := range all {
			if ctx.Err() != nil { // on an overloaded machine, the scan can outlast several samples
				return u, 0, ctx.Err()
			}
			if stat, err := p.Stat(); err == nil {
				children[stat.PPID] = append(children[stat.PPID], stat.PID)
			}
		}
		tree := []int{pid}
		for i := 0; i < len(tree); i++ {
			tree = append(tree, children[tree[i]]...)
			memoryMiB, seconds, err := readProcess(tree[i])
			if err != nil && i == 0 { // a descendant may just have exited
				return u, 0, err
			}
			u.MemoryMiB += memoryMiB
			cpuSeconds += seconds
		}
		return u, cpuSeconds, nil
	}
}

// readProcess returns a process's share of memory, and its CPU time with that of its exited children.
func readProcess(pid int) (memoryMiB, cpuSeconds float64, err error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0, err
	}
	stat, err := p.Stat()
	if memory, err := p.ProcSMapsRollup(); err == nil {
		memoryMiB = float64(memory.Pss) / mib
	} else if status, err := p.NewStatus(); err == nil {
		memoryMiB = float64(status.RssAnon) / mib
	}
	return memoryMiB, stat.CPUTime() + float64(stat.CUTime+stat.CSTime)/ticksPerSecond, err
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
