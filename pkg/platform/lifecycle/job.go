package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
)

const (
	defaultJobTimeout = 30 * time.Second
	defaultJobRetry   = 5 * time.Second
	// standbyIntervals is how rarely a job runs on standby. It must still run, because the replica that has
	// the job may be unable to reach the database.
	standbyIntervals = 30
)

// Step does a bounded amount of work and reports whether to run again immediately.
type Step func(ctx context.Context) (more bool, err error)

// Job is a maintenance task that runs at startup and then periodically. Any replica may run any job,
// so steps coordinate through the database.
type Job struct {
	// Name is unique within the service.
	Name string
	// Interval is the delay between runs, which [OnTick] can shorten. 0 disables the job.
	Interval time.Duration
	Step     Step
	// Timeout limits one step (default 30 s).
	Timeout time.Duration
	// Retry is the delay after a failed step (default 5 s), up to Interval.
	Retry time.Duration
	// Delay postpones the first run, by up to Interval.
	Delay time.Duration
	// Wake, if set, is called before each step. Its channel starts the next run early.
	Wake func() <-chan struct{}
	// Local marks a job that every replica needs for itself, such as one that sets a gauge.
	Local bool
	// Standby, if set, reports whether another replica has the job; see replicas.Set.Divide. This replica then
	// runs it only at startup, when woken, after a failure, and every 30 intervals.
	Standby func() bool
	// BacksOff marks a job whose work follows a commit of ingest. While the relay is [Quiet], it runs only every
	// QuietInterval.
	BacksOff bool
	// DueWithin, if set, reports whether stored work falls due within a time, which suspends BacksOff.
	DueWithin func(context.Context, time.Duration) (bool, error)
	// Paused, if set, reports whether intervals do not count. The job still runs at startup, when woken and after
	// a failure.
	Paused func() bool
}

// JobHook changes a job before it starts. ctx is canceled when the job must stop.
type JobHook func(ctx context.Context, job Job) Job

type jobHookKey struct{}

// WithJobHook returns a context under which RunJobs passes each job through hook. Package jobtest uses it.
func WithJobHook(ctx context.Context, hook JobHook) context.Context {
	return context.WithValue(ctx, jobHookKey{}, hook)
}

// RunJobs runs jobs concurrently until ctx is done. A step that fails, times out or panics is logged,
// counted in apiary_job_failures_total under the name "service.job", and retried. meter may be nil.
func RunJobs(ctx context.Context, service string, log *slog.Logger, meter metric.Meter, jobs ...Job) {
	if meter == nil {
		meter = noop.Meter{}
	}
	// This call fails only for an invalid instrument name.
	failures, _ := meter.Int64Counter("apiary_job_failures_total",
		metric.WithDescription("Steps of periodic jobs that failed, timed out or panicked."))
	var running sync.WaitGroup
	for _, j := range jobs {
		if hook, ok := ctx.Value(jobHookKey{}).(JobHook); ok {
			j = hook(ctx, j)
		}
		name := metric.WithAttributes(attribute.String("name", service+"."+j.Name))
		failures.Add(ctx, 0, name) // so that an alert on the increase sees the first failure
		running.Go(func() { j.run(ctx, log, func() { failures.Add(ctx, 1, name) }) })
	}
	running.Wait()
	<-ctx.Done() // all jobs may be disabled
}

// run runs the job until ctx is done.
func (j Job) run(ctx context.Context, log *slog.Logger, failed func()) {
	Sleep(ctx, min(j.Delay, j.Interval))
	for j.Interval > 0 && ctx.Err() == nil {
		var wake <-chan struct{}
		if j.Wake != nil {
			wake = j.Wake()
		}
		stepCtx, cancel := context.WithTimeout(ctx, cmp.Or(j.Timeout, defaultJobTimeout))
		var more bool
		err := CatchPanic(ctx, log, func() (err error) {
			more, err = j.Step(stepCtx)
			return err
		})
		cancel()
		if err != nil && ctx.Err() == nil {
			failed()
			log.LogAttrs(ctx, slog.LevelWarn, "maintenance job failed, retrying",
				slog.String("job", j.Name), slog.Any("error", err))
			sleepOrWake(ctx, min(j.Interval, cmp.Or(j.Retry, defaultJobRetry)), wake)
		} else if !more {
			j.awaitNextRun(ctx, wake)
		}
	}
}

func (j Job) awaitNextRun(ctx context.Context, wake <-chan struct{}) {
	latest := time.Now().Add(QuietInterval)
	// Only a commit adds a deadline, and that ends the quiet, so one answer serves the whole wait.
	hasDeadline := sync.OnceValue(func() bool { return j.hasDeadline(ctx, time.Until(latest)) })
	for intervals := 0; sleepOrWake(ctx, OnTick(j.Interval), wake); {
		if j.Paused != nil && j.Paused() {
			continue
		}
		intervals++
		switch {
		case intervals == standbyIntervals:
			return
		case j.Standby != nil && j.Standby():
		case !j.BacksOff || !Quiet(ctx) || time.Until(latest) < j.Interval || hasDeadline():
			return
		}
	}
}

// hasDeadline is true if it cannot tell, so that the step runs and reports the failure.
func (j Job) hasDeadline(ctx context.Context, within time.Duration) bool {
	if j.DueWithin == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, j.Interval)
	defer cancel()
	due, err := j.DueWithin(ctx, within)
	return due || err != nil
}

// sleepOrWake reports whether d has passed before wake delivered or ctx was done.
func sleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-time.After(d):
		return true
	case <-wake:
	case <-ctx.Done():
	}
	return false
}

// Once returns a step that calls fn once per run.
func Once(fn func(context.Context) error) Step {
	return func(ctx context.Context) (bool, error) { return false, fn(ctx) }
}

// Sequence returns a step that runs all of steps in order, even if some fail. Unlike separate jobs,
// they use only one database connection at a time.
func Sequence(steps ...Step) Step {
	return func(ctx context.Context) (more bool, err error) {
		for _, s := range steps {
			stepMore, stepErr := s(ctx)
			more = more || stepMore
			err = errors.Join(err, stepErr)
		}
		return more, err
	}
}

// PageFunc processes up to limit items and returns how many it found.
type PageFunc func(ctx context.Context, limit int) (int, error)

// WhileFull returns a step that repeats as long as fn fills its page.
func WhileFull(limit int, fn PageFunc) Step {
	return func(ctx context.Context) (bool, error) {
		n, err := fn(ctx, limit)
		return n >= limit, err
	}
}

// UntilEmpty returns a step that repeats until fn finds nothing.
func UntilEmpty(limit int, fn PageFunc) Step {
	return func(ctx context.Context) (bool, error) {
		n, err := fn(ctx, limit)
		return n > 0, err
	}
}

// Trigger wakes a job. Create it with NewTrigger, and set Job.Wake to its Fired method.
type Trigger chan struct{}

// NewTrigger returns a Trigger that has not fired.
func NewTrigger() Trigger { return make(Trigger, 1) }

// Fire starts the job's next run early. It does not block.
func (t Trigger) Fire() {
	select {
	case t <- struct{}{}:
	default:
	}
}

// Fired returns the channel that receives after Fire.
func (t Trigger) Fired() <-chan struct{} { return t }
