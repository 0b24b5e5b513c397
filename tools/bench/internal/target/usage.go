package target

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Monitor reads the resource usage, metrics and profiles of an Apiary process.
type Monitor struct {
	name  string
	PID   int
	admin string // host:port of the admin listener
}

// Usage is the resource usage of a process or a connection. Sizes are in KiB.
type Usage struct {
	RSS        float64 // resident set
	Heap       float64 // allocated Go heap objects
	Stacks     float64 // goroutine stacks
	Goroutines float64
}

// Add adds v to u.
func (u *Usage) Add(v Usage) {
	u.RSS += v.RSS
	u.Heap += v.Heap
	u.Stacks += v.Stacks
	u.Goroutines += v.Goroutines
}

// GrowthPer returns the growth since before, divided by n.
func (u Usage) GrowthPer(before Usage, n int) Usage {
	per := func(after, before float64) float64 { return (after - before) / float64(n) }
	return Usage{
		RSS: per(u.RSS, before.RSS), Heap: per(u.Heap, before.Heap),
		Stacks: per(u.Stacks, before.Stacks), Goroutines: per(u.Goroutines, before.Goroutines),
	}
}

// Memory is stable once it stays within stableTolerance for stableSamples consecutive samples.
const (
	stableTolerance = 0.001
	stableSamples   = 4
	sampleInterval  = time.Second
	stableTimeout   = 2 * time.Minute
)

// StableUsage waits for the idle period, forces garbage collection, waits for resident memory to
// stabilize, and returns each process's usage. If memory is still changing after two minutes, it
// prints a warning and returns the current values.
func StableUsage(ctx context.Context, processes []Monitor, idle time.Duration) ([]Usage, error) {
	if !lifecycle.Sleep(ctx, idle) {
		return nil, ctx.Err()
	}
	deadline := time.Now().Add(stableTimeout)
	// The second collection empties sync.Pools, and the third frees finalized objects.
	for range 3 {
		for _, p := range processes {
			if err := httpGet(ctx, p.admin, "/debug/pprof/heap?gc=1", io.Discard); err != nil {
				return nil, err
			}
		}
	}
	last := 0.0
	stable := 0
	for stable < stableSamples {
		if time.Now().After(deadline) {
			fmt.Fprintln(os.Stderr, "bench: resident memory is still changing; using the current value")
			break
		}
		sum := 0.0
		for _, p := range processes {
			rss, err := p.RSSKiB()
			if err != nil {
				return nil, err
			}
			sum += rss
		}
		stable++
		if math.Abs(sum-last) > stableTolerance*sum {
			last = sum
			stable = 0
		}
		if !lifecycle.Sleep(ctx, sampleInterval) {
			return nil, ctx.Err()
		}
	}
	all := make([]Usage, len(processes))
	for i, p := range processes {
		var err error
		if all[i], err = p.readUsage(ctx); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (p *Monitor) readUsage(ctx context.Context) (u Usage, err error) {
	if u.RSS, err = p.RSSKiB(); err != nil {
		return u, err
	}
	err = p.Metrics(ctx, map[string]*float64{
		"go_memstats_heap_alloc_bytes":  &u.Heap,
		"go_memstats_stack_inuse_bytes": &u.Stacks,
		"go_goroutines":                 &u.Goroutines,
	})
	u.Heap /= 1 << 10
	u.Stacks /= 1 << 10
	return u, err
}

// Metrics scrapes the process and stores the sum of each named metric's series in wanted. A missing
// metric is an error.
func (p *Monitor) Metrics(ctx context.Context, wanted map[string]*float64) error {
	var text strings.Builder
	if err := httpGet(ctx, p.admin, "/metrics", &text); err != nil {
		return err
	}
	found := map[string]bool{}
	lines := bufio.NewScanner(strings.NewReader(text.String()))
	for lines.Scan() {
		series, value, _ := strings.Cut(lines.Text(), " ")
		name, _, _ := strings.Cut(series, "{")
		dst := wanted[name]
		if dst == nil {
			continue
		}
		// Labels may contain spaces, so take the last field.
		n, err := strconv.ParseFloat(value[strings.LastIndexByte(value, ' ')+1:], 64)
		if err != nil {
			return fmt.Errorf("metric %s of %s: %w", name, p.name, err)
		}
		if !found[name] {
			*dst = 0
		}
		found[name] = true
		*dst += n
	}
	for name := range wanted {
		if !found[name] {
			return fmt.Errorf("%s has no metric %s", p.name, name)
		}
	}
	return nil
}

// Profile saves the named net/http/pprof profile in dir.
func (p *Monitor) Profile(ctx context.Context, dir, name, query string) (err error) {
	file, err := os.Create(filepath.Join(dir, p.name+"."+name+".pprof")) //nolint:gosec // the user chooses dir
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return httpGet(ctx, p.admin, "/debug/pprof/"+name+query, file)
}

// httpGet copies the body of a successful response to dst.
func httpGet(ctx context.Context, addr, path string, dst io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", req.URL, resp.Status)
	}
	_, err = io.Copy(dst, resp.Body)
	return err
}

// RSSKiB returns the process's resident memory in KiB.
func (p *Monitor) RSSKiB() (float64, error) { return p.statusKiB("VmRSS") }

// PeakRSSKiB returns the highest resident memory since the process started, in KiB.
func (p *Monitor) PeakRSSKiB() (float64, error) { return p.statusKiB("VmHWM") }

func (p *Monitor) statusKiB(field string) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(status)) {
		if rest, ok := strings.CutPrefix(line, field+":"); ok {
			return strconv.ParseFloat(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 64)
		}
	}
	return 0, fmt.Errorf("no %s in /proc", field)
}
