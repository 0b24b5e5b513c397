package bystander

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

var errRefused = errors.New("refused")

// answer returns an operation that takes d, and ignores its timeout.
func answer(name string, d time.Duration, err error) Operation {
	return Operation{Name: name, Do: func(ctx context.Context) error {
		lifecycle.Sleep(ctx, d)
		return err
	}}
}

func TestStop_WaitsForRequestsAndCountsOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reported := make(chan error, 10)
		cfg := Config{Pause: time.Second, Timeout: Deadline, OnError: func(err error) { reported <- err }}
		b := Start(t.Context(), cfg,
			answer("slow", 2*time.Second, nil), answer("refused", 2*time.Second, errRefused), answer("hung", time.Hour, nil))
		<-time.After(4 * time.Second) // during the second requests
		stats := b.Stop()
		twice := []time.Duration{2 * time.Second, 2 * time.Second}
		require.Equal(t, twice, stats[0].Latencies)
		require.Zero(t, stats[0].Failed+stats[0].Hung)
		require.Equal(t, Stats{Name: "refused", Latencies: twice, Failed: 2, LastError: errRefused}, stats[1])
		require.Equal(t, Stats{Name: "hung", Latencies: []time.Duration{Deadline}, Hung: 1}, stats[2])
		require.Len(t, reported, 3)
		require.EqualError(t, <-reported, "refused: refused")
		require.ErrorIs(t, <-reported, errRefused)
		require.ErrorIs(t, <-reported, context.DeadlineExceeded)
		require.Equal(t, stats, b.Stop())
	})
}

func TestAwaitSuccess_IgnoresRequestsThatStartedEarlier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		b := Start(t.Context(), Config{Pause: time.Second}, Operation{Name: "query", Do: func(ctx context.Context) error {
			if broken.Load() {
				return errRefused
			}
			lifecycle.Sleep(ctx, 5*time.Second)
			return nil
		}})
		<-time.After(time.Second / 2)
		broken.Store(true)
		require.EqualError(t, b.AwaitSuccess(t.Context(), time.Minute), "query: refused")
		broken.Store(false)
		require.NoError(t, b.AwaitSuccess(t.Context(), time.Minute))
		stats := b.Stop()
		require.True(t, stats[0].Recovered)
		require.Equal(t, 5500*time.Millisecond, stats[0].RecoveredAfter)
	})
}

func TestAbort_CancelsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		Start(t.Context(), Config{Pause: time.Second}, answer("hung", time.Hour, nil)).Abort()
		require.Zero(t, time.Since(start))
	})
}
