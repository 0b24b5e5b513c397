package supervise

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
	// stableUptime is the uptime after which the restart backoff is reset.
	stableUptime = 10 * time.Second
)

// State is the lifecycle state of a child.
type State string

// The states of a child. Stopped and Dead are final.
const (
	Starting State = "starting" // started but not yet ready
	Running  State = "running"
	Waiting  State = "waiting" // exited and waiting to restart
	Stopped  State = "stopped" // terminated by Stop
	Dead     State = "dead"    // failed to start, or exited with restarts disabled
)

// Spec describes a child.
type Spec struct {
	// Name is unique, like gateway-1.
	Name string
	// Path is the executable. Args excludes the program name.
	Path string
	Args []string
	// Env is the complete environment.
	Env []string
	// User, if set, is the account that a process started by Start runs as.
	User *syscall.Credential
	// Log is the file to which stdout and stderr are appended.
	Log string
	// ReadyURL is polled until it returns 200, or accepts a connection if it is tcp://host:port. If
	// it is empty, the child is ready once started.
	ReadyURL string
	// Session gives a process started by Start its own session, not only its own process group.
	Session bool
	// Restart enables automatic restarts of this child, even without Config.Restart.
	Restart bool
}

// Status is a snapshot of a child.
type Status struct {
	Name string
	// PID is 0 if the process is not running.
	PID   int
	State State
	// Restarts counts automatic restarts.
	Restarts int
}

// Up reports whether the child has completed its first start and is still supervised. Killing a
// child before then makes Start fail.
func (s Status) Up() bool {
	return s.State == Running || s.State == Waiting || s.State == Starting && s.Restarts > 0
}

// Config configures a Supervisor.
type Config struct {
	// Restart enables automatic restarts.
	Restart bool
	// Log records exits and restarts.
	Log *slog.Logger
	// Changed, if set, is called after each status change. Calls are serialized. The only Supervisor
	// method it may call is Statuses.
	Changed func()
}

// Supervisor manages child processes. It is safe for concurrent use.
type Supervisor struct {
	cfg   Config
	forks chan func()
	done  chan struct{} // closed when the forking goroutine has ended

	mu       sync.Mutex
	children []*child // guarded by mu, in order of start

	changes sync.Mutex // serializes Changed; never taken with mu held
}

// Open returns a running Supervisor. The caller must call Close.
func Open(cfg Config) *Supervisor {
	s := &Supervisor{cfg: cfg, forks: make(chan func()), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		// The children receive Pdeathsig if this thread exits.
		runtime.LockOSThread()
		for fork := range s.forks {
			fork()
		}
		runtime.UnlockOSThread()
	}()
	return s
}

// Close kills all remaining children and stops the supervisor.
func (s *Supervisor) Close() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	s.Stop(ctx)
	close(s.forks)
	<-s.done
}

// ErrRunning is the error of starting a child that runs, or is about to be restarted.
var ErrRunning = errors.New("already running")

// Start starts a child and waits until it is ready. If it exits or ctx is done first, Start kills
// it and returns an error that includes the end of its log. The name of a finished child can be
// reused.
func (s *Supervisor) Start(ctx context.Context, spec Spec) error {
	c := &child{spec: spec, supervisor: s, stop: make(chan struct{}), ended: make(chan struct{})}
	s.mu.Lock()
	switch i := slices.IndexFunc(s.children, func(other *child) bool { return other.spec.Name == spec.Name }); {
	case i < 0:
		s.children = append(s.children, c)
	case s.children[i].finished():
		s.children[i] = c
	default:
		s.mu.Unlock()
		return fmt.Errorf("start %s: %w", spec.Name, ErrRunning)
	}
	s.mu.Unlock()

	exited, err := c.fork()
	if err == nil {
		err = awaitReady(ctx, spec.ReadyURL, exited)
	}
	if err != nil {
		if exited != nil {
			c.signal(syscall.SIGKILL)
			<-exited
		}
		c.finish(Dead)
		return fmt.Errorf("start %s: %w%s", spec.Name, err, tail(spec.Log))
	}
	c.setState(Running)
	go c.monitor(exited) //nolint:contextcheck // ctx applies only to startup
	return nil
}

// Run runs a program to completion and returns its combined output, which an error also includes.
func (s *Supervisor) Run(ctx context.Context, spec Spec) ([]byte, error) {
	cmd := exec.CommandContext(ctx, spec.Path, spec.Args...) //nolint:gosec // the caller's own programs
	cmd.Env = spec.Env
	cmd.SysProcAttr = attributes()
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	err := s.fork(cmd.Start)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return output.Bytes(), fmt.Errorf("run %s: %w\n%s", spec.Name, err, bytes.TrimSpace(output.Bytes()))
	}
	return output.Bytes(), nil
}

// Stop sends SIGTERM to the named children, or to all if names is empty, and waits for them to
// exit. It kills any that remain when ctx is done.
func (s *Supervisor) Stop(ctx context.Context, names ...string) {
	s.mu.Lock()
	var stopping []*child
	for _, c := range s.children {
		if len(names) == 0 || slices.Contains(names, c.spec.Name) {
			stopping = append(stopping, c)
		}
	}
	s.mu.Unlock()
	for _, c := range stopping {
		c.stopOnce.Do(func() { close(c.stop) })
		c.signal(syscall.SIGTERM)
	}
	for _, c := range stopping {
		select {
		case <-c.ended:
		case <-ctx.Done():
			c.signal(syscall.SIGKILL)
			<-c.ended
		}
	}
}

// Signal signals a child if it is running. It fails only if the name is unknown.
func (s *Supervisor) Signal(name string, signal os.Signal) error {
	c, err := s.child(name)
	if err != nil {
		return err
	}
	c.signal(signal)
	return nil
}

// Kill sends SIGKILL to a child, if it is running, and waits for it to exit. The child restarts if
// Config.Restart is set.
func (s *Supervisor) Kill(name string) error {
	c, err := s.child(name)
	if err != nil {
		return err
	}
	s.mu.Lock()
	process := c.process
	exited := c.exited
	s.mu.Unlock()
	if process == nil {
		return nil // not started yet
	}
	c.killed.Store(true)
	if err := process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill %s: %w", name, err)
	}
	<-exited
	return nil
}

// ExitError returns an error with the end of a child's log if its last exit was not successful.
func (s *Supervisor) ExitError(name string) error {
	c, err := s.child(name)
	if err != nil {
		return err
	}
	s.mu.Lock()
	err = c.exitErr
	s.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s exited: %w%s", name, err, tail(c.spec.Log))
	}
	return nil
}

func (s *Supervisor) child(name string) (*child, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.children, func(c *child) bool { return c.spec.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("unknown process %s", name)
	}
	return s.children[i], nil
}

// Statuses returns all children in the order they were started.
func (s *Supervisor) Statuses() []Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	statuses := make([]Status, len(s.children))
	for i, c := range s.children {
		statuses[i] = c.status
		statuses[i].Name = c.spec.Name
	}
	return statuses
}

// fork runs f on the forking thread.
func (s *Supervisor) fork(f func() error) error {
	result := make(chan error, 1)
	select {
	case s.forks <- func() { result <- f() }:
		return <-result
	case <-s.done:
		return errors.New("the supervisor is closed")
	}
}

func (s *Supervisor) changed() {
	if s.cfg.Changed == nil {
		return
	}
	s.changes.Lock()
	defer s.changes.Unlock()
	s.cfg.Changed()
}
