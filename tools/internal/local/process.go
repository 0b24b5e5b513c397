package local

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/supervise"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// AnyCPU is the CPU number that leaves a process unpinned.
const AnyCPU = -1

const (
	// processStartTimeout includes creating and migrating the all-in-one's database.
	processStartTimeout = 2 * time.Minute
	processStopTimeout  = time.Minute
)

// Process is a server that runs outside a cluster and is not restarted automatically.
type Process struct {
	// PID stays set after the process has exited.
	PID int
	// Addr is the host:port for clients.
	Addr string

	spec       supervise.Spec
	dir        string // temporary; holds the log
	supervisor *supervise.Supervisor
}

// Arguments returns the arguments that make a server listen at addr. It may put files in dir.
type Arguments func(addr, dir string) ([]string, error)

// StartProcess starts a third-party server with a free port and an empty directory, and waits until it accepts
// connections. Unless cpu is AnyCPU, it pins the server and its children to that CPU, which requires taskset.
func StartProcess(ctx context.Context, cpu int, binary string, arguments Arguments) (*Process, error) {
	addr, err := topology.ReserveAddress(ctx)
	if err != nil {
		return nil, err
	}
	dir, err := TempDir()
	if err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "data")
	spec := supervise.Spec{Path: binary, ReadyURL: "tcp://" + addr}
	if err = os.Mkdir(data, 0o700); err == nil {
		spec.Args, err = arguments(addr, data)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return launch(ctx, cpu, addr, dir, spec)
}

// DataDir returns the directory of the process's files. Stop removes it.
func (p *Process) DataDir() string { return filepath.Join(p.dir, "data") }

// launch starts spec and waits until it is ready. It takes ownership of dir.
func launch(ctx context.Context, cpu int, addr, dir string, spec supervise.Spec) (*Process, error) {
	spec.Name = filepath.Base(spec.Path)
	spec.Log = filepath.Join(dir, "log")
	if cpu != AnyCPU {
		spec.Args = append([]string{"--cpu-list", strconv.Itoa(cpu), spec.Path}, spec.Args...)
		spec.Path = "taskset"
	}
	p := &Process{
		Addr:       addr,
		spec:       spec,
		dir:        dir,
		supervisor: supervise.Open(supervise.Config{Log: slog.New(slog.DiscardHandler)}),
	}
	if err := p.start(ctx); err != nil {
		return nil, errors.Join(err, p.release()) //nolint:contextcheck // the process has exited
	}
	return p, nil
}

func (p *Process) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	if err := p.supervisor.Start(ctx, p.spec); err != nil {
		return err
	}
	p.PID = p.supervisor.Statuses()[0].PID
	return nil
}

// Restart stops the process gracefully and starts it with the same data. It changes PID.
func (p *Process) Restart(ctx context.Context) error {
	if err := p.Shutdown(ctx); err != nil {
		return err
	}
	return p.start(ctx)
}

// Stop sends SIGTERM and waits for the process to exit. It ignores the exit status, and fails if it
// has to kill the process after a minute. It ignores the cancellation of ctx. Call it once.
func (p *Process) Stop(ctx context.Context) error {
	return errors.Join(p.Shutdown(ctx), p.release()) //nolint:contextcheck // the process has exited
}

// Shutdown is like Stop, but keeps the files until Stop is called.
func (p *Process) Shutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), processStopTimeout)
	defer cancel()
	p.supervisor.Stop(ctx)
	if ctx.Err() != nil {
		return fmt.Errorf("%s did not exit within %s of SIGTERM", p.spec.Name, processStopTimeout)
	}
	return nil
}

func (p *Process) release() error {
	p.supervisor.Close()
	return os.RemoveAll(p.dir)
}

// TempDir creates a temporary directory that other users can enter, because Postgres runs as a
// different user when root starts it.
func TempDir() (string, error) {
	dir, err := os.MkdirTemp("", "apiary-")
	if err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o711) //nolint:gosec // private files inside set their own modes
}
