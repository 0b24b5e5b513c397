package inject

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
)

// Restore polls for readiness at readyInterval, for up to readyTimeout.
const (
	readyTimeout  = 2 * time.Minute
	readyInterval = 50 * time.Millisecond
)

// Cluster controls the cluster's processes. local.Cluster implements it.
type Cluster interface {
	Kill(name string) error
	Pause(name string) error
	Resume(name string) error
	Leave(ctx context.Context, name string) error
	Join(ctx context.Context, name string) error
	Running(service string) []string
	Ready() bool
}

// Injector executes the steps of one scenario.
type Injector struct {
	// Probe is required for steps that ask for a probe. It receives the processes that are cut off.
	Probe func(ctx context.Context, isolated []string) error

	cluster Cluster
	links   *Links
	log     *checker.Log
	logger  *slog.Logger

	mu   sync.Mutex
	next map[string]int // round-robin position per service; guarded by mu
}

// New returns an Injector that records faults in log and announces each step on logger.
func New(cluster Cluster, links *Links, log *checker.Log, logger *slog.Logger) *Injector {
	return &Injector{cluster: cluster, links: links, log: log, logger: logger, next: make(map[string]int)}
}

// Run executes the steps concurrently until the duration has passed, ctx is done or a step fails.
// Before returning, it resumes paused processes and heals all links.
func (inj *Injector) Run(ctx context.Context, steps []scenario.Step, duration time.Duration) error {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	scheduled := 0
	group, groupCtx := errgroup.WithContext(ctx)
	for i := range steps {
		times := steps[i].Times(duration)
		scheduled += len(times)
		group.Go(func() error {
			for _, at := range times {
				if !lifecycle.Sleep(groupCtx, time.Until(start.Add(at))) {
					return nil
				}
				inj.logger.InfoContext(ctx, "injecting fault", slog.String("step", steps[i].String()))
				if err := inj.step(groupCtx, &steps[i]); err != nil {
					return fmt.Errorf("%s: %w", steps[i].String(), err)
				}
			}
			return nil
		})
	}
	group.Go(func() error {
		<-groupCtx.Done()
		return nil
	})
	err := group.Wait()
	inj.links.heal()
	if scheduled == 0 && len(steps) > 0 {
		err = errors.Join(err, fmt.Errorf("no step starts within %s: the run is too short for this scenario", duration))
	}
	return err
}

// step executes a step once and waits for the fault to end. Canceling ctx ends it early.
func (inj *Injector) step(ctx context.Context, s *scenario.Step) error {
	switch s.Action() {
	case scenario.Cut, scenario.Hold:
		defer inj.log.BeginFault(checker.Other, s.Link().String())()
		isolated := inj.processes(s.Link().From)
		proxies := inj.links.between(isolated, inj.processes(s.Link().To))
		for _, proxy := range proxies {
			if s.Action() == scenario.Cut {
				proxy.Cut()
			} else {
				proxy.Blackhole()
			}
		}
		var err error
		if lifecycle.Sleep(ctx, s.For) && s.Probe {
			err = inj.Probe(context.WithoutCancel(ctx), isolated)
		}
		for _, proxy := range proxies {
			proxy.Heal()
		}
		return err
	case scenario.Add:
		return inj.each(s.Target(), func(name string) error { return inj.join(ctx, name) })
	case scenario.Remove:
		return inj.each(s.Target(), func(name string) error { return inj.leave(ctx, name) })
	case scenario.Roll:
		return inj.each(s.Target(), func(name string) error {
			return errors.Join(inj.leave(ctx, name), inj.join(ctx, name))
		})
	case scenario.Kill:
		return inj.each(s.Target(), func(name string) error {
			defer inj.log.BeginFault(checker.Kill, name)()
			return inj.cluster.Kill(name)
		})
	case scenario.Pause:
		return inj.pause(ctx, inj.processes(s.Target()), s.For)
	}
	return nil
}

// each calls do sequentially for each process of a target.
func (inj *Injector) each(t scenario.Target, do func(name string) error) error {
	for _, name := range inj.processes(t) {
		if err := do(name); err != nil {
			return err
		}
	}
	return nil
}

// pause suspends all the named processes for the same interval.
func (inj *Injector) pause(ctx context.Context, names []string, duration time.Duration) error {
	var errs []error
	for _, name := range names {
		defer inj.log.BeginFault(checker.Other, name)()
		errs = append(errs, inj.cluster.Pause(name))
	}
	lifecycle.Sleep(ctx, duration)
	for _, name := range names {
		errs = append(errs, inj.cluster.Resume(name))
	}
	return errors.Join(errs...)
}

func (inj *Injector) leave(ctx context.Context, name string) error {
	defer inj.log.BeginFault(checker.Leave, name)()
	return inj.cluster.Leave(ctx, name)
}

// join starts a process. It ignores cancellation, so that no process is left half started.
func (inj *Injector) join(ctx context.Context, name string) error {
	defer inj.log.BeginFault(checker.Other, name)()
	return inj.cluster.Join(context.WithoutCancel(ctx), name)
}

// processes resolves a target to process names. A service resolves only to running processes.
func (inj *Injector) processes(t scenario.Target) []string {
	if t.Process != "" {
		return []string{t.Process}
	}
	running := inj.cluster.Running(t.Service)
	if !t.Next || len(running) == 0 {
		return running
	}
	inj.mu.Lock()
	defer inj.mu.Unlock()
	n := inj.next[t.Service]
	inj.next[t.Service]++
	return running[n%len(running) : n%len(running)+1]
}

// Restore starts and stops processes to match initial, which lists process names by service. It
// then waits until the cluster is ready.
func Restore(ctx context.Context, cluster Cluster, initial map[string][]string) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for service, names := range initial {
		running := cluster.Running(service)
		for _, name := range names {
			if !slices.Contains(running, name) {
				// A process that the last step has killed restarts by itself.
				if err := cluster.Join(ctx, name); err != nil && !errors.Is(err, supervise.ErrRunning) {
					return err
				}
			}
		}
		for _, name := range running {
			if !slices.Contains(names, name) {
				if err := cluster.Leave(ctx, name); err != nil {
					return err
				}
			}
		}
	}
	for !cluster.Ready() {
		if !lifecycle.Sleep(ctx, readyInterval) {
			return fmt.Errorf("wait for the cluster to recover: %w", ctx.Err())
		}
	}
	return nil
}

// service returns the service part of a process name such as "fanout-2".
func service(process string) string {
	name, _, _ := strings.Cut(process, "-")
	return name
}
