// Package target starts the servers under test and measures their resource usage. It requires
// Linux.
package target

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Process is a running server.
type Process struct {
	Monitor

	cmd    *exec.Cmd
	exited chan struct{} // closed when the process has exited
	err    error         // valid after exit
	log    bytes.Buffer  // valid after exit
}

// StartProcess starts a third-party server and waits until it accepts connections at addr. It pins
// the server to a CPU unless core is negative.
func StartProcess(ctx context.Context, core int, addr, binary string, args ...string) (*Process, error) {
	return launch(ctx, pinned(core, binary, args), func(ctx context.Context) bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return err == nil && conn.Close() == nil
	})
}

// launch starts cmd and polls until ready reports true.
func launch(ctx context.Context, cmd *exec.Cmd, ready func(context.Context) bool) (*Process, error) {
	p := &Process{cmd: cmd, exited: make(chan struct{})}
	cmd.Stdout = &p.log
	cmd.Stderr = &p.log
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd, err)
	}
	p.PID = cmd.Process.Pid
	go func() {
		defer close(p.exited)
		p.err = cmd.Wait()
	}()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for !ready(ctx) {
		if !p.Alive() || !lifecycle.Sleep(ctx, 50*time.Millisecond) {
			stopErr := p.Stop()
			err := fmt.Errorf("%s did not become ready (%s):\n%s", cmd, cmd.ProcessState, &p.log)
			return nil, errors.Join(err, ctx.Err(), stopErr)
		}
	}
	return p, nil
}

// pinned returns a command that runs on one CPU, as do its children, unless core is negative.
func pinned(core int, binary string, args []string) *exec.Cmd {
	if core >= 0 {
		args = append([]string{"--cpu-list", strconv.Itoa(core), binary}, args...)
		binary = "taskset"
	}
	return exec.Command(binary, args...) //nolint:gosec,noctx // the user picks the binary; Stop ends it gracefully
}

// Alive reports whether the process is still running.
func (p *Process) Alive() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Stop sends SIGTERM and waits for the process to exit, killing it after 30 seconds. It ignores the
// exit status.
func (p *Process) Stop() error {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
		return nil
	case <-time.After(30 * time.Second):
		_ = p.cmd.Process.Kill()
		<-p.exited
		return errors.New("server did not exit within 30s of SIGTERM")
	}
}

// TreeCPU returns the total CPU time used by a process and its descendants.
func TreeCPU(pid int) (sum time.Duration, err error) {
	tree, err := processTree(pid)
	for _, cpu := range tree {
		sum += cpu
	}
	return sum, err
}

// processTree returns the CPU time of a process and each of its descendants, by PID.
func processTree(pid int) (map[int]time.Duration, error) {
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil, err
	}
	type entry struct {
		parent int
		cpu    time.Duration
	}
	all := map[int]entry{}
	for _, path := range stats {
		stat, err := os.ReadFile(path) //nolint:gosec // a path under /proc
		if err != nil {
			continue // the process has exited
		}
		id, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		if err != nil {
			return nil, err
		}
		parent, cpu, err := parseStat(string(stat))
		if err != nil {
			return nil, err
		}
		all[id] = entry{parent, cpu}
	}
	tree := map[int]time.Duration{}
	for id, u := range all {
		for up := id; up > 1; up = all[up].parent {
			if up == pid {
				tree[id] = u.cpu
				break
			}
		}
	}
	return tree, nil
}

// PinDescendants pins every descendant of this process to one CPU. Their future children inherit
// the setting.
func PinDescendants(ctx context.Context, core int) error {
	tree, err := processTree(os.Getpid())
	if err != nil {
		return err
	}
	delete(tree, os.Getpid())
	for pid := range tree {
		args := []string{"--all-tasks", "--pid", "--cpu-list", strconv.Itoa(core), strconv.Itoa(pid)}
		out, err := exec.CommandContext(ctx, "taskset", args...).CombinedOutput() //nolint:gosec // numeric arguments
		if err != nil && syscall.Kill(pid, 0) == nil {                            // ignore processes that have exited
			return fmt.Errorf("pin process %d to CPU %d: %w\n%s", pid, core, err, out)
		}
	}
	return nil
}

// parseStat extracts the parent PID and the user plus system CPU time from /proc/PID/stat. The
// time includes children that have exited, such as autovacuum workers.
func parseStat(stat string) (parent int, cpu time.Duration, err error) {
	// The command name is in parentheses and may contain any character. Field 3 follows it. The parent
	// PID is field 4; utime, stime, cutime and cstime are fields 14 to 17.
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < 15 {
		return 0, 0, errors.New("parse /proc/PID/stat: too few fields")
	}
	if parent, err = strconv.Atoi(fields[1]); err != nil {
		return 0, 0, err
	}
	var ticks int64
	for _, f := range fields[11:15] {
		n, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, 0, err
		}
		ticks += n
	}
	const ticksPerSecond = 100 // USER_HZ, fixed on Linux
	return parent, time.Duration(ticks) * time.Second / ticksPerSecond, nil
}
