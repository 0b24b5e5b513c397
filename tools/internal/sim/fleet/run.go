// Package fleet runs the simulated clients of a scenario and measures their operations.
//
// Load is open loop: operations start on a schedule, whether or not earlier ones have completed,
// and latency is measured from the scheduled time.
package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

// OpDeliver measures the time from sending a message to its arrival, per subscriber.
const OpDeliver = "deliver"

const opTyping = "typing"

// SampleInterval is the resolution of a report's timeline.
const SampleInterval = 5 * time.Second

const (
	// gracePeriod is the time that operations in flight have to complete after the run stops.
	gracePeriod    = 15 * time.Second
	expiryInterval = 250 * time.Millisecond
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

// Fleet is the running clients of a scenario. Unless a method says otherwise, it is for one goroutine.
type Fleet struct {
	*scenario.Scenario
	opts     Options
	started  time.Time
	recorder *recorder
	ledger   *ledger
	rosters  [][][]*scenario.Member
	pubKeys  sync.Map // a cache of the humans' public keys, by index
	roots    sync.Map // see user.roots
	humans   []*human
	clients  atomic.Int64
	visitors atomic.Int64
	burst    burstTally
	crash    atomic.Pointer[string] // the first panic, or other failure of the generator itself

	// work counts the goroutines that must end within the grace period. Socket readers outlive it to
	// receive the last deliveries.
	work, readers sync.WaitGroup
	// background counts the goroutines that sample the timeline and expire deliveries.
	background sync.WaitGroup
	// running is canceled to start no more operations. killed is canceled to end the remaining ones and
	// close all sockets.
	running, killed context.Context
	stop, kill      context.CancelCauseFunc
	result          *report.Report
}

// Run executes the ramp until it ends, a step exceeds a limit or ctx is canceled. It then waits for
// operations and deliveries in flight. Use [report.Report.Err] to check the outcome.
func Run(ctx context.Context, s *scenario.Scenario, opts Options) *report.Report {
	r := Start(ctx, s, opts)
	for i := range s.Ramp {
		if step := r.Step(ctx, i); step.AbortReason != "" || step.Overload != "" {
			break
		}
	}
	return r.Stop() //nolint:contextcheck // the shutdown outlives ctx
}

// Start returns a fleet without clients, for a caller that acts between the steps. The caller must call Stop.
func Start(ctx context.Context, s *scenario.Scenario, opts Options) *Fleet {
	opts.Shard.Count = max(1, opts.Shard.Count)
	running, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	killed, kill := context.WithCancelCause(context.WithoutCancel(ctx))
	r := &Fleet{
		Scenario: s, opts: opts, rosters: s.Rosters(), started: time.Now(),
		running: running, stop: stop, killed: killed, kill: kill,
		recorder: newRecorder(), ledger: newLedger(s.Abort.DeliveryTimeout.Duration()),
	}
	r.result = &report.Report{
		Version: report.Version, RunID: s.RunID, Defaults: string(s.Defaults), Workload: s.Workload(),
		Started: r.started, Shards: []int{opts.Shard.Index}, ShardCount: opts.Shard.Count,
	}
	r.background.Go(func() { r.result.Timeline, r.result.Warnings = r.sample(running) })
	r.background.Go(func() {
		for lifecycle.Sleep(running, expiryInterval) {
			r.ledger.expire(time.Now())
		}
	})
	r.background.Go(func() {
		if err := r.watchLag(running); err != nil {
			r.crash.CompareAndSwap(nil, new("measure the generator's lag: "+err.Error()))
		}
	})
	if s.Search.Visibility.Rate > 0 && opts.Shard.Index == 0 {
		r.spawn(func() { r.probeVisibility(running) })
	}
	return r
}

// Stop waits for the operations and deliveries in flight, disconnects the clients and returns all steps.
func (r *Fleet) Stop() *report.Report {
	result := r.result
	r.stop(errAbandoned)
	result.Shutdown = r.shutdown(r.killed, r.kill)
	r.background.Wait()
	if r.fatalLimits().TolerateOverload && result.Err() == nil {
		result.Shutdown.AbortReason = neverSucceeded(result.Total())
	}
	result.Warnings = append(result.Warnings, r.warnings(result.Steps)...)
	return result
}

// During adds a step that starts no clients, and that lasts until work returns.
func (r *Fleet) During(work func()) report.Step {
	step := report.Step{Start: r.elapsed(), HoldStart: r.elapsed(), Clients: int(r.clients.Load())}
	work()
	step = r.finish(step, r.fatalLimits())
	r.result.Steps = append(r.result.Steps, step)
	return step
}

// warnings describes the steps whose results are misleading, because the relay throttled the load.
func (r *Fleet) warnings(steps []report.Step) (warnings []string) {
	for i, step := range steps {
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

// Step ramps up and holds. The schedule covers all shards, so that their steps are equally long.
func (r *Fleet) Step(ctx context.Context, index int) report.Step {
	plan := r.Ramp[index]
	step := report.Step{Users: plan.Users, Start: r.elapsed(), Burst: plan.Burst}
	begin := r.rampUp
	if plan.Burst == scenario.Morning {
		begin = r.beginMorning
	}
	due, err := begin(ctx, r.Added(index))
	if err != nil && r.Abort.FindCapacity {
		step.Overload = err.Error()
	} else if err != nil {
		step.AbortReason = err.Error()
	}
	if plan.Burst == scenario.Announcement {
		due = r.nextSample(due)
		r.announce(r.running, due) //nolint:contextcheck // the responses can outlive the step
	}
	if sleepUntil(ctx, due) && plan.ReconnectAll {
		for _, h := range r.humans {
			offer(h.storm, due)
		}
	}
	step.HoldStart = r.elapsed()
	step.Clients = int(r.clients.Load())
	if !sleepUntil(ctx, due.Add(plan.Hold.Duration())) {
		step.AbortReason = "interrupted"
	}
	limits := r.fatalLimits()
	if index+1 < len(r.Ramp) && r.Ramp[index+1].Burst != "" && plan.Burst == "" {
		limits.MaxP99 = math.Inf(1) // the step only brings the burst's company online
		limits.MaxP95 = 0
	}
	if plan.Burst != "" {
		step.BurstPeople, step.BurstEnd = r.burst.take()
	}
	step = r.finish(step, limits)
	if !r.Abort.FindCapacity {
		step.AbortReason = cmp.Or(step.AbortReason, slowDelivery(step, plan))
	} else if plan.MaxDeliveryP99 > 0 {
		step.Measured = true
		// The generator's lag comes first, because it makes the latencies meaningless.
		step.Overload = cmp.Or(step.Overload, exceeded(step, r.Abort), slowDelivery(step, plan), refusedTyping(step))
	}
	r.result.Steps = append(r.result.Steps, step)
	return step
}

// rampUp starts members at the scenario's rate, and returns when the hold is due.
func (r *Fleet) rampUp(ctx context.Context, members []scenario.Member) (time.Time, error) {
	due := time.Now()
	rate := r.Population.ConnectRate
	if r.Population.RatePerShard {
		rate *= float64(r.opts.Shard.Count)
	}
	for _, m := range members {
		if r.opts.Shard.Runs(m) && sleepUntil(ctx, due) {
			r.start(r.running, m, due) //nolint:contextcheck // clients outlive the step
		}
		due = due.Add(scenario.Seconds(1 / rate).Duration())
	}
	if !r.Population.Preloaded {
		return due, nil
	}
	err := r.Settle(ctx, recoveryTimeout) // the hold measures a steady state, in which everybody is online
	return time.Now(), err
}

func (r *Fleet) start(ctx context.Context, m scenario.Member, due time.Time) {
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

func (r *Fleet) shutdown(ctx context.Context, kill context.CancelCauseFunc) report.Step {
	step := report.Step{Start: r.elapsed()}
	grace := time.AfterFunc(gracePeriod, func() {
		r.ledger.close()
		kill(errUnfinished)
	})
	r.work.Wait()
	if !grace.Stop() && !r.fatalLimits().TolerateOverload {
		step.AbortReason = fmt.Sprintf("clients were still busy after %s and were canceled", gracePeriod)
	}
	r.AwaitDeliveries(ctx)
	r.ledger.close()
	kill(errUnfinished)
	r.readers.Wait()
	limits := r.fatalLimits()
	limits.MaxP95 = 0 // the few operations that were still in flight are mostly slow ones
	return r.finish(step, limits)
}

// AwaitDeliveries waits until the messages that have been sent so far have arrived, or count as lost in the
// current step.
func (r *Fleet) AwaitDeliveries(ctx context.Context) {
	for cutoff := time.Now(); r.ledger.expire(cutoff) && ctx.Err() == nil; {
		lifecycle.Sleep(ctx, expiryInterval)
	}
	r.ledger.writeOff()
}

// finish fills in a step's results and applies the abort rules.
func (r *Fleet) finish(step report.Step, limits scenario.Abort) report.Step {
	step.End = r.elapsed()
	step.Deliveries = r.ledger.take()
	step.Ops, step.Failures = r.recorder.takeStep()
	if err := r.Crash(); err != nil {
		step.AbortReason = err.Error()
	}
	step.AbortReason = cmp.Or(step.AbortReason, exceeded(step, limits))
	return step
}

// fatalLimits returns the limits that fail the run. A search for the capacity is meant to overload
// the machine, which the generator may share with the relay.
func (r *Fleet) fatalLimits() scenario.Abort {
	limits := r.Abort
	if limits.FindCapacity {
		limits.TolerateOverload = true
		limits.MaxLag = math.Inf(1)
	}
	return limits
}

// slowDelivery describes a step's deliveries if they exceed the maximum of its plan.
func slowDelivery(step report.Step, plan scenario.Step) string {
	if p99 := step.Ops[OpDeliver].P99; plan.MaxDeliveryP99 > 0 && p99 > plan.MaxDeliveryP99 {
		return fmt.Sprintf("deliver p99 is %.0f ms, above the step's maximum", p99)
	}
	return ""
}

// refusedTyping describes a step's typing indicators if the relay refused most of them.
func refusedTyping(step report.Step) string {
	if op := step.Ops[opTyping]; 2*op.Throttled > op.Count {
		return fmt.Sprintf("%d of %d typing indicators were refused", op.Throttled, op.Count)
	}
	return ""
}

// exceeded describes the limits that step exceeds, if any.
func exceeded(step report.Step, limits scenario.Abort) string {
	var reasons []string
	if lag := step.Ops[report.OpLag].P99; lag > limits.MaxLag {
		reasons = append(reasons, fmt.Sprintf("the generator was the bottleneck: it ran %.0f ms late (p99), above "+
			"abort.max_generator_lag_ms; add CPUs or shards, or lower population.timed_fraction", lag))
	}
	if step.Lost > 0 {
		reasons = append(reasons, fmt.Sprintf("%d deliveries were lost", step.Lost))
	}
	if step.Late > 0 && !limits.TolerateOverload {
		reasons = append(reasons, fmt.Sprintf("%d deliveries took longer than abort.delivery_timeout_secs", step.Late))
	}
	for _, name := range step.Ops.Names() {
		// The apps of a morning wait and retry by design. One that never loads fails the run at its shutdown.
		if name == report.OpLag || strings.HasPrefix(name, noisyPrefix) || strings.HasPrefix(name, report.MorningPrefix) {
			continue
		}
		op := step.Ops[name]
		// Overload may delay a client's recovery, but must not spoil it.
		if limits.TolerateOverload && name != OpRecovery {
			op.Errors -= op.Overloaded
		}
		if reason := tooSlow(name, op, limits); reason != "" {
			reasons = append(reasons, reason)
		}
		if float64(op.Errors) > limits.MaxErrorRate*float64(op.Count) {
			reasons = append(reasons,
				fmt.Sprintf("%s failed %d of %d times, above abort.max_error_rate", name, op.Errors, op.Count))
		}
	}
	return strings.Join(reasons, "; ")
}

// tooSlow describes the latency limit that an operation exceeds, if any.
func tooSlow(name string, op report.Op, limits scenario.Abort) string {
	waitsForIndex := strings.HasPrefix(name, visibilityPrefix)
	switch {
	case limits.TolerateOverload:
	case waitsForIndex && op.P95 > limits.MaxVisibilityP95:
		return fmt.Sprintf("%s p95 is %.0f ms, above abort.max_visibility_p95_ms", name, op.P95)
	case waitsForIndex:
	case op.P99 > limits.MaxP99:
		return fmt.Sprintf("%s p99 is %.0f ms, above abort.max_p99_ms", name, op.P99)
	case limits.MaxP95 > 0 && op.P95 > limits.MaxP95:
		return fmt.Sprintf("%s p95 is %.0f ms, above abort.max_p95_ms", name, op.P95)
	}
	return ""
}

// neverSucceeded distinguishes a broken relay from a slow one. It describes a frequent operation
// that always failed, if there is one.
func neverSucceeded(total report.Step) string {
	const minAttempts = 20
	for _, name := range total.Ops.Names() {
		op := total.Ops[name]
		if op.Count >= minAttempts && op.Errors == op.Count {
			return fmt.Sprintf("%s failed all %d times", name, op.Count)
		}
	}
	return ""
}

// sample builds the timeline until ctx is done.
func (r *Fleet) sample(ctx context.Context) (timeline []report.Sample, warnings []string) {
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

func (r *Fleet) elapsed() float64 { return time.Since(r.started).Seconds() }

// sleepUntil reports whether due arrived before ctx ended.
func sleepUntil(ctx context.Context, due time.Time) bool {
	return lifecycle.Sleep(ctx, time.Until(due)) && ctx.Err() == nil
}

// spawn runs client code in a goroutine.
func (r *Fleet) spawn(fn func()) {
	r.work.Go(func() {
		defer r.catchPanic()
		fn()
	})
}

// Crash returns the first panic of a client or other failure of the generator itself, or nil.
func (r *Fleet) Crash() error {
	if crash := r.crash.Load(); crash != nil {
		return errors.New(*crash)
	}
	return nil
}

// catchPanic fails the current step instead of losing the report. It must be deferred.
func (r *Fleet) catchPanic() {
	if v := recover(); v != nil {
		r.crash.CompareAndSwap(nil, new(fmt.Sprintf("a client panicked: %v\n%s", v, debug.Stack())))
	}
}

// outliveStop returns a context that ignores the cancellation of ctx and ends with the grace
// period.
func (r *Fleet) outliveStop(ctx context.Context) (_ context.Context, release func()) {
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
