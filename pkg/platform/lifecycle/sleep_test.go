package lifecycle_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		require.True(t, lifecycle.Sleep(t.Context(), time.Minute))
		require.Equal(t, time.Minute, time.Since(start))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start = time.Now()
		require.False(t, lifecycle.Sleep(ctx, time.Minute))
		require.Equal(t, time.Second, time.Since(start))
	})
}

func TestSleep_WithoutDelayReportsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	require.True(t, lifecycle.Sleep(ctx, 0))
	cancel()
	for range 100 {
		require.False(t, lifecycle.Sleep(ctx, -time.Second))
	}
}
