package admission

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// workLabels holds the values of the label work.
var workLabels = map[Work]string{Typing: "typing", PresencePoll: "presence_poll", Refresh: "refresh"}

type metrics struct {
	waits    metric.Float64Histogram
	refusals atomic.Int64
	shed     [logins]atomic.Int64 // by Work
}

func newMetrics(meter metric.Meter, waiting func() int, s *strain) (*metrics, error) {
	waits, errWaits := meter.Float64Histogram("apiary_gateway_admission_wait_seconds", metric.WithUnit("s"),
		metric.WithDescription("Time that admitted clients waited for their turn to start."),
		metric.WithExplicitBucketBoundaries(.01, .1, .25, .5, 1, 2, 3, 8))
	length, errLength := meter.Int64ObservableGauge("apiary_gateway_admission_waiting",
		metric.WithDescription("Clients that are waiting for their turn to start."))
	refusals, errRefusals := meter.Int64ObservableCounter("apiary_gateway_admission_refusals_total",
		metric.WithDescription("Logins and first reads that got no turn in time, and were told when to return."))
	delay, errDelay := meter.Float64ObservableGauge("apiary_gateway_backend_delay_seconds", metric.WithUnit("s"),
		metric.WithDescription("Median time that connected people waited for a backend, in the slowest community."))
	level, errLevel := meter.Float64ObservableGauge("apiary_gateway_shed_level",
		metric.WithDescription("Highest overload level of a community. Above 1, typing is shed; above 2, presence polls; "+
			"above 3, periodic refreshes; above 4, logins slow down."))
	shed, errShed := meter.Int64ObservableCounter("apiary_gateway_shed_total",
		metric.WithDescription("Requests that were refused to relieve an overload, by kind of work."))
	m := &metrics{waits: waits}
	_, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(length, int64(waiting()))
		o.ObserveInt64(refusals, m.refusals.Load())
		highestDelay, highestLevel := s.highest()
		o.ObserveFloat64(delay, highestDelay.Seconds())
		o.ObserveFloat64(level, highestLevel)
		for w, label := range workLabels {
			o.ObserveInt64(shed, m.shed[w].Load(), metric.WithAttributes(attribute.String("work", label)))
		}
		return nil
	}, length, refusals, delay, level, shed)
	return m, errors.Join(errWaits, errLength, errRefusals, errDelay, errLevel, errShed, err)
}

func (m *metrics) admitted(ctx context.Context, wait time.Duration) {
	m.waits.Record(ctx, wait.Seconds())
}
