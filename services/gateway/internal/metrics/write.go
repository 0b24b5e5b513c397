package metrics

import (
	"context"
	"sync/atomic"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// Source says how a write arrived.
type Source string

// Values of the source label.
const (
	// SourceClient is a signed event, or any event on a WebSocket.
	SourceClient  Source = "client"
	SourceAPI     Source = "api"
	SourceSlack   Source = "slack"
	SourceWebhook Source = "webhook"
)

var sources = []Source{SourceClient, SourceAPI, SourceSlack, SourceWebhook}

type result struct {
	source Source
	reason fault.Reason
}

type countedKey struct{}

// OK records the result and latency of a client's event.
func (x *Metrics) OK(ctx context.Context, r fault.Reason, seconds float64) {
	if counted, ok := ctx.Value(countedKey{}).(*atomic.Bool); ok {
		counted.Store(true)
	}
	x.write(ctx, result{SourceClient, r}, seconds)
}

// BeginWrite starts a write over HTTP. end records its result and latency, unless OK has done so.
func (x *Metrics) BeginWrite(ctx context.Context, s Source) (_ context.Context, end func(fault.Reason, float64)) {
	counted := new(atomic.Bool)
	return context.WithValue(ctx, countedKey{}, counted), func(r fault.Reason, seconds float64) {
		if !counted.Load() {
			x.write(ctx, result{s, r}, seconds)
		}
	}
}

func (x *Metrics) write(ctx context.Context, r result, seconds float64) {
	x.oks.Add(ctx, 1, labelsFor(x.results, r))
	x.eventTime.Record(ctx, seconds)
}
