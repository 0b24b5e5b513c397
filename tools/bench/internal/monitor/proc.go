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

// RSSKiB returns a process's resident memory in KiB.
func RSSKiB(pid int) (float64, error) {
	status, err := readStatus(pid)
	return float64(status.VmRSS) / 1024, err
}

// PeakRSSKiB returns the highest resident memory since a process started, in KiB.
func PeakRSSKiB(pid int) (float64, error) {
	status, err := readStatus(pid)
	return float64(status.VmHWM) / 1024, err
}

func readStatus(pid int) (procfs.ProcStatus, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStatus{}, err
	}
	return p.NewStatus()
}
