package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/supervise"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// Postgres is the name to pass to Kill for the cluster's own Postgres server.
const Postgres = "postgres"

// exitTime is how long a process gets after its drain timeout.
const exitTime = 2 * time.Second

func (c *Cluster) drainTimeout() time.Duration { return cmp.Or(c.cfg.DrainTimeout, 3*time.Second) }

// ErrNoPrivatePostgres is returned by Kill if the cluster uses an external database.
var ErrNoPrivatePostgres = errors.New("cannot kill an external Postgres server")

// Kill sends SIGKILL to a process or to Postgres and waits for it to exit. The process restarts if
// Config.Restart is set.
func (c *Cluster) Kill(name string) error {
	if name != Postgres {
		return c.supervisor.Kill(name)
	}
	if c.postgres == nil {
		return ErrNoPrivatePostgres
	}
	return c.postgres.Kill()
}

// Pause freezes a process (SIGSTOP) until Resume.
func (c *Cluster) Pause(name string) error { return c.supervisor.Signal(name, syscall.SIGSTOP) }

// Resume sends SIGCONT, which has no effect on a process that is not paused.
func (c *Cluster) Resume(name string) error { return c.supervisor.Signal(name, syscall.SIGCONT) }

// Leave stops a process gracefully and waits for it to exit. It stays stopped until Join.
func (c *Cluster) Leave(ctx context.Context, name string) error {
	process, err := c.process(name)
	if err != nil {
		return err
	}
	c.stopAll(ctx, c.drainTimeout()+exitTime, []topology.Process{process})
	return nil
}

// Join starts a stopped or spare process and waits until it is ready.
func (c *Cluster) Join(ctx context.Context, name string) error {
	process, err := c.process(name)
	if err != nil {
		return err
	}
	return c.startAll(ctx, []topology.Process{process})
}

// JoinAs is like Join, but runs another program, such as a different build of the service.
func (c *Cluster) JoinAs(ctx context.Context, name, program string) error {
	process, err := c.process(name)
	if err != nil {
		return err
	}
	process.Spec.Path = program
	return c.startAll(ctx, []topology.Process{process})
}

// Migrate applies the migrations of the apiary program in the directory bin, and returns its output.
func (c *Cluster) Migrate(ctx context.Context, bin string) (string, error) {
	spec := c.Plan.Migrate
	spec.Path = filepath.Join(bin, "apiary")
	output, err := c.supervisor.Run(ctx, spec)
	return string(output), err
}

// Running returns the names of a service's processes that are up, as defined by
// supervise.Status.Up. "nats" is a valid service name.
func (c *Cluster) Running(service string) []string {
	statuses := c.supervisor.Statuses()
	var names []string
	for _, process := range c.Plan.All() {
		if process.Service != service {
			continue
		}
		if slices.ContainsFunc(statuses, func(s supervise.Status) bool {
			return s.Name == process.Spec.Name && s.Up()
		}) {
			names = append(names, process.Spec.Name)
		}
	}
	return names
}

// Ready reports whether no process is starting or waiting to restart.
func (c *Cluster) Ready() bool {
	return !slices.ContainsFunc(c.supervisor.Statuses(), func(s supervise.Status) bool {
		return s.State == supervise.Starting || s.State == supervise.Waiting
	})
}

func (c *Cluster) process(name string) (topology.Process, error) {
	all := c.Plan.All()
	i := slices.IndexFunc(all, func(p topology.Process) bool { return p.Spec.Name == name })
	if i < 0 {
		return topology.Process{}, fmt.Errorf("unknown process %s", name)
	}
	return all[i], nil
}
