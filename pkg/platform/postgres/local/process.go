package local

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// tailLines is the number of recent log lines included in errors.
	tailLines = 20
	// maxLine is the length in bytes at which log lines are truncated.
	maxLine = 4 << 10
	// logDrainTimeout is how long the log is read after the server has exited.
	logDrainTimeout = 5 * time.Second
)

// routineMessages have the severity FATAL because they terminate a session, but they need no
// attention. They follow a canceled query or a shutdown.
var routineMessages = []string{
	"connection to client lost",
	"terminating autovacuum process due to administrator command",
	"terminating connection due to administrator command",
	"the database system is shutting down",
}

// environment returns a minimal environment, so that variables such as PGPORT are not inherited.
func (b Binaries) environment() []string {
	return []string{"PATH=" + b.Dir + ":/usr/local/bin:/usr/bin:/bin", "LC_ALL=C", "TZ=UTC"}
}

// process is the running server. One goroutine starts it, waits for it and closes done.
type process struct {
	process *os.Process
	done    chan struct{}
	// err is the exit error. It is valid once done is closed.
	err    error
	stderr *logWriter
}

// startProcess starts the server without waiting for it to become ready.
func startProcess(
	ctx context.Context, b Binaries, a account, dir string, args []string, log *slog.Logger,
) (*process, error) {
	//nolint:gosec // trusted arguments
	cmd := exec.Command(b.Command("postgres"), args...) //nolint:noctx // the server is stopped by signals, in Stop
	cmd.Dir = dir
	cmd.Env = b.environment()
	cmd.SysProcAttr = serverAttr(a.credential())
	cmd.WaitDelay = logDrainTimeout
	stderr := &logWriter{log: log, ctx: context.WithoutCancel(ctx)}
	cmd.Stderr = stderr
	p := &process{done: make(chan struct{}), stderr: stderr}
	started := make(chan error, 1)
	go func() {
		// Linux sends Pdeathsig when the parent thread exits, not the parent process, so this thread must
		// outlive the server.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err != nil {
			return
		}
		p.err = cmd.Wait()
		stderr.flush()
		close(p.done)
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	p.process = cmd.Process
	return p, nil
}

// stop requests a fast shutdown and waits for the server to exit. If ctx is done first, it
// escalates to an immediate shutdown and then to SIGKILL.
func (p *process) stop(ctx context.Context) {
	if p.signalAndWait(ctx, syscall.SIGINT) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), immediateStopTimeout)
	defer cancel()
	if p.signalAndWait(ctx, syscall.SIGQUIT) {
		return
	}
	_ = p.process.Kill() // it may have exited already
	<-p.done
}

// signalAndWait sends s and reports whether the server exited before ctx was done.
func (p *process) signalAndWait(ctx context.Context, s syscall.Signal) bool {
	_ = p.process.Signal(s) // it may have exited already
	select {
	case <-p.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// logWriter forwards the Postgres log to slog and retains the most recent lines. It is safe for
// concurrent use.
type logWriter struct {
	log *slog.Logger
	ctx context.Context // passed to the logger

	mu      sync.Mutex
	partial []byte
	last    []string
}

// Write never fails, so that logging cannot stall or stop Postgres.
func (w *logWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for rest := b; len(rest) > 0; {
		line, after, complete := bytes.Cut(rest, []byte("\n"))
		if capacity := maxLine - len(w.partial); capacity > 0 {
			w.partial = append(w.partial, line[:min(len(line), capacity)]...)
		}
		if complete {
			w.emitLocked()
		}
		rest = after
	}
	return len(b), nil
}

func (w *logWriter) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.emitLocked()
}

func (w *logWriter) emitLocked() {
	line := strings.TrimSpace(string(w.partial))
	w.partial = w.partial[:0]
	if line == "" {
		return
	}
	if len(w.last) == tailLines {
		w.last = append(w.last[:0], w.last[1:]...)
	}
	w.last = append(w.last, line)
	level := slog.LevelDebug
	switch severity, _, _ := strings.Cut(line, ":"); severity {
	case "PANIC":
		level = slog.LevelError
	case "FATAL", "WARNING":
		level = slog.LevelWarn
	}
	if slices.ContainsFunc(routineMessages, func(message string) bool { return strings.HasSuffix(line, message) }) {
		level = slog.LevelDebug
	}
	w.log.LogAttrs(w.ctx, level, "postgres", slog.String("text", line))
}

// tail returns the last lines Postgres wrote.
func (w *logWriter) tail() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.last, "\n")
}
