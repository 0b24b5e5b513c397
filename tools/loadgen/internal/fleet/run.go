// Package fleet runs the simulated clients of a scenario and measures their operations.
//
// Load is open loop: operations start on a schedule, whether or not earlier ones have completed,
// and latency is measured from the scheduled time.
package fleet

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/tools/loadgen/internal/report"
	"github.com/apiary-relay/apiary/tools/loadgen/internal/scenario"
	"github.com/apiary-relay/apiary/tools/loadgen/internal/usage"
)

// SampleInterval is the resolution of a report's timeline.
const SampleInterval = 5 * time.Second

const (
	// gracePeriod is the time that operations in flight have to complete after the run stops.
	gracePeriod    = 15 * time.Second
	expiryInterval = 250 * time.Millisecond
	// maxLagMillis is the p99 scheduling delay above which the generator counts as saturated.
	maxLagMillis = 25
	// maxThrottled is the share of an operation that can be throttled without a warning.
	maxThrottled = 0.01
)

// Options configures a run. All fields are optional.
type Options struct {
	Shard scenario.Shard
	// Processes are the processes whose resource usage is sampled, by name.
	Processes map[string]usage.Source
	// OnSample is called every SampleInterval with the number of clients started.
	OnSample func(sample report.Sample, clients int)
}

type run struct {
	*scenario.Scenario
	opts     Options
	started  time.Time
	recorder *recorder
	ledger   *ledger
	rosters  [][][]*scenario.Member
	pubKeys  sync.Map // a cache of the humans' public keys, by index
	humans   []*human
	clients  atomic.Int64
	crash    atomic.Pointer[string] // the first panic

	// work counts the goroutines that must end within the grace period. Socket readers outlive it to
	// receive the last deliveries.
	work, readers sync.WaitGroup
	// killed is canceled to end the remaining operations and close all sockets.
	killed context.Context
}

// Run executes the ramp until it ends, a step exceeds a limit or ctx is canceled. It then waits for
// operations and deliveries in flight. Use [report.Report.Err] to check the outcome.
func Run(ctx context.Context, s *scenario.Scenario, opts Options) *report.Report {
	opts.Shard.Count = max(1, opts.Shard.Count)
	running, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	killed, kill := context.WithCancelCause(context.WithoutCancel(ctx))
	r := &run{
		Scenario: s, opts: opts, rosters: s.Rosters(), started: time.Now(), killed: killed,
		recorder: newRecorder(), ledger: newLedger(s.Abort.DeliveryTimeout.Duration()),
	}
	result := &report.Report{
		Version: report.Version, RunID: s.RunID, Workload: s.Workload(), Started: r.started,
		Shards: []int{opts.Shard.Index}, ShardCount: opts.Shard.Count,
	}
	var background sync.WaitGroup
	background.Go(func() { result.Timeline, result.Warnings = r.sample(running) })
	background.Go(func() {
		// These timers also measure the lag while few operations are due.
		for r.sleepUntil(running, time.Now().Add(expiryInterval)) {
			r.ledger.expire(time.Now())
		}
	})
	for i := range s.Ramp {
		step := r.step(ctx, i, func(m scenario.Member, due time.Time) { r.start(running, m, due) })
		result.Steps = append(result.Steps, step)
		if step.AbortReason != "" {
			break
		}
	}
	stop(errAbandoned)
	result.Shutdown = r.shutdown(killed, kill)
	background.Wait()
	if s.Abort.TolerateOverload && result.Err() == nil {
		result.Shutdown.AbortReason = neverSucceeded(result.Total())
	}
	result.Warnings = append(result.Warnings, r.warnings(result.Steps)...)
	return result
}

// warnings describes the steps whose results are misleading, because the generator fell behind its
// schedule or the relay throttled the load.
func (r *run) warnings(steps []report.Step) (warnings []string) {
	for i, step := range steps {
		if lag := step.Ops[report.OpLag].P99; lag > maxLagMillis {
			warnings = append(warnings, fmt.Sprintf("shard %d was saturated in step %d: "+
				"latencies include its own delay of %.0f ms (p99); add CPUs or shards", r.opts.Shard.Index, i+1, lag))
		}
		var throttled []string
		for _, name := range step.Ops.Names() {
			op := step.Ops[name]
			if float64(op.Throttled) > maxThrottled*float64(op.Count) && !strings.HasPrefix(name, noisyPrefix) {
				throttled = append(throttled, fmt.Sprintf("%d of %d %s", op.Throttled, op.Count, name))
			}
		}
		if throttled != nil {
			warnings = append(warnings, fmt.Sprintf("shard %d was throttled in step %d (%s): "+
				"the relay did not serve the full load", r.opts.Shard.Index, i+1, strings.Join(throttled, ", ")))
		}
	}
	return warnings
}

// step ramps up and holds. The schedule covers all shards, so that their steps are equally long.
func (r *run) step(ctx context.Context, index int, start func(scenario.Member, time.Time)) report.Step {
	plan := r.Ramp[index]
	members := r.Added(index)
	step := report.Step{Users: plan.Users, Start: r.elapsed()}
	due := time.Now()
	for _, m := range members {
		if r.opts.Shard.Runs(m) && r.sleepUntil(ctx, due) {
			start(m, due)
		}
		due = due.Add(scenario.Seconds(1 / r.Population.ConnectRate).Duration())
	}
	if r.sleepUntil(ctx, due) && plan.ReconnectAll {
		for _, h := range r.humans {
			offer(h.storm, due)
		}
	}
	step.HoldStart = r.elapsed()
	step.Clients = int(r.clients.Load())
	if !r.sleepUntil(ctx, due.Add(plan.Hold.Duration())) {
		step.AbortReason = "interrupted"
	}
	return r.finish(step)
}

