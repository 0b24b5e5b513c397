package usage

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/apiary-relay/apiary/pkg/model/quota"
)

func gateways(n int) (all []*Tracker) {
	for i := range n {
		tracker := New(strconv.Itoa(i), map[string]int64{quota.EventRate: 100, quota.Connections: 0})
		tracker.Configure(1, "limited.example", map[string]int64{quota.Connections: 2})
		tracker.Configure(2, "unlimited.example", map[string]int64{quota.EventRate: 0})
		all = append(all, tracker)
	}
	return all
}

func exchange(t *testing.T, all []*Tracker) {
	t.Helper()
	<-time.After(reportInterval)
	for _, from := range all {
		from.evict()
		if payload := from.nextReport(); payload != nil {
			for _, to := range all {
				require.NoError(t, to.receive(payload))
			}
		}
	}
}

func TestTracker_RateHoldsAcrossGateways(t *testing.T) {
	for _, n := range []int{1, 3, 8} {
		synctest.Test(t, func(t *testing.T) {
			const seconds = 300
			all, allowed := gateways(n), 0
			for second := range seconds + 1 {
				for _, g := range all {
					for g.Charge(1, quota.EventRate, time.Now()) == nil {
						allowed += min(second, 1) // ignore the initial burst
					}
					require.NoError(t, g.Charge(2, quota.EventRate, time.Now()))
				}
				exchange(t, all)
			}
			require.InEpsilon(t, 100*seconds, allowed, 0.05, "%d gateways", n)
		})
	}
}

func TestTracker_CountsConnectionsOfLiveGateways(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := gateways(2)
		for _, g := range all {
			require.NoError(t, g.Connect(1))
		}
		exchange(t, all)
		require.ErrorContains(t, all[0].Connect(1), "connections=2")
		for range 4 {
			exchange(t, all[:1])
		}
		require.NoError(t, all[0].Connect(1))
		<-time.After(idleTTL)
		all[0].evict()
		require.Len(t, all[0].communities, 1)
		require.Error(t, all[0].Connect(1))
		all[0].Disconnect(1)
		require.NoError(t, all[0].Connect(1))
	})
}

func TestTracker_ExportsOnlyLimitedQuotas(t *testing.T) {
	g, reader := gateways(1)[0], sdkmetric.NewManualReader()
	require.NoError(t, g.RegisterMetrics(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("")))
	for range 3 {
		_, _ = g.Connect(1), g.Connect(2)
	}
	var data metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &data))
	rejections := map[string]int64{}
	for _, m := range data.ScopeMetrics[0].Metrics {
		if m.Name == "apiary_gateway_quota_rejections_total" {
			for _, point := range m.Data.(metricdata.Sum[int64]).DataPoints {
				rejections[point.Attributes.Encoded(attribute.DefaultEncoder())] = point.Value
			}
		}
	}
	require.Equal(t, map[string]int64{
		"host=limited.example,quota=connections": 1, "host=limited.example,quota=event-rate": 0,
	}, rejections)
}

func TestFollower_SharesQuotaAndYieldsToClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gateway := gateways(1)[0]
		follower := NewFollower("follower", quota.EventRate)
		all := []*Tracker{gateway, follower}
		exhaust := func(tracker *Tracker) (allowed int) {
			for allowed < 10_000 && tracker.Charge(1, quota.EventRate, time.Now()) == nil {
				allowed++
			}
			return allowed
		}
		require.NoError(t, gateway.Charge(1, quota.EventRate, time.Now()))
		exchange(t, all)
		follower.Configure(1, "", nil)
		require.Equal(t, 500, exhaust(follower), "it must use the gateway's default")
		follower.Spend(1, quota.EventRate, 100, time.Now())
		exchange(t, all)
		require.Equal(t, 400, exhaust(gateway))
		exchange(t, all)
		require.Zero(t, exhaust(follower))
	})
}
