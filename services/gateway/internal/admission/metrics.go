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
var workLabels = [...]string{Typing: "typing", Presence: "presence"}

type metrics struct {
	waits    metric.Float64Histogram
	refusals atomic.Int64
	shed     [len(workLabels)]atomic.Int64 // by Work
}

func newMetrics(meter metric.Meter, g *Gate) (*metrics, error) {
	waits, errWaits := meter.Float64Histogram("apiary_gateway_admission_wait_seconds", metric.WithUnit("s"),
		metric.WithDescription("Time that admitted clients waited in the login queue."),
		metric.WithExplicitBucketBoundaries(.01, .1, .25, .5, 1, 2, 3, 8))
	length, errLength := meter.Int64ObservableGauge("apiary_gateway_admission_waiting",
		metric.WithDescription("Clients that are waiting in the login queue."))
	refusals, errRefusals := meter.Int64ObservableCounter("apiary_gateway_admission_refusals_total",
		metric.WithDescription("Logins and first reads that were not admitted in time, and were told when to return."))
	overloaded, errOverloaded := meter.Int64ObservableGauge("apiary_gateway_overloaded",
		metric.WithDescription("1 while the gateway is overloaded and refuses typing and presence, and otherwise 0."))
	shed, errShed := meter.Int64ObservableCounter("apiary_gateway_shed_total",
		metric.WithDescription("Requests that were refused to relieve an overload, by kind of work."))
	m := &metrics{waits: waits}
	_, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(length, int64(g.Waiting()))
		o.ObserveInt64(refusals, m.refusals.Load())
		var state int64
		if g.Overloaded() {
			state = 1
		}
		o.ObserveInt64(overloaded, state)
		for w, label := range workLabels {
			o.ObserveInt64(shed, m.shed[w].Load(), metric.WithAttributes(attribute.String("work", label)))
		}
		return nil
	}, length, refusals, overloaded, shed)
	return m, errors.Join(errWaits, errLength, errRefusals, errOverloaded, errShed, err)
}

func (m *metrics) admitted(ctx context.Context, wait time.Duration) {
	m.waits.Record(ctx, wait.Seconds())
}
