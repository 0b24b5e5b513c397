package ingest

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestJob_RepeatsRetriesAndWakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, wake := time.Now(), make(trigger, 1)
		var runs []time.Duration
		j := job{interval: time.Hour, wake: wake.fired, step: func(context.Context) (bool, error) {
			if runs = append(runs, time.Since(start)); len(runs) == 2 {
				return true, errors.New("unavailable")
			}
			if len(runs) == 5 {
				panic("bug")
			}
			return len(runs) == 1, nil
		}}
		time.AfterFunc(time.Minute, wake.fire)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		j.run(ctx, slog.New(slog.DiscardHandler))
		require.Equal(t, []time.Duration{
			0, 0, jobRetry, time.Minute, time.Minute + time.Hour, time.Minute + time.Hour + jobRetry,
		}, runs)
	})
}
