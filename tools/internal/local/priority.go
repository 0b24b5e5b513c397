package local

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/prometheus/procfs"
)

// serverNiceness gives a server's thread about a tenth of the weight of a client's.
const serverNiceness = 10

// PIDs returns the process IDs of the services, NATS and the private Postgres, by name.
func (c *Cluster) PIDs() (map[string]int, error) {
	postgres, err := PostgresPID(c.DataDir())
	pids := map[string]int{Postgres: postgres}
	for _, p := range c.State().Processes {
		pids[p.Name] = p.PID
	}
	return pids, err
}

// Deprioritize lowers the CPU priority of a server that this package has started, and of its children. Clients
// that share a full machine with the server would otherwise fall behind, and report their delay as its own.
func Deprioritize(pid int) error {
	groups := []int{pid}
	all, _ := procfs.AllProcs() // without /proc, only later children inherit the priority
	for _, p := range all {
		if stat, err := p.Stat(); err == nil && stat.PPID == pid && stat.PGRP == p.PID {
			groups = append(groups, p.PID)
		}
	}
	for _, group := range groups {
		// A child may have exited, and the priority may be lower already.
		err := syscall.Setpriority(syscall.PRIO_PGRP, group, serverNiceness)
		if err != nil && !errors.Is(err, syscall.ESRCH) && !errors.Is(err, syscall.EACCES) {
			return fmt.Errorf("lower the priority of process %d: %w", group, err)
		}
	}
	return nil
}
