// Package jobtest lets a test decide when periodic jobs run, so that none starts during an assertion.
//
// A job of a service that runs under [Control] still runs at startup, when it is woken and after a failure.
// Otherwise it runs only in [Settle], or while the test waits for its effect in [Await] or [Eventually].
// A subtest also controls the jobs of its parents.
package jobtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	// patience is how long a wait lasts before it lets jobs run. Most waits are for a delivery, and end sooner.
	patience = 250 * time.Millisecond
	// maxInterval excludes housekeeping from Settle, such as the hourly verification of all audit logs.
	maxInterval = time.Minute
)

// scope holds the jobs of the services that one test or subtest has started.
type scope struct {
	test  string
	waits atomic.Int64

	mu   sync.Mutex
	jobs []func() error
}

var (
	scopesMu sync.Mutex
	scopes   []*scope
)

// Control returns a context under which a service's periodic jobs are controlled by tb and its subtests.
func Control(ctx context.Context, tb testing.TB) context.Context {
	tb.Helper()
	s := &scope{test: tb.Name()}
	scopesMu.Lock()
	defer scopesMu.Unlock()
	scopes = append(scopes, s)
	tb.Cleanup(func() {
		scopesMu.Lock()
		defer scopesMu.Unlock()
		scopes = slices.DeleteFunc(scopes, func(other *scope) bool { return other == s })
	})
	return lifecycle.WithJobHook(ctx, s.adopt)
}

// scopesOf returns the scopes of tb and of its parents.
func scopesOf(tb testing.TB) (found []*scope) {
	tb.Helper()
	scopesMu.Lock()
	defer scopesMu.Unlock()
	for _, s := range scopes {
		if strings.HasPrefix(tb.Name()+"/", s.test+"/") {
			found = append(found, s)
		}
	}
	return found
}

// adopt pauses a job, and records how to settle it. ctx ends when the job's service stops.
func (s *scope) adopt(ctx context.Context, job lifecycle.Job) lifecycle.Job {
	var running sync.Mutex
	step := job.Step
	job.Step = func(ctx context.Context) (bool, error) {
		running.Lock()
		defer running.Unlock()
		return step(ctx)
	}
	job.BacksOff = false // a test that moves a deadline in the database announces nothing
	job.Paused = func() bool { return s.waits.Load() == 0 }
	if job.Interval == 0 || job.Interval > maxInterval && job.Wake == nil {
		return job
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jobs = append(s.jobs, func() error {
		for more := true; more && ctx.Err() == nil; {
			var err error
			more, err = job.Step(ctx)
			if err != nil && ctx.Err() == nil {
				return fmt.Errorf("job %s: %w", job.Name, err)
			}
		}
		return nil
	})
	return job
}

// Settle runs each job until it has nothing left to do, and returns the jobs' errors. It leaves out a job whose
// interval exceeds a minute, unless something can wake it.
func Settle(tb testing.TB) (err error) {
	tb.Helper()
	for _, s := range scopesOf(tb) {
		s.mu.Lock()
		jobs := slices.Clone(s.jobs)
		s.mu.Unlock()
		for _, settle := range jobs {
			err = errors.Join(err, settle())
		}
	}
	return err
}

// Await lets the jobs run at their intervals until the caller calls done. For example, a test that waits for
// a reminder starts with "defer jobtest.Await(t)()".
func Await(tb testing.TB) (done func()) {
	tb.Helper()
	found := scopesOf(tb)
	add := func(delta int64) {
		for _, s := range found {
			s.waits.Add(delta)
		}
	}
	start := time.AfterFunc(patience, func() { add(1) })
	return func() {
		if !start.Stop() {
			add(-1)
		}
	}
}

// Eventually is require.Eventually, during which the jobs run.
func Eventually(tb testing.TB, condition func() bool, timeout, interval time.Duration, msgAndArgs ...any) {
	tb.Helper()
	defer Await(tb)()
	require.Eventually(tb, condition, timeout, interval, msgAndArgs...)
}

// EventuallyWithT is require.EventuallyWithT, during which the jobs run.
func EventuallyWithT(
	tb testing.TB, condition func(*assert.CollectT), timeout, interval time.Duration, msgAndArgs ...any,
) {
	tb.Helper()
	defer Await(tb)()
	require.EventuallyWithT(tb, condition, timeout, interval, msgAndArgs...)
}
