package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"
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

func (c outcomeCounter) Add(_ context.Context, n int64, opts ...metric.AddOption) {
	labels := metric.NewAddConfig(opts).Attributes()
	outcome, _ := labels.Value("outcome")
	if n > 0 {
		c.outcomes <- outcome.AsString()
	}
}

// The connection_limit outcome fires a capacity alert, which one client must not be able to do.
func TestUpgrade_DistinguishesIPLimitFromFullGateway(t *testing.T) {
	for want, configure := range map[string]func(*gateway.Config){
		"connection_limit": func(c *gateway.Config) { c.MaxConnections = 1 },
		"ip_limit":         func(c *gateway.Config) { c.MaxUnauthenticatedPerIP = 1 },
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				outcomes := make(chan string, 2)
				meter := upgradeMeter{counter: outcomeCounter{outcomes: outcomes}}
				gw := gatewaytest.New(t, gatewaytest.WithConfig(configure), gatewaytest.WithMeter(meter))
				gw.Dial(gatewaytest.OpenHost)
				require.Equal(t, "accepted", <-outcomes)
				gw.DialRejected(gatewaytest.OpenHost)
				require.Equal(t, want, <-outcomes)
			})
		})
	}
}

func TestUpgrade_LeavesConnectionsForOtherCommunities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
	})
}

func TestUpgrade_SilentConnectionsDoNotLockOutMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, perIP = 40, 10
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.MaxConnections = size
			c.MaxUnauthenticatedPerIP = perIP
			c.TrustedProxies = []string{"127.0.0.1"}
			c.AuthTimeout = 0
			c.PingInterval = 0
		}))
		var members []*gatewaytest.Client
		for range perIP {
			members = append(members, gw.Login(gatewaytest.OpenHost, "alice"))
		}
		ended := make(chan struct{}, size)
		for i := range size {
			header := http.Header{"X-Forwarded-For": {fmt.Sprintf("192.0.2.%d", i/perIP)}}
			options := &websocket.DialOptions{Host: gatewaytest.OpenHost, HTTPHeader: header, HTTPClient: gw.HTTPClient()}
			silent, _, err := websocket.Dial(t.Context(), "ws://"+gw.Addr, options) //nolint:bodyclose // the library closes it
			go func() {
				for err == nil {
					_, _, err = silent.Read(t.Context())
				}
				if silent != nil {
					_ = silent.CloseNow()
				}
				ended <- struct{}{}
			}()
			if i >= size/4 {
				gatewaytest.Receive(t, ended)
			}
		}
		gw.Login(gatewaytest.OpenHost, "bob").ExpectOpen()
		for _, member := range members {
			member.ExpectOpen()
		}
	})
}
