package supervise

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cenkalti/backoff/v7"
)

// child tracks one named process across restarts.
type child struct {
	spec       Spec
	supervisor *Supervisor
	stopOnce   sync.Once
	stop       chan struct{} // closed by Stop
	ended      chan struct{} // closed when the process has exited and will not restart
	killed     atomic.Bool   // set by Kill, because an injected fault is not a crash loop

	// Guarded by supervisor.mu.
	status  Status
	process *os.Process   // safe to signal after exit, unlike a raw PID
	exited  chan struct{} // closed when the current process has been reaped
	exitErr error         // of the last process that exited
}

// fork starts the process and returns a channel that is closed when it exits.
func (c *child) fork() (<-chan struct{}, error) {
	output, err := os.OpenFile(c.spec.Log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = output.Close() }() // the child has its own descriptor
	//nolint:gosec,noctx // trusted command; Stop terminates it
	cmd := exec.Command(c.spec.Path, c.spec.Args...)
	cmd.Env = c.spec.Env
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.SysProcAttr = attributes()
	cmd.SysProcAttr.Credential = c.spec.User
	if c.spec.Session {
		cmd.SysProcAttr.Setsid = true
		cmd.SysProcAttr.Setpgid = false // fails for a session leader, which already leads a group
	}
	if err := c.supervisor.fork(cmd.Start); err != nil {
		return nil, err
	}
	exited := make(chan struct{})
	c.supervisor.mu.Lock()
	c.process = cmd.Process
	c.exited = exited
	c.status.PID = cmd.Process.Pid
	c.status.State = Starting
	c.supervisor.mu.Unlock()
	c.supervisor.changed()
	if c.stopping() {
		c.signal(syscall.SIGTERM) // Stop may have run before c.process was set
	}

	go func() {
		defer close(exited)
		c.wait(cmd)
	}()
	return exited, nil
}

// wait reaps the process and logs an unexpected exit.
func (c *child) wait(cmd *exec.Cmd) {
	reason := "exit status 0"
	err := cmd.Wait()
	if err != nil {
		reason = err.Error()
	}
	c.supervisor.mu.Lock()
	c.status.PID = 0
	c.exitErr = err
	c.supervisor.mu.Unlock()
	if !c.stopping() {
		c.supervisor.cfg.Log.Warn("process exited unexpectedly",
			slog.String("name", c.spec.Name), slog.Int("pid", cmd.Process.Pid), slog.String("reason", reason))
	}
}

// monitor restarts the process whenever it exits, until Stop is called.
func (c *child) monitor(exited <-chan struct{}) {
	delay := &backoff.ExponentialBackOff{InitialInterval: minBackoff, Multiplier: 2, MaxInterval: maxBackoff}
	for {
		started := time.Now()
		<-exited
		if c.stopping() {
			c.finish(Stopped)
			return
		}
		if !c.supervisor.cfg.Restart && !c.spec.Restart {
			c.finish(Dead)
			return
		}
		if c.killed.Swap(false) || time.Since(started) > stableUptime {
			delay.Reset()
		}
		if exited = c.restart(delay); exited == nil {
			c.finish(Stopped)
			return
		}
	}
}

// restart retries fork with backoff until it succeeds. It returns nil if Stop is called first.
func (c *child) restart(delay backoff.BackOff) <-chan struct{} {
	for {
		c.setState(Waiting)
		timer := time.NewTimer(delay.NextBackOff())
		select {
		case <-timer.C:
		case <-c.stop:
			timer.Stop()
			return nil
		}
		exited, err := c.fork()
		if err != nil {
			c.supervisor.cfg.Log.Error("failed to restart process", slog.String("name", c.spec.Name),
				slog.String("error", err.Error()))
			continue
		}
		c.supervisor.mu.Lock()
		c.status.Restarts++
		pid := c.status.PID
		c.supervisor.mu.Unlock()
		if awaitReadyUntil(c.stop, c.spec.ReadyURL, exited) == nil {
			c.setState(Running)
			c.supervisor.cfg.Log.Warn("process restarted", slog.String("name", c.spec.Name), slog.Int("pid", pid))
		}
		return exited
	}
}

func (c *child) stopping() bool {
	select {
	case <-c.stop:
		return true
	default:
		return false
	}
}

// finished reports whether the child is in a final state.
func (c *child) finished() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

func (c *child) setState(state State) {
	c.supervisor.mu.Lock()
	c.status.State = state
	c.supervisor.mu.Unlock()
	c.supervisor.changed()
}

// finish moves the child to a final state.
func (c *child) finish(state State) {
	c.setState(state)
	close(c.ended)
}

// signal signals the process if it is running.
func (c *child) signal(signal os.Signal) {
	c.supervisor.mu.Lock()
	process := c.process
	c.supervisor.mu.Unlock()
	if process == nil {
		return
	}
	if err := process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		c.supervisor.cfg.Log.Error("failed to signal process", slog.String("name", c.spec.Name),
			slog.String("error", err.Error()))
	}
}

// tail returns the last lines of a log file, formatted for appending to an error message.
func tail(path string) string {
	const (
		size  = 8 << 10
		lines = 12
	)
	file, err := os.Open(path) //nolint:gosec // the child's own log file
	if err != nil {
		return ""
	}
	defer func() { _ = file.Close() }()
	if info, err := file.Stat(); err == nil && info.Size() > size {
		if _, err := file.Seek(-size, io.SeekEnd); err != nil {
			return ""
		}
	}
	text, err := io.ReadAll(io.LimitReader(file, size))
	if err != nil || len(text) == 0 {
		return ""
	}
	all := strings.Split(strings.TrimSpace(string(text)), "\n")
	return "\n  " + strings.Join(all[max(0, len(all)-lines):], "\n  ")
}
