package gateway_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// panicMeter injects a fault: once armed, the next sample in any histogram panics.
type panicMeter struct {
	noop.Meter
	armed atomic.Bool
}

func (m *panicMeter) Float64Histogram(string, ...metric.Float64HistogramOption) (metric.Float64Histogram, error) {
	return panicHistogram{armed: &m.armed}, nil
}

type panicHistogram struct {
	noop.Float64Histogram
	armed *atomic.Bool
}

func (h panicHistogram) Record(context.Context, float64, ...metric.RecordOption) {
	if h.armed.Swap(false) {
		panic("injected")
	}
}

func TestSocket_PanicClosesOnlyItsConnection(t *testing.T) {
	t.Parallel()
	event := string(nostrtest.Raw(nostrtest.Event(t, "alice")))
	for name, frame := range map[string]string{
		"read loop":        `["AUTH",` + event + `]`,
		"REQ worker":       `["REQ","s",{}]`,
		"COUNT worker":     `["COUNT","n",{}]`,
		"verdict callback": `["EVENT",` + event + `]`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				meter := new(panicMeter)
				gw := gatewaytest.New(t, gatewaytest.WithMeter(meter))
				c, other := gw.Login(gatewaytest.OpenHost, "alice"), gw.Login(gatewaytest.OpenHost, "bob")
				meter.armed.Store(true)
				c.Send(frame)
				code, reason := c.WaitClosed()
				require.Equal(t, websocket.StatusInternalError, code)
				require.NotContains(t, reason, "injected")

				other.ExpectOpen()
				other.Publish(nostrtest.Event(t, "bob"))
				require.True(t, other.Expect(wire.LabelOK).OK)
			})
		})
	}
}
