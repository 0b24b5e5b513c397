package fanout

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"
)

// registerGauges registers the gauges that are computed at scrape time.
func (s *Service) registerGauges(m metric.Meter) error {
	var errs []error
	gauge := func(name, unit, description string) metric.Int64ObservableGauge {
		g, err := m.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = append(errs, err)
		return g
	}
	gateways := gauge("apiary_fanout_gateways", "", "Attached gateways.")
	items := gauge("apiary_fanout_queue_depth", "", "Items queued for gateways.")
	bytes := gauge("apiary_fanout_queue", "By", "Bytes queued for gateways.")
	partitions := gauge("apiary_fanout_partitions", "", "Partitions that this node is consuming.")
	subscriptions := gauge("apiary_fanout_subscriptions", "",
		"Subscriptions on this node, including those not yet attached.")
	lag := gauge("apiary_fanout_pending_messages", "", "Unconsumed stream messages in this node's active partitions.")
	_, err := m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		var open, subs, pending, queued, size int64
		for _, p := range s.partitions {
			st := p.Stats()
			if st.Open {
				open++
			}
			subs += int64(st.Subscriptions)
			pending += int64(st.Lag)
		}
		links := s.links.all()
		for _, l := range links {
			n, b := l.Depth()
			queued += int64(n)
			size += int64(b)
		}
		o.ObserveInt64(gateways, int64(len(links)))
		o.ObserveInt64(items, queued)
		o.ObserveInt64(bytes, size)
		o.ObserveInt64(partitions, open)
		o.ObserveInt64(subscriptions, subs)
		o.ObserveInt64(lag, pending)
		return nil
	}, gateways, items, bytes, partitions, subscriptions, lag)
	return errors.Join(append(errs, err)...)
}
