package scaleout

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/cpulimit"
)

const (
	setupTimeout = 2 * time.Minute
	// warmUp passes once before the caps apply, for connections and caches, and once after.
	warmUp = 1500 * time.Millisecond
)

// point is one service's throughput with one number of replicas.
type point struct {
	Replicas  int     `json:"replicas"`
	PerSecond float64 `json:"per_s"`
	// Statements is per unit of work, for all services.
	Statements float64 `json:"statements"`
	// CapUsed is the share of their caps that the replicas used, and MachineUsed the share of all cores that
	// any process used.
	CapUsed     float64 `json:"cap_used"`
	MachineUsed float64 `json:"machine_used"`
}

// trial is one measurement.
type trial struct {
	workload
	cluster  cluster
	replicas []*monitor.Process
	groups   []*cpulimit.Group
	done     atomic.Int64 // units of work
}

func (l *lab) measureThroughput(ctx context.Context, w workload, replicas int) (p point, err error) {
	t := &trial{workload: w}
	t.cores *= l.scale
	ctx, cancel := context.WithTimeout(ctx, setupTimeout+l.duration)
	defer cancel()
	err = l.withCluster(ctx, map[string]int{w.service: replicas}, func(c cluster) error {
		t.cluster = c
		t.replicas = monitor.Replicas(c.Cluster, w.service)
		s, err := l.company(ctx, c, w.company)
		if err != nil {
			return err
		}
		share := float64(replicas) / float64(slices.Max(replicaCounts))
		rooms, err := openRooms(ctx, s, share, c.Plan.Backends)
		if err == nil {
			p, err = t.run(ctx, rooms, l.duration)
		}
		for _, r := range rooms {
			r.close()
		}
		return err
	})
	for _, g := range t.groups {
		err = errors.Join(err, g.Remove())
	}
	return p, err
}

// run keeps every room busy while it observes the capped replicas for d.
func (t *trial) run(ctx context.Context, rooms []*room, d time.Duration) (p point, err error) {
	var stopped atomic.Bool
	var clients errgroup.Group
	for _, r := range rooms {
		clients.Go(func() error {
			for !stopped.Load() {
				units, err := t.operate(r, ctx)
				if err != nil {
					return err
				}
				t.done.Add(int64(units))
			}
			return nil
		})
	}
	lifecycle.Sleep(ctx, warmUp)
	if err = t.capReplicas(); err == nil {
		lifecycle.Sleep(ctx, warmUp)
		p, err = t.observe(ctx, d)
	}
	stopped.Store(true)
	for _, g := range t.groups {
		err = errors.Join(err, g.Lift())
	}
	return p, errors.Join(err, clients.Wait())
}

func (t *trial) capReplicas() error {
	for _, replica := range t.replicas {
		g, err := cpulimit.New(t.cores)
		if err != nil {
			return err
		}
		t.groups = append(t.groups, g)
		if err := g.Add(replica.PID); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) observe(ctx context.Context, d time.Duration) (point, error) {
	before, err := t.read()
	if err != nil {
		return point{}, err
	}
	statements, err := t.cluster.statementsDuring(ctx, func() { lifecycle.Sleep(ctx, d) })
	if err != nil {
		return point{}, err
	}
	after, err := t.read()
	if err != nil {
		return point{}, err
	}
	seconds := after.at.Sub(before.at).Seconds()
	done := float64(after.done - before.done)
	if done == 0 {
		return point{}, errors.New("the replicas completed no work; raise -scale")
	}
	return point{
		Replicas: len(t.replicas), PerSecond: done / seconds, Statements: statements / done,
		CapUsed:     (after.used - before.used).Seconds() / seconds / t.cores / float64(len(t.replicas)),
		MachineUsed: 1 - (after.idle-before.idle)/seconds,
	}, nil
}

// counters is a reading of the totals that a point is computed from.
type counters struct {
	at   time.Time
	done int64
	used time.Duration // the replicas' CPU time
	idle float64       // the mean idle time of the machine's cores, in seconds
}

func (t *trial) read() (c counters, err error) {
	for _, replica := range t.replicas {
		used, err := monitor.TreeCPU(replica.PID)
		if err != nil {
			return c, err
		}
		c.used += used
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return c, err
	}
	stat, err := proc.Stat()
	c.idle = (stat.CPUTotal.Idle + stat.CPUTotal.Iowait) / float64(len(stat.CPU))
	c.at = time.Now()
	c.done = t.done.Load()
	return c, err
}
