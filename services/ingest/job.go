package ingest

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/panics"
)

const (
	// jobTimeout limits one step of a job.
	jobTimeout = 30 * time.Second
	// jobRetry is the default delay after a failed step.
	jobRetry = 5 * time.Second
)

// step does a bounded amount of work and reports whether to run again immediately.
type step func(ctx context.Context) (more bool, err error)

// job is a maintenance task that runs at startup and then periodically. Every replica runs every
// job, so steps coordinate through the database.
type job struct {
	name string
	// interval is the delay between runs. 0 disables the job.
	interval time.Duration
	step     step
	// retry overrides jobRetry.
	retry time.Duration
	// timeout overrides jobTimeout.
	timeout time.Duration
	// wake, if set, is called before each step. Its channel starts the next run early.
	wake func() <-chan struct{}
}

// run runs the job until ctx is done.
func (j job) run(ctx context.Context, log *slog.Logger) {
	for j.interval > 0 && ctx.Err() == nil {
		var wake <-chan struct{}
		if j.wake != nil {
			wake = j.wake()
		}
		stepCtx, cancel := context.WithTimeout(ctx, cmp.Or(j.timeout, jobTimeout))
		var more bool
		err := panics.Catch(ctx, log, func() (err error) {
			more, err = j.step(stepCtx)
			return err
		})
		cancel()
		delay := j.interval
		if err != nil && ctx.Err() == nil {
			log.LogAttrs(ctx, slog.LevelWarn, "maintenance job failed, retrying",
				slog.String("job", j.name), slog.Any("error", err))
			delay = min(delay, cmp.Or(j.retry, jobRetry))
		} else if more {
			continue
		}
		select {
		case <-time.After(delay):
		case <-wake:
		case <-ctx.Done():
		}
	}
}

// sequence returns a step that runs all of steps in order, even if some fail. Unlike separate jobs,
// they use only one database connection at a time.
func sequence(steps ...step) step {
	return func(ctx context.Context) (more bool, err error) {
		for _, s := range steps {
			stepMore, stepErr := s(ctx)
			more = more || stepMore
			err = errors.Join(err, stepErr)
		}
		return more, err
	}
}

// pageFunc processes up to limit items and returns how many it found.
type pageFunc func(ctx context.Context, limit int) (int, error)

// whileFull returns a step that repeats as long as fn fills its page.
func whileFull(limit int, fn pageFunc) step {
	return func(ctx context.Context) (bool, error) {
		n, err := fn(ctx, limit)
		return n >= limit, err
	}
}

// untilEmpty returns a step that repeats until fn finds nothing.
func untilEmpty(limit int, fn pageFunc) step {
	return func(ctx context.Context) (bool, error) {
		n, err := fn(ctx, limit)
		return n > 0, err
	}
}

// trigger wakes a job. It must have a capacity of 1.
type trigger chan struct{}

func (t trigger) fire() {
	select {
	case t <- struct{}{}:
	default:
	}
}

func (t trigger) fired() <-chan struct{} { return t }
