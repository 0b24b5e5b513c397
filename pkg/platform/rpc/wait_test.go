package rpc_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/rpc"
)

func TestWaitMeter_LeavesOutWorkAndDistance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const distance = 120 * time.Millisecond
		var m rpc.WaitMeter
		measure := func(work, wait time.Duration) time.Duration {
			return m.Wait(time.Now().Add(-distance-work-wait), rpc.WorkNanos(work))
		}
		require.Zero(t, measure(time.Millisecond, time.Second), "the round trip is not known yet")
		require.Zero(t, measure(time.Millisecond, 0))
		require.Zero(t, measure(time.Minute, 0))
		for range 100 {
			require.Equal(t, time.Second, measure(time.Millisecond, time.Second))
			<-time.After(time.Hour)
		}
		require.Zero(t, m.Wait(time.Now().Add(-time.Minute), 0), "an older server does not report its work")
	})
}
