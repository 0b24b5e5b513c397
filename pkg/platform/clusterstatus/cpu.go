package clusterstatus

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// cpuSample holds the CPU counters at one time.
type cpuSample struct {
	time    time.Time
	process time.Duration
	// limit is the number of cores that the process can use at most.
	limit float64
	// nodeBusy and nodeTotal are in seconds. They are 0 except on Linux.
	nodeBusy, nodeTotal float64
}

func readCPU() cpuSample {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	sample := cpuSample{
		time: time.Now(), process: time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), limit: float64(runtime.NumCPU()),
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return sample
	}
	if stat, err := proc.Stat(); err == nil {
		t := stat.CPUTotal
		sample.nodeBusy = t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal
		sample.nodeTotal = sample.nodeBusy + t.Idle + t.Iowait
	}
	if self, err := proc.Self(); err == nil {
		groups, _ := self.Cgroups() // without any, there is no limit
		sample.limit = lowerLimit(sample.limit, os.DirFS("/sys/fs/cgroup"), groups)
	}
	return sample
}

// lowerLimit returns the least of limit and the CPU quotas, in cores, of the control groups and their
// ancestors. A container may see only its own group, as the root.
func lowerLimit(limit float64, mount fs.FS, groups []procfs.Cgroup) float64 {
	for _, group := range groups {
		root := "."
		files := []string{"cpu.max"} // version 2: "50000 100000", or "max 100000"
		if slices.Contains(group.Controllers, "cpu") {
			root = "cpu"
			files = []string{"cpu.cfs_quota_us", "cpu.cfs_period_us"} // version 1: the quota is -1 without a limit
		} else if group.HierarchyID != 0 {
			continue
		}
		for dir := path.Join("/", group.Path); ; dir = path.Dir(dir) {
			var numbers []string
			for _, file := range files {
				content, _ := fs.ReadFile(mount, path.Join(root, dir, file))
				numbers = append(numbers, strings.TrimSpace(string(content)))
			}
			var quota, period float64
			if _, err := fmt.Sscan(strings.Join(numbers, " "), &quota, &period); err == nil && quota > 0 {
				limit = min(limit, quota/period)
			}
			if dir == "/" {
				break
			}
		}
	}
	return limit
}
