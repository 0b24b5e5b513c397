package fanout

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
)

func TestMetrics_CommitToDelivery(t *testing.T) {
	t.Parallel()
	c, reader := newCluster(t), sdkmetric.NewManualReader()
	g := c.follow(withoutPoll, func(_ *Config, deps *Deps) {
		deps.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("fanout")
	})
	late, untimed := c.event("hive", authorizedAt(time.Now().Add(-time.Hour).UnixMicro())),
		c.event("hive", authorizedAt(0))
	c.publish(late, untimed)
	g.requireDelivery(late, 1)
	g.requireDelivery(untimed, 1)

	var data metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &data))
	var seconds float64
	for _, m := range data.ScopeMetrics[0].Metrics {
		if m.Name == "apiary_fanout_commit_to_delivery" {
			seconds = m.Data.(metricdata.Histogram[float64]).DataPoints[0].Sum
		}
	}
	require.InEpsilon(t, time.Hour.Seconds(), seconds, 0.5)
}

func TestFeed_DropsMessagesWhileItsInboxIsFull(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	reader := sdkmetric.NewManualReader()
	c.follow(withoutPoll, func(_ *Config, deps *Deps) {
		deps.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("fanout")
	})
	unblock := c.search.block()
	defer unblock()
	c.publish(c.event("hive", versions(0, c.search.allow("hive", bob))))
	c.requireBlockedCheck()

	ctx := t.Context()
	payload := make([]byte, 512<<10)
	for range 32 + 1 { // the inbox holds 16 MiB
		require.NoError(t, c.bus.Notify(ctx, subject.Log(community), payload))
	}
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		var data metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(ctx, &data))
		dropped := map[string]int64{}
		for _, m := range data.ScopeMetrics[0].Metrics {
			if m.Name == "apiary_fanout_dropped" {
				for _, point := range m.Data.(metricdata.Sum[int64]).DataPoints {
					reason, _ := point.Attributes.Value("reason")
					dropped[reason.AsString()] = point.Value
				}
			}
		}
		require.EqualValues(t, 1, dropped["inbox_full"])
	}, waitTimeout, time.Millisecond)
}
