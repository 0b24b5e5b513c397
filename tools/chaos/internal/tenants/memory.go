package tenants

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const sampleInterval = 50 * time.Millisecond

// memory holds the peak resident memory of each service with its child processes, in bytes. Read it
// only after stop has returned.
type memory struct {
	stop          func()
	limits, peaks map[string]int64
	peakTotal     int64
}

// watchMemory samples the services until stop is called. values is the path of the chart's values.
func watchMemory(ctx context.Context, cluster *local.Cluster, values string) (*memory, error) {
	text, err := os.ReadFile(values) //nolint:gosec // the user chooses the file
	if err != nil {
		return nil, err
	}
	var chart map[string]yaml.Node
	if err := yaml.Unmarshal(text, &chart); err != nil {
		return nil, fmt.Errorf("read %s: %w", values, err)
	}
	m := &memory{limits: map[string]int64{}, peaks: map[string]int64{}}
	for _, process := range slices.Concat(cluster.Plan.Inner, cluster.Plan.Gateways) {
		if m.limits[process.Service], err = memoryLimit(chart[process.Service]); err != nil {
			return nil, fmt.Errorf("read the memory limit of %s: %w", process.Service, err)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for lifecycle.Sleep(ctx, sampleInterval) {
			m.sample(cluster)
		}
	})
	m.stop = func() {
		cancel()
		running.Wait()
	}
	return m, nil
}

func memoryLimit(values yaml.Node) (int64, error) {
	var service struct {
		Resources struct{ Limits struct{ Memory string } }
	}
	if err := values.Decode(&service); err != nil {
		return 0, err
	}
	size, err := humanize.ParseBytes(service.Resources.Limits.Memory)
	return int64(size), err
}

func (m *memory) sample(cluster *local.Cluster) {
	var total int64
	for _, process := range cluster.State().Processes {
		if m.limits[process.Service] > 0 {
			size := resident(strconv.Itoa(process.PID), process.Service == "media")
			m.peaks[process.Service] = max(m.peaks[process.Service], size)
			total += size
		}
	}
	m.peakTotal = max(m.peakTotal, total)
}

// resident returns the resident memory of a process, which may have exited. See proc(5).
func resident(pid string, withChildren bool) (size int64) {
	statm, _ := os.ReadFile(filepath.Join("/proc", pid, "statm")) //nolint:gosec // not user input
	var virtual, pages int64
	if _, err := fmt.Sscan(string(statm), &virtual, &pages); err != nil {
		return 0
	}
	size = pages * int64(os.Getpagesize())
	if !withChildren {
		return size
	}
	threads, _ := filepath.Glob(filepath.Join("/proc", pid, "task", "*", "children"))
	for _, path := range threads {
		children, _ := os.ReadFile(path) //nolint:gosec // not user input
		for child := range strings.FieldsSeq(string(children)) {
			size += resident(child, true)
		}
	}
	return size
}

// report lists the peaks, and returns an error for each that exceeds its limit.
func (m *memory) report() (table *summary.Table, err error) {
	table = summary.NewTable("SERVICE", "PEAK MIB", "LIMIT MIB")
	for _, service := range slices.Sorted(maps.Keys(m.limits)) {
		table.Add(service, m.peaks[service]>>20, m.limits[service]>>20)
		if m.peaks[service] > m.limits[service] {
			err = errors.Join(err, fmt.Errorf("%s used more memory than the chart allows", service))
		}
	}
	return table, err
}
