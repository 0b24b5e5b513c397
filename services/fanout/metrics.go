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
	feeds := gauge("apiary_fanout_feeds", "", "Communities that have subscriptions on this replica.")
	subscriptions := gauge("apiary_fanout_subscriptions", "", "Subscriptions on this replica.")
	catchingUp := gauge("apiary_fanout_catching_up", "", "Subscriptions that have not reached their feed's position.")
	pending := gauge("apiary_fanout_pending_messages", "", "NATS messages that wait for their feeds.")
	_, err := m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		var queued, size int64
		links := s.links.all()
		for _, l := range links {
			n, b := l.Depth()
			queued += int64(n)
			size += int64(b)
		}
		o.ObserveInt64(gateways, int64(len(links)))
		o.ObserveInt64(items, queued)
		o.ObserveInt64(bytes, size)
		stats := s.feeds.Stats()
		o.ObserveInt64(feeds, int64(stats.Feeds))
		o.ObserveInt64(subscriptions, stats.Subscriptions)
		o.ObserveInt64(catchingUp, stats.CatchingUp)
		o.ObserveInt64(pending, int64(stats.Queued))
		return nil
	}, gateways, items, bytes, feeds, subscriptions, catchingUp, pending)
	return errors.Join(append(errs, err)...)
}
