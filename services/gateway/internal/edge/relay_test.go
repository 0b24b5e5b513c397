package edge_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// upgradeMeter reports the outcome label of each upgrade request.
type upgradeMeter struct {
	noop.Meter
	counter outcomeCounter
}

func (m upgradeMeter) Int64Counter(name string, _ ...metric.Int64CounterOption) (metric.Int64Counter, error) {
	if name == "apiary_gateway_upgrades_total" {
		return m.counter, nil
	}
	return noop.Int64Counter{}, nil
}

type outcomeCounter struct {
	noop.Int64Counter
	outcomes chan string
}

func (c outcomeCounter) Add(_ context.Context, _ int64, opts ...metric.AddOption) {
	labels := metric.NewAddConfig(opts).Attributes()
	outcome, _ := labels.Value("outcome")
	c.outcomes <- outcome.AsString()
}

// The connection_limit outcome fires a capacity alert, which one client must not be able to do.
func TestUpgrade_DistinguishesIPLimitFromFullGateway(t *testing.T) {
	for want, configure := range map[string]func(*gateway.Config){
		"connection_limit": func(c *gateway.Config) { c.MaxConnections = 1 },
		"ip_limit":         func(c *gateway.Config) { c.MaxUnauthenticatedPerIP = 1 },
	} {
		t.Run(want, func(t *testing.T) {
			outcomes := make(chan string, 2)
			meter := upgradeMeter{counter: outcomeCounter{outcomes: outcomes}}
			gw := gatewaytest.New(t, gatewaytest.WithConfig(configure), gatewaytest.WithMeter(meter))
			gw.Dial(gatewaytest.OpenHost)
			require.Equal(t, "accepted", <-outcomes)
			gw.DialRejected(gatewaytest.OpenHost)
			require.Equal(t, want, <-outcomes)
		})
	}
}

func TestUpgrade_LeavesConnectionsForOtherCommunities(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
		c.MaxConnections = 20
		c.AuthTimeout = 0
		c.PingInterval = 0
	}))
	for range 19 {
		gw.Dial(gatewaytest.OpenHost)
	}
	require.Equal(t, http.StatusServiceUnavailable, gw.DialRejected(gatewaytest.OpenHost).StatusCode)
	gw.Dial(gatewaytest.ClosedHost)
	require.Equal(t, http.StatusServiceUnavailable, gw.DialRejected(gatewaytest.ClosedHost).StatusCode)
}
