package overload

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

const (
	// minHeadroom is the lowest cap, as a multiple of what the users need. The rest serves their starts.
	minHeadroom = 2.5
	// settleTimeout ends the storm if no displaced user has recovered for that long.
	settleTimeout = 2 * time.Minute
	// warmUpTime lets the work end that follows the logins.
	warmUpTime = 20 * time.Second
	steadyTime = 30 * time.Second
	// lead lets the requests end that the displaced users began as bystanders.
	lead = 3 * time.Second
	// recentTime is how long the desktop app reads the seeded messages as unread ones. Starts become cheaper
	// afterward, which must not happen between the measurements of the capacity and of the flood.
	recentTime  = 2 * time.Minute
	floodFactor = 4
)

// gather connects the users. The cluster has no cap yet.
func (s *suite) gather(ctx context.Context) error {
	fmt.Fprintf(s.out, "connecting %d users\n", s.result.Users)
	step := s.fleet.Step(ctx, 0)
	if step.AbortReason != "" {
		printPhase(s.out, "connecting", step)
		return fmt.Errorf("connect the users: %s", step.AbortReason)
	}
	s.result.Logins = float64(s.result.Users) / (step.HoldStart - step.Start)
	return nil
}

// holdSteady measures the CPU time that the users need.
func (s *suite) holdSteady(ctx context.Context) error {
	lifecycle.Sleep(ctx, warmUpTime)
	sampler := usage.Sampler{Sources: s.processes()}
	if _, err := sampler.Sample(ctx); err != nil {
		return err
	}
	lifecycle.Sleep(ctx, steadyTime)
	used, err := sampler.Sample(ctx)
	for _, process := range used {
		s.result.SteadyCores += process.Cores
	}
	return err
}

func (s *suite) awaitBrowser(context.Context) error {
	_, err := s.browser.do("ready")
	return err
}

func (s *suite) storm(ctx context.Context) error {
	s.result.Displaced = s.fleet.Displace(usesDoomedGateway)
	lifecycle.Sleep(ctx, lead)
	if err := s.cluster.Kill(s.cluster.Plan.Gateways[0].Spec.Name); err != nil {
		return err
	}
	_ = s.fleet.Settle(ctx, settleTimeout) // those who remain lower the recovered share
	state, err := s.browser.do("recover")
	s.result.Lost += int64(state.Missing)
	return err
}

// findCapacity tries two numbers of concurrent starts. One start has up to ten requests in flight, so the
// lower number already keeps a core busy.
func (s *suite) findCapacity(ctx context.Context) error {
	lifecycle.Sleep(ctx, recentTime-time.Since(s.seeded))
	for _, concurrency := range []int{6, 24} {
		rate := s.startsPerSecond(ctx, func(ctx context.Context, visitors *sync.WaitGroup, visit func()) {
			for range concurrency {
				visitors.Go(func() {
					for ctx.Err() == nil {
						visit()
					}
				})
			}
		})
		fmt.Fprintf(s.out, "%d starts at a time: %.1f complete per second\n", concurrency, rate)
		s.result.Capacity = max(s.result.Capacity, rate)
	}
	return nil
}

func (s *suite) flood(ctx context.Context) (err error) {
	if _, err := s.browser.do("arrive"); err != nil {
		return err
	}
	// A cluster that has not recovered from the storm has no capacity.
	interval := time.Duration(float64(time.Second) / max(floodFactor*s.result.Capacity, 1))
	s.result.Goodput = s.startsPerSecond(ctx, func(ctx context.Context, visitors *sync.WaitGroup, visit func()) {
		for due := time.Now(); ctx.Err() == nil; due = due.Add(interval) {
			visitors.Go(visit)
			lifecycle.Sleep(ctx, time.Until(due))
		}
	})
	s.result.Browser, err = s.browser.do("finish")
	return err
}

// startsPerSecond runs offer for s.Flood, and returns the rate of the complete starts. It leaves out the first
// quarter of the time, in which the queues are still short. offer calls visit on goroutines of visitors.
//
// The time must be much longer than one start. Concurrent starts finish in waves, and a short measurement
// counts a whole wave whose work was done before the measurement began.
func (s *suite) startsPerSecond(
	ctx context.Context, offer func(ctx context.Context, visitors *sync.WaitGroup, visit func()),
) float64 {
	d := s.Flood
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	warm := time.Now().Add(d / 4)
	var complete atomic.Int64
	var visitors sync.WaitGroup
	offer(ctx, &visitors, func() {
		if s.fleet.Visit(ctx) == nil && time.Now().After(warm) {
			complete.Add(1)
		}
	})
	visitors.Wait()
	return float64(complete.Load()) / (d - d/4).Seconds()
}
