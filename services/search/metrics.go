package search

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// Values of the call label.
const (
	callQuery      = "query"
	callText       = "text"
	callGraph      = "graph"
	callCount      = "count"
	callIDs        = "ids"
	callResolve    = "resolve"
	callName       = "name"
	callAccess     = "access"
	callModeration = "moderation"
	callListing    = "listing"
	callHeads      = "heads"
	callLog        = "log"
	callList       = "list"
	callTimeline   = "timeline"
	callUnread     = "unread"
)

// rowBuckets are histogram boundaries for events per filter.
var rowBuckets = []float64{0, 1, 10, 50, 100, 250, 500, 1000, 10_000}

// metrics holds the service's instruments. Label sets are precomputed to avoid allocations.
type metrics struct {
	requests  metric.Float64Histogram
	statement metric.Float64Histogram
	count     metric.Float64Histogram
	rows      metric.Int64Histogram
	drivers   map[plan.Driver]metric.MeasurementOption
	outcomes  map[outcome]metric.MeasurementOption
}

// outcome is the label set of the request histogram.
type outcome struct {
	call   string
	reason fault.Reason
}

func newMetrics(m metric.Meter) (*metrics, error) {
	var errs []error
	seconds := func(name, description string) metric.Float64Histogram {
		h, err := m.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(description),
			metric.WithExplicitBucketBoundaries(telemetry.ServiceBuckets...))
		errs = append(errs, err)
		return h
	}
	x := &metrics{
		requests:  seconds("apiary_search_request_duration", "Request latency, by call and error reason."),
		statement: seconds("apiary_search_query_duration", "Execution time of one query filter, by plan driver."),
		count:     seconds("apiary_search_count_duration", "Execution time of one COUNT filter, by plan driver."),
		drivers:   make(map[plan.Driver]metric.MeasurementOption),
		outcomes:  make(map[outcome]metric.MeasurementOption),
	}
	var err error
	x.rows, err = m.Int64Histogram("apiary_search_rows",
		metric.WithDescription("Events returned by one query filter, by plan driver."),
		metric.WithExplicitBucketBoundaries(rowBuckets...))
	errs = append(errs, err)
	for _, d := range plan.Drivers() {
		x.drivers[d] = metric.WithAttributeSet(attribute.NewSet(attribute.String("driver", d.String())))
	}
	for _, call := range []string{
		callQuery, callText, callGraph, callCount, callIDs, callTimeline, callUnread,
		callResolve, callName, callAccess, callModeration, callHeads, callLog, callList, callListing,
	} {
		for n := range commonv1.Reason_name {
			r := fault.Reason(n)
			x.outcomes[outcome{call, r}] = metric.WithAttributeSet(attribute.NewSet(
				attribute.String("call", call), attribute.String(telemetry.KeyReason, fault.Label(r))))
		}
	}
	return x, errors.Join(errs...)
}

func (x *metrics) recordRequest(ctx context.Context, call string, err error, elapsed time.Duration) {
	label, ok := x.outcomes[outcome{call, fault.ReasonOf(err)}]
	if !ok { // Record panics on a nil option
		label = metric.WithAttributeSet(attribute.NewSet())
	}
	x.requests.Record(ctx, elapsed.Seconds(), label)
}

// queryObserver returns a store.Observer that records query metrics.
func (x *metrics) queryObserver(ctx context.Context) func(*plan.Plan, time.Duration, int) {
	return func(p *plan.Plan, elapsed time.Duration, rows int) {
		x.statement.Record(ctx, elapsed.Seconds(), x.drivers[p.Shape.Driver])
		x.rows.Record(ctx, int64(rows), x.drivers[p.Shape.Driver])
	}
}

// countObserver returns a store.Observer that records COUNT metrics.
func (x *metrics) countObserver(ctx context.Context) func(*plan.Plan, time.Duration, int) {
	return func(p *plan.Plan, elapsed time.Duration, _ int) {
		x.count.Record(ctx, elapsed.Seconds(), x.drivers[p.Shape.Driver])
	}
}
