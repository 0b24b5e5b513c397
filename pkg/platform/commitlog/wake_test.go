package commitlog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

func TestWake_EndsTheRestOnlyForTriggers(t *testing.T) {
	now := time.Now()
	for triggers, want := range map[bool][]tenant.ID{true: {2}, false: nil} {
		resting := schedule{notBefore: now.Add(time.Hour)}
		d := &dispatcher{
			Consumer:  &Consumer{Triggers: triggers},
			scheduler: scheduler{states: map[tenant.ID]schedule{1: resting, 2: resting}},
		}
		d.wake(&busv1.Committed{Communities: []int64{1}, Triggering: []int64{2}})
		taken, _ := d.scheduler.take(now, now)
		require.Equal(t, want, taken)
	}
}

func TestRestAfter_MovesOnlyABusyCommunityOffTheTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		<-time.After(300 * time.Millisecond) // the clock starts on a tick
		c := &Consumer{Linger: 100 * time.Millisecond}
		require.Equal(t, c.Linger, c.restAfter(&Batch{Messages: make([]*Message, busyMessages-1)}))
		offsets := map[time.Duration]bool{}
		for range 100 {
			offset := c.restAfter(&Batch{Messages: make([]*Message, busyMessages)}) - 700*time.Millisecond
			require.GreaterOrEqual(t, offset, time.Duration(0))
			require.Less(t, offset, busySpread)
			offsets[offset.Truncate(10*time.Millisecond)] = true
		}
		require.Greater(t, len(offsets), 5)
	})
}

func TestBacksOff_OnlyAfterEmptyPollsOfAQuietRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quiet := lifecycle.WithQuiet(t.Context(), func() bool { return true })
		handle := func(context.Context, *Batch) error { return nil }
		d := &dispatcher{Consumer: &Consumer{Handle: handle, Bus: &bus.Bus{}}, polledAt: time.Now(), foundAt: time.Now()}
		require.False(t, d.backsOff(quiet), "more unannounced work can follow")
		d.foundAt = time.Now().Add(-lifecycle.QuietInterval)
		require.True(t, d.backsOff(quiet))
		require.False(t, d.backsOff(t.Context()), "ingest commits")

		d.Bus = nil
		require.False(t, d.backsOff(quiet), "nothing announces its entries")
		d.Handle = nil
		require.True(t, d.backsOff(quiet), "ingest requests every purge")
		lifecycle.Sleep(t.Context(), lifecycle.QuietInterval)
		require.False(t, d.backsOff(quiet), "an announcement can be lost")
	})
}
