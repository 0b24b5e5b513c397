package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// orphanStopTimeout is how long an orphaned server gets for a fast shutdown before an immediate
	// shutdown is forced.
	orphanStopTimeout = 30 * time.Second
	// immediateStopTimeout is how long an immediate shutdown may take.
	immediateStopTimeout = 10 * time.Second
	pollInterval         = 20 * time.Millisecond
)

// pidFile holds the first and eighth lines of postmaster.pid.
type pidFile struct {
	pid   int
	state string
}

func readPIDFile(pgdata string) (pidFile, error) {
	content, err := os.ReadFile(filepath.Join(pgdata, "postmaster.pid")) //nolint:gosec // the path is trusted
	if err != nil {
		return pidFile{}, err
	}
	lines := strings.Split(string(content), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(lines[0]))
	if err != nil || pid <= 1 {
		return pidFile{}, fmt.Errorf("read postmaster.pid: no process id in %q", lines[0])
	}
	f := pidFile{pid: pid}
	if len(lines) > 7 {
		f.state = strings.TrimSpace(lines[7])
	}
	return f, nil
}

// clearOrphan stops any server running on pgdata and removes its PID file. The caller holds the
// directory lock, so such a server must have lost its parent.
func clearOrphan(ctx context.Context, pgdata string, log *slog.Logger) error {
	f, err := readPIDFile(pgdata)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && isServer(ctx, f.pid, pgdata) {
		log.LogAttrs(ctx, slog.LevelInfo, "stopping orphaned postgres", slog.Int("pid", f.pid))
		if err := stopOrphan(ctx, f.pid, pgdata); err != nil {
			return err
		}
	}
	// Postgres refuses to start if the PID in a stale file belongs to a zombie or has been reused.
	if err := os.Remove(filepath.Join(pgdata, "postmaster.pid")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove stale postmaster.pid: %w", err)
	}
	return nil
}

func stopOrphan(ctx context.Context, pid int, pgdata string) error {
	escalate := time.NewTimer(orphanStopTimeout)
	defer escalate.Stop()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	signal := func(s syscall.Signal) error {
		if err := syscall.Kill(pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("stop orphaned postgres, process %d: %w", pid, err)
		}
		return nil
	}
	err := signal(syscall.SIGINT)
	for err == nil && isServer(ctx, pid, pgdata) {
		select {
		case <-tick.C:
		case <-escalate.C:
			err = signal(syscall.SIGQUIT)
		case <-ctx.Done():
			return fmt.Errorf("stop orphaned postgres: process %d is still running: %w", pid, context.Cause(ctx))
		}
	}
	return err
}

// isServer reports whether pid is a server running on pgdata. It checks the process's working
// directory, or its -D argument on systems without /proc.
func isServer(ctx context.Context, pid int, pgdata string) bool {
	if err := syscall.Kill(pid, 0); err != nil && !errors.Is(err, syscall.EPERM) {
		return false
	}
	if _, err := os.Stat("/proc/self/cwd"); err == nil {
		cwd, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
		if err != nil {
			return false // exited, or owned by another user
		}
		resolved, err := filepath.EvalSymlinks(pgdata)
		return err == nil && cwd == resolved
	}
	//nolint:gosec // the only variable argument is an integer
	out, err := exec.CommandContext(ctx, "ps", "-o", "command=", "-p", strconv.Itoa(pid)).Output()
	return err == nil && strings.Contains(string(out), "postgres") && strings.Contains(string(out), "-D "+pgdata)
}
