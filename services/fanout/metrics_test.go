package fanout

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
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
