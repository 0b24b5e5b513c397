package live

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
)

func TestSpread_ReplicasNeeded(t *testing.T) {
	t.Parallel()
	s := Spread{Subscriptions: 100, Deliveries: 1000}
	for _, c := range []struct{ registrations, rate, want int }{
		{0, 0, 1}, {100, 1000, 1}, {101, 0, 2}, {1, 1001, 2}, {250, 5000, 5}, {900, 5000, 9},
	} {
		require.Equal(t, c.want, s.replicasNeeded(c.registrations, c.rate), "%+v", c)
	}
	require.Equal(t, 1, Spread{}.replicasNeeded(1_000_000, 1_000_000), "no limits")
}

func TestReplicaIndex_DividesEvenlyWithFewLinks(t *testing.T) {
	t.Parallel()
	for gateways := 1; gateways <= 6; gateways++ {
		for width := 1; width <= 6; width++ {
			load := make([]int, width)
			links := map[[2]int]bool{}
			for rank := range gateways {
				for connection := range uint64(60) {
					replica := replicaIndex(connection, width, rank, gateways)
					load[replica]++
					links[[2]int{rank, replica}] = true
				}
			}
			require.Equal(t, slices.Min(load), slices.Max(load), "%d gateways, %d replicas", gateways, width)
			require.Less(t, len(links), gateways+width, "%d gateways, %d replicas", gateways, width)
		}
	}
}

func TestCommunity_IsHotOnlyByItsDeliveries(t *testing.T) {
	t.Parallel()
	s := Spread{Subscriptions: 100, Deliveries: 1000}
	x := &community{width: 1}
	require.True(t, x.resize(s, 900, 900, 4))
	require.False(t, x.hot)
	require.True(t, x.resize(s, 900, 1100, 4), "the placement changes although the width does not")
	require.False(t, x.resize(s, 900, 900, 4))
	require.True(t, x.hot)
}

func TestCommunity_GrowsImmediatelyAndShrinksSlowly(t *testing.T) {
	t.Parallel()
	s := Spread{Deliveries: 1000}
	x := &community{width: 1}
	require.False(t, x.resize(s, 10, 900, 8))
	require.True(t, x.resize(s, 10, 3500, 8))
	require.Equal(t, 4, x.width)
	require.True(t, x.resize(s, 10, 20_000, 8))
	require.Equal(t, 8, x.width, "width is capped at the replica count")
	for range 10 * shrinkSamples {
		require.False(t, x.resize(s, 10, 4000, 8), "twice this load needs all replicas")
	}
	for range shrinkSamples - 1 {
		require.False(t, x.resize(s, 10, 1000, 8))
	}
	require.False(t, x.resize(s, 10, 7000, 8), "a high sample restarts the count")
	for range shrinkSamples - 1 {
		require.False(t, x.resize(s, 10, 400, 8))
	}
	require.True(t, x.resize(s, 10, 400, 8))
	require.Equal(t, 1, x.width)
}

func TestRegisterLater_SkipsClosedLookup(t *testing.T) {
	t.Parallel()
	lv := New(Config{}, nil, slog.New(slog.DiscardHandler), nil)
	l := &link{registrations: make(map[uint64]*Registration)}
	lv.links[l] = struct{}{}
	closed := NewRegistration(Spec{Community: 1})
	lv.RegisterLater(closed)
	lv.RegisterLater(NewRegistration(Spec{Community: 2}))
	lv.Unregister(closed)
	lv.registerDeferred(time.Now().Add(minDelay))
	require.Len(t, l.queue, 1)
	require.Equal(t, int64(2), l.queue[0].GetSubscribe().GetCommunity())
}

func TestEnqueue_FailsALinkWhoseQueueIsFull(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	l := &link{cancel: cancel, queue: make([]*fanoutv1.Command, maxQueued-1)}
	l.enqueue(&fanoutv1.Command{})
	require.NoError(t, ctx.Err())
	l.enqueue(&fanoutv1.Command{})
	require.ErrorIs(t, context.Cause(ctx), errQueueFull)
	require.Len(t, l.queue, maxQueued)
}
