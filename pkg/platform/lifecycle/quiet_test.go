package lifecycle_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// secondsOfRuns runs job every second for half a minute, and returns when it ran. quiet gets the current second.
func secondsOfRuns(t *testing.T, job lifecycle.Job, quiet func(second int) bool) (runs []int) {
	t.Helper()
	start := time.Now()
	second := func() int { return int(time.Since(start) / time.Second) }
	job.Interval = time.Second
	job.Step = lifecycle.Once(func(context.Context) error {
		runs = append(runs, second())
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), 29500*time.Millisecond)
	defer cancel()
	ctx = lifecycle.WithQuiet(ctx, func() bool { return quiet(second()) })
	lifecycle.RunJobs(ctx, "test", slog.New(slog.DiscardHandler), nil, job)
	return runs
}

func always(int) bool { return true }

func TestRunJobs_BackOffWhileQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quiet := func(second int) bool { return second < 13 || second > 15 }
		require.Equal(t, []int{0, 10, 13, 14, 15, 25}, secondsOfRuns(t, lifecycle.Job{BacksOff: true}, quiet))
	})
	synctest.Test(t, func(t *testing.T) {
		require.Len(t, secondsOfRuns(t, lifecycle.Job{}, always), 30, "a job must ask to back off")
	})
}

func TestRunJobs_MeetDeadlinesWhileQuiet(t *testing.T) {
	for due := 1; due < 30; due++ {
		synctest.Test(t, func(t *testing.T) {
			deadline := time.Now().Add(time.Duration(due) * time.Second)
			job := lifecycle.Job{BacksOff: true, DueWithin: func(_ context.Context, d time.Duration) (bool, error) {
				return time.Until(deadline) >= 0 && time.Until(deadline) <= d, nil
			}}
			runs := secondsOfRuns(t, job, always)
			require.Contains(t, runs, due)
			require.Less(t, len(runs), 16)
		})
	}
	synctest.Test(t, func(t *testing.T) {
		job := lifecycle.Job{BacksOff: true, DueWithin: func(context.Context, time.Duration) (bool, error) {
			return false, errors.New("unavailable")
		}}
		require.Len(t, secondsOfRuns(t, job, always), 30, "a deadline may be near")
	})
}

func TestOnTick_EndsOnASecondAndNeverLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lifecycle.Sleep(t.Context(), 300*time.Millisecond) // the clock starts on a tick
		for d, want := range map[time.Duration]time.Duration{
			-time.Second: -time.Second, 100 * time.Millisecond: 100 * time.Millisecond,
			time.Second: 700 * time.Millisecond, 2500 * time.Millisecond: 1700 * time.Millisecond,
		} {
			require.Equal(t, want, lifecycle.OnTick(d))
		}
	})
}

func TestTicker_HurriesOnlyForWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ticker := lifecycle.NewTicker(250 * time.Millisecond)
		var work atomic.Int32
		time.AfterFunc(2100*time.Millisecond, func() {
			work.Store(2)
			ticker.Hurry()
		})
		var ticks []int64
		for range 6 {
			<-ticker.C()
			ticker.Rest()
			ticks = append(ticks, time.Since(start).Milliseconds())
			if work.Add(-1) > 0 {
				ticker.Hurry()
			}
		}
		require.Equal(t, []int64{250, 1000, 2000, 2250, 2500, 3000}, ticks)
	})
}
