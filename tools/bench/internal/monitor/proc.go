package monitor

import (
	"time"

	"github.com/prometheus/procfs"
)

// tick is the unit of CPU times in /proc (USER_HZ), which is fixed on Linux.
const tick = time.Second / 100

// TreeCPU returns the user and system CPU time of a process and its descendants. It includes
// children that have exited, such as autovacuum workers.
func TreeCPU(pid int) (time.Duration, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return 0, err
	}
	stats := map[int]procfs.ProcStat{}
	for _, p := range all {
		if stat, err := p.Stat(); err == nil { // otherwise, the process has exited
			stats[p.PID] = stat
		}
	}
	var sum time.Duration
	for id, stat := range stats {
		for ancestor := id; ancestor > 1; ancestor = stats[ancestor].PPID {
			if ancestor == pid {
				sum += time.Duration(stat.UTime+stat.STime)*tick + time.Duration(stat.CUTime+stat.CSTime)*tick
				break
			}
		}
	}
	return sum, nil
}
