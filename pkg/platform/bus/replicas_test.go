package bus_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
)

// startPair returns two replicas that know each other. The second leaves when leaving is closed.
func startPair(t *testing.T, leaving <-chan struct{}, second lifecycle.Condition) (a, b *replicas.Set) {
	t.Helper()
	nats := bustest.NewBus(t)
	a = replicas.NewSet("search", nats, nil, slog.New(slog.DiscardHandler))
	b = replicas.NewSet("search", nats, leaving, slog.New(slog.DiscardHandler))
	b.Condition = func() lifecycle.Condition { return second }
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = a.Run(t.Context(), func() {}) })
	running.Go(func() { _ = b.Run(t.Context(), func() {}) })
	met := func() bool { return len(a.Others())+len(b.Others()) == 2 || b.Yields() }
	require.Eventually(t, met, time.Minute, time.Millisecond)
	return a, b
}

func TestSet_GivesWorkToOneReplica(t *testing.T) {
	t.Parallel()
	a, b := startPair(t, nil, lifecycle.Healthy)
	for community := range tenant.ID(100) {
		require.NotEqual(t, a.Owns(community), b.Owns(community))
		job := lifecycle.Job{Name: community.String()}
		require.NotEqual(t, a.Divide(job)[0].Standby(), b.Divide(job)[0].Standby())
	}
}

func TestSet_TakesOverFromAReplicaThatLeaves(t *testing.T) {
	t.Parallel()
	leaving := make(chan struct{})
	a, _ := startPair(t, leaving, lifecycle.Healthy)
	close(leaving)
	require.Eventually(t, func() bool { return len(a.Others()) == 0 }, time.Minute, 10*time.Millisecond)
	for community := range tenant.ID(100) {
		require.True(t, a.Owns(community))
	}
}

func TestSet_GivesNoWorkToABrokenReplica(t *testing.T) {
	t.Parallel()
	a, b := startPair(t, nil, lifecycle.Broken)
	require.Empty(t, a.Others())
	require.False(t, a.Yields())
	for community := range tenant.ID(100) {
		require.True(t, a.Owns(community))
		require.False(t, b.Owns(community))
	}
}

func TestSet_TreatsNoReportAsBetterThanHealthy(t *testing.T) {
	t.Parallel()
	nats := bustest.NewBus(t)
	healthy := replicas.NewSet("gateway", nats, nil, slog.New(slog.DiscardHandler))
	forger := replicas.NewSet("gateway", nats, nil, slog.New(slog.DiscardHandler))
	forger.Condition = func() lifecycle.Condition { return lifecycle.Healthy - 1 }
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = healthy.Run(t.Context(), func() {}) })
	running.Go(func() { _ = forger.Run(t.Context(), func() {}) })
	require.Eventually(t, func() bool { return len(healthy.Others()) == 1 }, time.Minute, time.Millisecond)
	ownsAny := false
	for community := range tenant.ID(100) {
		ownsAny = ownsAny || healthy.Owns(community)
	}
	require.True(t, ownsAny)
}

// reportList is a bus.Broadcaster that delivers its reports once, and loses none.
type reportList []string

func (reportList) Notify(context.Context, string, []byte) error { return nil }

func (l reportList) Listen(
	ctx context.Context, _ string, handle func(context.Context, bus.Msg), _ func(context.Context),
) error {
	for _, report := range l {
		handle(ctx, bus.Msg{Data: []byte(report)})
	}
	<-ctx.Done()
	return ctx.Err()
}

func TestSet_LimitsTheReplicasThatItRemembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var reports reportList
		for id := range 1025 {
			reports = append(reports, fmt.Sprintf(`{"id":"%d"}`, id))
		}
		reports = append(reports, `{"id":"0","connections":7}`)
		set := replicas.NewSet("gateway", reports, nil, slog.New(slog.DiscardHandler))
		go func() { _ = set.Run(t.Context(), func() {}) }()
		synctest.Wait()
		others := set.Others()
		require.Len(t, others, 1024)
		require.Equal(t, 7, others["0"].Connections, "a known replica's report counts in a full set")
	})
}