func (r *run) start(ctx context.Context, m scenario.Member, due time.Time) {
	r.clients.Add(1)
	u := newUser(r, m)
	switch m.Role {
	case scenario.Agent:
		r.spawn(func() { runAgent(ctx, u, due) })
	case scenario.HotAuthor:
		r.spawn(func() { startHotAuthor(ctx, u) })
	default:
		h := newHuman(u)
		r.humans = append(r.humans, h)
		r.spawn(func() { h.live(ctx, due) })
	}
}

func (r *run) shutdown(ctx context.Context, kill context.CancelCauseFunc) report.Step {
	step := report.Step{Start: r.elapsed()}
	grace := time.AfterFunc(gracePeriod, func() { kill(errUnfinished) })
	r.work.Wait()
	if !grace.Stop() && !r.Abort.TolerateOverload {
		step.AbortReason = fmt.Sprintf("clients were still busy after %s and were canceled", gracePeriod)
	}
	for cutoff := time.Now(); r.ledger.expire(cutoff) && ctx.Err() == nil; {
		lifecycle.Sleep(ctx, expiryInterval)
	}
	kill(errUnfinished)
	r.readers.Wait()
	r.ledger.expire(time.Now())
	return r.finish(step)
}

// finish fills in a step's results and applies the abort rules.
func (r *run) finish(step report.Step) report.Step {
	step.End = r.elapsed()
	step.Deliveries = r.ledger.take()
	step.Ops, step.Failures = r.recorder.takeStep()
	if crash := r.crash.Swap(nil); crash != nil {
		step.AbortReason = *crash
	}
	step.AbortReason = cmp.Or(step.AbortReason, exceeded(step, r.Abort))
	return step
}

// exceeded describes the limits that step exceeds, if any.
func exceeded(step report.Step, limits scenario.Abort) string {
	var reasons []string
	if step.Lost > 0 {
		reasons = append(reasons, fmt.Sprintf("%d deliveries were lost", step.Lost))
	}
	for _, name := range step.Ops.Names() {
		if name == report.OpLag || strings.HasPrefix(name, noisyPrefix) {
			continue
		}
		op := step.Ops[name]
		if limits.TolerateOverload {
			op.Errors -= op.Overloaded
		} else if op.P99 > limits.MaxP99 {
			reasons = append(reasons, fmt.Sprintf("%s p99 is %.0f ms, above abort.max_p99_ms", name, op.P99))
		}
		if float64(op.Errors) > limits.MaxErrorRate*float64(op.Count) {
			reasons = append(reasons,
				fmt.Sprintf("%s failed %d of %d times, above abort.max_error_rate", name, op.Errors, op.Count))
		}
	}
	return strings.Join(reasons, "; ")
}

// neverSucceeded distinguishes a broken relay from a slow one. It describes a frequent operation
// that always failed, if there is one. A client that reconnected with failed requests does not
// count, because those requests are operations of their own.
func neverSucceeded(total report.Step) string {
	const minAttempts = 20
	for _, name := range total.Ops.Names() {
		op := total.Ops[name]
		incomplete := total.Failures[name+": "+errIncomplete.Error()]
		if op.Count >= minAttempts && op.Errors-incomplete == op.Count {
			return fmt.Sprintf("%s failed all %d times", name, op.Count)
		}
	}
	return ""
}

// sample builds the timeline until ctx is done.
func (r *run) sample(ctx context.Context) (timeline []report.Sample, warnings []string) {
	sampler := usage.Sampler{Sources: r.opts.Processes}
	_, err := sampler.Sample(ctx)
	for at := SampleInterval; lifecycle.Sleep(ctx, at-time.Since(r.started)); at += SampleInterval {
		if err != nil && warnings == nil {
			warnings = []string{"resource usage is incomplete: " + err.Error()}
		}
		sample := report.Sample{End: at.Seconds(), Ops: r.recorder.takeSample()}
		sample.Usage, err = sampler.Sample(ctx)
		timeline = append(timeline, sample)
		if r.opts.OnSample != nil {
			r.opts.OnSample(sample, int(r.clients.Load()))
		}
	}
	return timeline, warnings
}

func (r *run) elapsed() float64 { return time.Since(r.started).Seconds() }

// sleepUntil reports whether due arrived before ctx ended, and records how late it woke up.
func (r *run) sleepUntil(ctx context.Context, due time.Time) bool {
	if !lifecycle.Sleep(ctx, time.Until(due)) || ctx.Err() != nil {
		return false
	}
	r.recorder.record(report.OpLag, time.Since(due), nil)
	return true
}

// spawn runs client code in a goroutine.
func (r *run) spawn(fn func()) {
	r.work.Go(func() {
		defer r.catchPanic()
		fn()
	})
}

// catchPanic fails the current step instead of losing the report. It must be deferred.
func (r *run) catchPanic() {
	if v := recover(); v != nil {
		r.crash.CompareAndSwap(nil, new(fmt.Sprintf("a client panicked: %v\n%s", v, debug.Stack())))
	}
}

// outliveStop returns a context that ignores the cancellation of ctx and ends with the grace
// period.
func (r *run) outliveStop(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unregister := context.AfterFunc(r.killed, func() { cancel(errUnfinished) })
	return ctx, func() {
		unregister()
		cancel(nil)
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
