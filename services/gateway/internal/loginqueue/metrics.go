package loginqueue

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

func newMetrics(meter metric.Meter, q *Queue) (*metrics, error) {
	waits, errWaits := meter.Float64Histogram("apiary_gateway_login_queue_wait_seconds", metric.WithUnit("s"),
		metric.WithDescription("Time that clients waited in the login queue until it released them."),
		metric.WithExplicitBucketBoundaries(.01, .1, .25, .5, 1, 2, 3, 8))
	length, errLength := meter.Int64ObservableGauge("apiary_gateway_login_queue_length",
		metric.WithDescription("Clients that are waiting in the login queue."))
	refusals, errRefusals := meter.Int64ObservableCounter("apiary_gateway_login_queue_refusals_total",
		metric.WithDescription("Logins and first reads that waited too long in the login queue, and must come back."))
	m := &metrics{waits: waits}
	_, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(length, int64(q.Waiting()))
		o.ObserveInt64(refusals, m.refusals.Load())
		return nil
	}, length, refusals)
	return m, errors.Join(errWaits, errLength, errRefusals, err)
}

func (m *metrics) released(ctx context.Context, wait time.Duration) {
	m.waits.Record(ctx, wait.Seconds())
}
