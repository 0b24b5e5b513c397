package limit

import (
	"context"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
)

// metrics records the waits and refusals of one pool.
type metrics struct {
	labels   []metric.RecordOption // precomputed, because every Acquire records its wait
	waits    metric.Float64Histogram
	refusals map[string]*atomic.Int64 // by scope; the keys are fixed
}

func newMetrics(meter metric.Meter, name string, scopes ...string) *metrics {
	if meter == nil {
		meter = noop.Meter{}
	}
	pool := attribute.String("pool", name)
	m := &metrics{labels: []metric.RecordOption{metric.WithAttributes(pool)}, refusals: map[string]*atomic.Int64{}}
	for _, scope := range scopes {
		m.refusals[scope] = new(atomic.Int64)
	}
	// These calls fail only for an invalid instrument name.
	m.waits, _ = meter.Float64Histogram("apiary_pool_wait_seconds", metric.WithUnit("s"),
		metric.WithDescription("Time that requests waited for their share of a pool."),
		metric.WithExplicitBucketBoundaries(.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30))
	refusals, _ := meter.Int64ObservableCounter("apiary_pool_refusals_total",
		metric.WithDescription("Requests that a pool refused or that timed out waiting, by the scope of the limit."))
	_, _ = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		for scope, n := range m.refusals {
			o.ObserveInt64(refusals, n.Load(), metric.WithAttributes(pool, attribute.String("scope", scope)))
		}
		return nil
	}, refusals)
	return m
}

func (m *metrics) waited(ctx context.Context, d time.Duration) {
	m.waits.Record(ctx, d.Seconds(), m.labels...)
}

func (m *metrics) refused(scope string) { m.refusals[scope].Add(1) }
