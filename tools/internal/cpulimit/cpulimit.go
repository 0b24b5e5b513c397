// Package cpulimit caps the CPU time of running processes with Linux control groups, version 1 or 2. A cap
// gives a cluster a small, fixed capacity, and leaves the rest of the machine to the load generator. It
// needs root.
package cpulimit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

const (
	mount = "/sys/fs/cgroup"
	// period is shorter than the default of 100 ms, so that a capped process is slow and not frozen.
	period = 20 * time.Millisecond
	// minQuota is the least CPU time per period that the kernel accepts.
	minQuota = time.Millisecond
)

// Group is a set of processes that share a cap.
type Group struct{ dir string }

// New returns an empty group that may use a positive number of cores, such as 0.1. The caller must call
// Remove after the group's processes have exited.
func New(cores float64) (*Group, error) {
	parent, _ := parentDir()
	dir, err := os.MkdirTemp(parent, "apiary-")
	if err != nil {
		return nil, fmt.Errorf("create a control group: %w; CPU caps need Linux and root", err)
	}
	g := &Group{dir: dir}
	if err := g.Set(cores); err != nil {
		return nil, errors.Join(fmt.Errorf("cap CPU time: %w; enable the cpu controller in %s", err, parent), g.Remove())
	}
	return g, nil
}

// Set changes the cap to a positive number of cores.
func (g *Group) Set(cores float64) error {
	quota := max(float64(minQuota.Microseconds()), cores*float64(period.Microseconds()))
	quotaText := strconv.Itoa(int(quota))
	periodText := strconv.Itoa(int(quota / cores))
	if _, isV1 := parentDir(); isV1 {
		return errors.Join(g.write("cpu.cfs_period_us", periodText), g.write("cpu.cfs_quota_us", quotaText))
	}
	return g.write("cpu.max", quotaText+" "+periodText)
}

// parentDir returns the caller's own group in version 1. In version 2, a group that has processes cannot
// have capped children, so it returns the root.
func parentDir() (dir string, isV1 bool) {
	self, err := procfs.Self()
	if err != nil {
		return mount, false
	}
	groups, _ := self.Cgroups() // without any, New fails with a better message
	for _, group := range groups {
		if slices.Contains(group.Controllers, "cpu") {
			return filepath.Join(mount, "cpu", group.Path), true
		}
	}
	return mount, false
}

func (g *Group) write(file, value string) error {
	return os.WriteFile(filepath.Join(g.dir, file), []byte(value), 0o600)
}

// Add moves a process and its descendants into the group. Later children start in it.
func (g *Group) Add(ctx context.Context, pid int) error {
	if err := g.write("cgroup.procs", strconv.Itoa(pid)); err != nil { // first, so that no new child escapes
		return fmt.Errorf("cap process %d: %w", pid, err)
	}
	tree, err := usage.Tree(ctx, pid)
	for _, p := range tree {
		if err := g.write("cgroup.procs", strconv.Itoa(p.PID)); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("cap process %d: %w", p.PID, err)
		}
	}
	return err
}

// Lift ends the cap, so that the processes can shut down at full speed.
func (g *Group) Lift() error {
	if _, isV1 := parentDir(); isV1 {
		return g.write("cpu.cfs_quota_us", "-1")
	}
	return g.write("cpu.max", "max")
}

// Remove deletes the group, which must have no processes.
func (g *Group) Remove() error { return os.Remove(g.dir) }
