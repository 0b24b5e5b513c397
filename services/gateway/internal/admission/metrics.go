package admission

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
)

type metrics struct {
	waits    metric.Float64Histogram
	refusals atomic.Int64
}

func newMetrics(meter metric.Meter, waiting func() int) (*metrics, error) {
	waits, errWaits := meter.Float64Histogram("apiary_gateway_admission_wait_seconds", metric.WithUnit("s"),
		metric.WithDescription("Time that admitted clients waited for their turn to start."),
		metric.WithExplicitBucketBoundaries(.01, .1, .25, .5, 1, 2, 3, 8))
	length, errLength := meter.Int64ObservableGauge("apiary_gateway_admission_waiting",
		metric.WithDescription("Clients that are waiting for their turn to start."))
	refusals, errRefusals := meter.Int64ObservableCounter("apiary_gateway_admission_refusals_total",
		metric.WithDescription("Logins and first reads that got no turn in time, and were told when to return."))
	m := &metrics{waits: waits}
	_, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(length, int64(waiting()))
		o.ObserveInt64(refusals, m.refusals.Load())
		return nil
	}, length, refusals)
	return m, errors.Join(errWaits, errLength, errRefusals, err)
}

func (m *metrics) admitted(ctx context.Context, wait time.Duration) {
	m.waits.Record(ctx, wait.Seconds())
}
