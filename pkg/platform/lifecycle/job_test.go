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
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
)

// runJobs runs jobs for two hours and returns their failures by name.
func runJobs(t *testing.T, jobs ...lifecycle.Job) map[string]int64 {
	t.Helper()
	reader := sdkmetric.NewManualReader()
	meter := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
	defer cancel()
	lifecycle.RunJobs(ctx, "test", slog.New(slog.DiscardHandler), meter, jobs...)
	require.Error(t, ctx.Err(), "a service must not return before shutdown")
	var data metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &data))
	failures := map[string]int64{}
	for _, point := range data.ScopeMetrics[0].Metrics[0].Data.(metricdata.Sum[int64]).DataPoints {
		name, _ := point.Attributes.Value("name")
		failures[name.AsString()] = point.Value
	}
	return failures
}

func TestRunJobs_RepeatsRetriesAndWakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const retry = 5 * time.Second
		start := time.Now()
		wake := lifecycle.NewTrigger()
		var runs []time.Duration
		j := lifecycle.Job{Name: "a", Interval: time.Hour, Wake: wake.Fired, Step: func(context.Context) (bool, error) {
			runs = append(runs, time.Since(start))
			switch len(runs) {
			case 2:
				return true, errors.New("unavailable")
			case 5:
				panic("bug")
			}
			return len(runs) == 1, nil
		}}
		time.AfterFunc(time.Minute, wake.Fire)
		require.Equal(t, map[string]int64{"test.a": 2}, runJobs(t, j))
		require.Equal(t, []time.Duration{
			0, 0, retry, time.Minute, time.Minute + time.Hour, time.Minute + time.Hour + retry,
		}, runs)
	})
}

func TestRunJobs_CountsTimeoutsButNotShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var ends []time.Duration
		hang := lifecycle.Once(func(ctx context.Context) error {
			<-ctx.Done()
			ends = append(ends, time.Since(start))
			return ctx.Err()
		})
		failures := runJobs(t, lifecycle.Job{
			Name: "a", Interval: time.Hour, Delay: 10 * time.Minute, Timeout: time.Hour, Retry: time.Minute, Step: hang,
		})
		require.Equal(t, []time.Duration{70 * time.Minute, 2 * time.Hour}, ends)
		require.Equal(t, map[string]int64{"test.a": 1}, failures)
	})
}

func TestRunJobs_SkipsDisabledJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := lifecycle.Once(func(context.Context) error { return errors.New("ran") })
		require.Equal(t, map[string]int64{"test.a": 0}, runJobs(t, lifecycle.Job{Name: "a", Step: fail}))
	})
}

func TestRunJobs_RunsRarelyOnStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 41500*time.Millisecond)
		defer cancel()
		var seconds []float64
		lifecycle.RunJobs(ctx, "test", slog.New(slog.DiscardHandler), nil, lifecycle.Job{
			Interval: time.Second, Standby: func() bool { return time.Since(start) < 40*time.Second },
			Step: func(context.Context) (bool, error) {
				seconds = append(seconds, time.Since(start).Seconds())
				return false, nil
			},
		})
		require.Equal(t, []float64{0, 30, 40, 41}, seconds)
	})
}

func TestRunJobs_UnderATestsControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(jobtest.Control(t.Context(), t))
		defer cancel()
		var runs, pages atomic.Int64
		wake := lifecycle.NewTrigger()
		go lifecycle.RunJobs(ctx, "test", slog.New(slog.DiscardHandler), nil, lifecycle.Job{
			Name: "a", Interval: time.Second, Wake: wake.Fired, Step: func(context.Context) (bool, error) {
				runs.Add(1)
				return pages.Add(-1) > 0, nil
			},
		})
		lifecycle.Sleep(ctx, time.Hour+time.Millisecond)
		require.EqualValues(t, 1, runs.Load(), "only at startup")

		wake.Fire()
		synctest.Wait()
		require.EqualValues(t, 2, runs.Load())

		pages.Store(3)
		require.NoError(t, jobtest.Settle(t))
		require.EqualValues(t, 5, runs.Load())

		done := jobtest.Await(t)
		lifecycle.Sleep(ctx, 2500*time.Millisecond)
		done()
		lifecycle.Sleep(ctx, time.Hour)
		require.EqualValues(t, 7, runs.Load())
	})
}
