package huddle

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Values of the outcome label of frames.
var (
	frameForwarded   = outcome("forwarded")
	frameInvalid     = outcome("invalid")
	frameRateLimited = outcome("rate_limited")
	frameUnavailable = outcome("unavailable")
	frameDelivered   = outcome("delivered")
	frameSlowClient  = outcome("slow_client")
)

func outcome(value string) metric.AddOption {
	return metric.WithAttributeSet(attribute.NewSet(attribute.String("outcome", value)))
}

type instruments struct {
	rooms, peers             metric.Int64UpDownCounter
	joins, received, sent    metric.Int64Counter
	ejections, renewFailures metric.Int64Counter
}

func newInstruments(m metric.Meter) (*instruments, error) {
	var errs []error
	gauge := func(name, help string) metric.Int64UpDownCounter {
		g, err := m.Int64UpDownCounter(name, metric.WithDescription(help))
		errs = append(errs, err)
		return g
	}
	counter := func(name, help string) metric.Int64Counter {
		c, err := m.Int64Counter(name, metric.WithDescription(help))
		errs = append(errs, err)
		return c
	}
	x := &instruments{
		rooms:     gauge("apiary_gateway_huddle_rooms", "Huddles with a socket on this gateway."),
		peers:     gauge("apiary_gateway_huddle_peers", "Admitted audio sockets."),
		joins:     counter("apiary_gateway_huddle_joins_total", "Attempts to join a huddle, by outcome."),
		received:  counter("apiary_gateway_huddle_received_frames_total", "Audio frames from clients, by outcome."),
		sent:      counter("apiary_gateway_huddle_sent_frames_total", "Audio frames for clients, by outcome."),
		ejections: counter("apiary_gateway_huddle_ejections_total", "Audio sockets that the relay ended, by outcome."),
		renewFailures: counter("apiary_gateway_huddle_renewal_failures_total",
			"Failed attempts to renew a room's leases with ingest."),
	}
	return x, errors.Join(errs...)
}

func count(ctx context.Context, counter metric.Int64Counter, n int, outcome metric.AddOption) {
	if n > 0 {
		counter.Add(ctx, int64(n), outcome)
	}
}
