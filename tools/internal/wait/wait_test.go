package wait

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFor_ReturnsAtSuccessOrWithLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		check := func() error {
			calls++
			if calls < 5 {
				return fmt.Errorf("call %d", calls)
			}
			return nil
		}
		require.EqualError(t, For(t.Context(), 2*time.Second, 5*time.Second, check), "call 3")
		require.NoError(t, For(t.Context(), time.Second, time.Hour, check))
		require.Equal(t, 5, calls)
	})
}

func TestSteps_StopsAtFirstError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	calls := 0
	count := func(context.Context) error {
		calls++
		return nil
	}
	sleep := func(ctx context.Context) error { return Sleep(ctx, time.Hour) }
	require.ErrorIs(t, Steps(ctx, count, sleep, count), context.Canceled)
	require.Equal(t, 1, calls)
}
