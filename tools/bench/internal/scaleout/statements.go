package scaleout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/sim/fleet"
)

// staff is 1,000 desktop users who write and receive. They do not poll, because reads cost the same with
// any number of replicas, and would hide the work that does not.
const staff = `
run_id = "staff"
shape.channels_per_community = 250
desktop = {fraction = 1, tick_secs = 1e9}
abort.tolerate_overload = true

[population]
humans = 1000
preloaded = true
connect_rate_per_sec = 200
channels_per_member = 8
tiers = [{fraction = 0.25, channels = 30}]
`

const (
	// startupTime lets the jobs end that each replica runs when it starts.
	startupTime = 5 * time.Second
	idleTime    = 15 * time.Second
	loadedTime  = 30 * time.Second
)

// rates holds statements per second, or a ratio of such rates.
type rates struct {
	Loaded float64 `json:"loaded"`
	Idle   float64 `json:"idle"`
}

// statements compares a cluster that has one replica of each measured service with one that has four.
type statements struct {
	Ratio rates `json:"ratio"`
	One   rates `json:"one"`
	Four  rates `json:"four"`
}

func (l *lab) compareStatements(ctx context.Context, out io.Writer) (_ *statements, err error) {
	var s statements
	if s.One, err = l.countStatements(ctx, 1); err != nil {
		return nil, err
	}
	if s.Four, err = l.countStatements(ctx, 4); err != nil {
		return nil, err
	}
	s.Ratio = rates{Loaded: s.Four.Loaded / s.One.Loaded, Idle: s.Four.Idle / s.One.Idle}
	fmt.Fprintf(out, "statements per second, 1 → 4 replicas: %.1f → %.1f with 1,000 users, %.1f → %.1f idle\n",
		s.One.Loaded, s.Four.Loaded, s.One.Idle, s.Four.Idle)
	return &s, nil
}

func (l *lab) countStatements(ctx context.Context, n int) (r rates, err error) {
	replicas := map[string]int{}
	for _, w := range workloads {
		replicas[w.service] = n
	}
	err = l.withCluster(ctx, replicas, func(c cluster) (err error) {
		lifecycle.Sleep(ctx, startupTime)
		if r.Idle, err = c.statementRate(ctx, idleTime); err != nil {
			return err
		}
		r.Loaded, err = l.loadedRate(ctx, c)
		return err
	})
	return r, err
}

func (l *lab) loadedRate(ctx context.Context, c cluster) (float64, error) {
	s, err := l.company(ctx, c, staff)
	if err != nil {
		return 0, err
	}
	users := fleet.Start(ctx, s, fleet.Options{})
	users.Step(ctx, 0)
	rate, err := c.statementRate(ctx, loadedTime)
	return rate, errors.Join(err, users.Stop().Err()) //nolint:contextcheck // the shutdown outlives ctx
}

func (c cluster) statementRate(ctx context.Context, d time.Duration) (float64, error) {
	n, err := c.statementsDuring(ctx, func() { lifecycle.Sleep(ctx, d) })
	return n / d.Seconds(), err
}
