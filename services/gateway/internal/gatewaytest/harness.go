// Package gatewaytest runs a real gateway on a fake clock, against fake ingest, fanout and search
// services. The fakes are in-memory gRPC servers whose responses the test controls.
//
// It imports the whole gateway, so only the tests in services/gateway use it, and they link it once.
package gatewaytest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/testkit/faultproxy"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/huddle"
	"github.com/apiary-relay/apiary/services/gateway/internal/revalidate"
)

// Hosts and IDs of the two communities that every Harness serves.
const (
	OpenHost   = "open.example"
	ClosedHost = "closed.example"

	OpenCommunity   = 11
	ClosedCommunity = 12
)

// Timeout bounds every wait for an expected result.
const Timeout = 20 * time.Second

// QuietPeriod is how long ExpectNoFrame waits for an unwanted frame.
const QuietPeriod = 150 * time.Millisecond

// Lagged is the CLOSED message for a subscription that missed events.
const Lagged = "error: lagged, resubscribe"

// Harness is a running gateway and its fake backends.
type Harness struct {
	TB      testing.TB
	audit   auditv1.AuditServiceServer
	backend http.Handler
	memory  *rpc.Memory
	stops   map[string]func()
	proxied bool
	// listener is nil in a harness from NewTCP.
	listener *bufconn.Listener

	Ingests []*Ingest
	Fanouts []*Fanout
	Search  *Search
	// All ingest replicas share the next three fakes.
	Tokens   *Tokens
	Agents   *Agents
	Presence *Presence

	control  revalidate.Bus  // nil unless the Option from NewControl is used
	gateways bus.Broadcaster // nil unless WithBus is used
	huddles  huddle.Bus      // nil unless WithHuddles is used
	replicas *replicas.Set   // nil unless WithReplicas is used
	meter    metric.Meter
	servers  map[string]*rpc.Server
	Service  *gateway.Service
	Addr     string
}

// Option changes the configuration or the fakes before the gateway starts.
type Option func(*Harness, *gateway.Config)

// WithIngests sets the number of ingest replicas.
func WithIngests(n int) Option {
	return func(h *Harness, _ *gateway.Config) {
		h.Ingests = nil
		for range n {
			h.Ingests = append(h.Ingests, &Ingest{})
		}
	}
}

// WithFanouts sets the number of fanout replicas.
func WithFanouts(n int) Option {
	return func(h *Harness, _ *gateway.Config) {
		h.Fanouts = nil
		for range n {
			h.Fanouts = append(h.Fanouts, newFanout())
		}
	}
}

// WithFanoutProxies puts a proxy before each fanout replica.
func WithFanoutProxies() Option {
	return func(h *Harness, _ *gateway.Config) { h.proxied = true }
}

// WithHTTPBackend serves the HTTP operations of all other services with handler.
func WithHTTPBackend(handler http.HandlerFunc) Option {
	return func(h *Harness, _ *gateway.Config) { h.backend = handler }
}

// WithAudit sends access records to server. It requires WithHTTPBackend.
func WithAudit(server auditv1.AuditServiceServer) Option {
	return func(h *Harness, _ *gateway.Config) { h.audit = server }
}

// WithConfig applies f to the default configuration.
func WithConfig(f func(*gateway.Config)) Option {
	return func(_ *Harness, c *gateway.Config) { f(c) }
}

// WithReplicas sets the gateway's view of its service's replicas, through which it reports its load.
func WithReplicas(set *replicas.Set) Option {
	return func(h *Harness, _ *gateway.Config) { h.replicas = set }
}

// WithHuddles enables huddle audio. The fake ingest fails every join.
func WithHuddles() Option {
	return func(h *Harness, _ *gateway.Config) { h.huddles = &Bus{} }
}

// WithMeter sets the meter that the gateway records metrics with.
func WithMeter(m metric.Meter) Option {
	return func(h *Harness, _ *gateway.Config) { h.meter = m }
}

// start runs the fakes and a gateway that serves listener, or cfg.Listen if listener is nil.
func start(tb testing.TB, listener *bufconn.Listener, cfg gateway.Config, opts []Option) *Harness {
	tb.Helper()
	h := &Harness{
		TB: tb, listener: listener, memory: rpc.NewMemory(), stops: make(map[string]func()),
		servers: make(map[string]*rpc.Server),
		Ingests: []*Ingest{{}}, Fanouts: []*Fanout{newFanout()}, Agents: &Agents{},
		Tokens:   &Tokens{Credentials: map[string]*ingestv1.VerifyTokenResponse{}},
		Presence: &Presence{Sessions: make(chan *ingestv1.Session, 16)},
		Search: &Search{Hosts: map[string]*searchv1.ResolveCommunityResponse{
			OpenHost: {
				Community: OpenCommunity, Name: "Open", Description: "For everybody", Icon: "https://open.example/icon.png",
				Hosts: []string{OpenHost},
			},
			ClosedHost: {Community: ClosedCommunity, Name: "Closed", Closed: true, Hosts: []string{ClosedHost}},
		}},
	}
	for _, o := range opts {
		o(h, &cfg)
	}
	deps := gateway.Deps{
		Control: h.control, Gateways: h.gateways, Huddles: h.huddles, Replicas: h.replicas, Meter: h.meter,
		Version: "test",
	}
	var targets []string
	for i := range h.Ingests {
		targets = append(targets, h.StartIngest(i))
	}
	deps.Ingest = h.peers(targets)
	targets = nil
	for i := range h.Fanouts {
		targets = append(targets, h.StartFanout(i))
	}
	deps.Fanout = h.peers(targets)
	deps.Search = h.peers([]string{h.serve("search-0", func(r grpc.ServiceRegistrar) {
		searchv1.RegisterSearchServiceServer(r, h.Search)
		searchv1.RegisterTimelineServiceServer(r, timeline{})
	})})

	if h.backend != nil {
		server := rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{Deps: rpc.Deps{Memory: h.memory}, MemoryName: "http"})
		server.HandleHTTP(httpapi.Receive(h.backend))
		if h.audit != nil {
			server.Register(func(r grpc.ServiceRegistrar) { auditv1.RegisterAuditServiceServer(r, h.audit) })
		}
		h.run("http", server.Run)
		peers := h.peers([]string{"mem:///http"})
		deps.Audit = peers
		deps.Workflow = peers
		deps.Media = peers
	}

	var err error
	h.Service, err = gateway.New(cfg, deps)
	require.NoError(tb, err)
	h.startGateway()
	return h
}

// StartIngest starts ingest replica i, or restarts it after Stop, and returns its target.
func (h *Harness) StartIngest(i int) string {
	return h.serve(fmt.Sprintf("ingest-%d", i), func(r grpc.ServiceRegistrar) {
		ingestv1.RegisterIngestServiceServer(r, h.Ingests[i])
		ingestv1.RegisterTokenServiceServer(r, h.Tokens)
		ingestv1.RegisterOverlayServiceServer(r, overlays{})
		ingestv1.RegisterReadServiceServer(r, reads{})
		ingestv1.RegisterAgentServiceServer(r, h.Agents)
		ingestv1.RegisterPresenceServiceServer(r, h.Presence)
	})
}

// StartFanout starts fanout replica i, or restarts it after Stop, and returns its target.
func (h *Harness) StartFanout(i int) string {
	name := fmt.Sprintf("fanout-%d", i)
	register := func(r grpc.ServiceRegistrar) { fanoutv1.RegisterFanoutServiceServer(r, h.Fanouts[i]) }
	if !h.proxied {
		return h.serve(name, register)
	}
	h.serve(name, register)
	listener, err := h.memory.Listen("proxy-" + name)
	require.NoError(h.TB, err)
	h.Fanouts[i].Proxy = faultproxy.Serve(h.TB, listener, func(ctx context.Context) (net.Conn, error) {
		return h.memory.Dial(ctx, name)
	})
	return "mem:///proxy-" + name
}

// SetCondition makes replica i of a service, such as "fanout", report c.
func (h *Harness) SetCondition(service string, i int, c lifecycle.Condition) {
	h.servers[fmt.Sprintf("%s-%d", service, i)].SetCondition(c)
}

// serve runs a gRPC server in memory and returns its target.
func (h *Harness) serve(name string, register func(grpc.ServiceRegistrar)) string {
	server := rpc.NewServer(rpc.ServerConfig{}, rpc.ServerOptions{Deps: rpc.Deps{Memory: h.memory}, MemoryName: name})
	server.Register(register)
	h.servers[name] = server
	if h.backend != nil {
		server.HandleHTTP(httpapi.Receive(h.backend))
	}
	h.run(name, server.Run)
	return "mem:///" + name
}

// peers connects to targets and waits until all are healthy.
func (h *Harness) peers(targets []string) *rpc.Peers {
	if len(targets) == 0 {
		targets = []string{"mem:///unreachable"}
	}
	cfg := rpc.PeersConfig{Targets: targets}
	if h.listener == nil {
		cfg.PingTimeout = Timeout // keeps a CPU-starved test from marking its replicas unhealthy
	}
	p, err := rpc.NewPeers(cfg, rpc.Deps{Memory: h.memory})
	require.NoError(h.TB, err)
	h.run("peers of "+targets[0], p.Run)
	if targets[0] != "mem:///unreachable" {
		ctx, cancel := context.WithTimeout(h.TB.Context(), Timeout)
		defer cancel()
		require.NoError(h.TB, p.Await(ctx, len(targets)))
	}
	return p
}

// run runs a component until the test ends or Stop is called with its name.
func (h *Harness) run(name string, run func(context.Context, func()) error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(h.TB.Context()))
	ready := make(chan struct{})
	done := make(chan error, 1)
	go func() { done <- run(ctx, sync.OnceFunc(func() { close(ready) })) }()
	select {
	case <-ready:
	case err := <-done:
		cancel()
		require.NoError(h.TB, err, name)
	case <-time.After(Timeout):
		cancel()
		require.FailNow(h.TB, "not ready", name)
	}
	stop := sync.OnceFunc(func() {
		cancel()
		select {
		case err := <-done:
			require.NoError(h.TB, err, name)
		case <-time.After(Timeout):
			require.FailNow(h.TB, "did not stop", name)
		}
	})
	h.stops[name] = stop
	h.TB.Cleanup(stop)
}

// Stop stops the named component: "gateway", "search-0", "ingest-N" or "fanout-N".
func (h *Harness) Stop(name string) { h.stops[name]() }

// Receive returns the next value from ch, or fails the test after Timeout.
func Receive[T any](tb testing.TB, ch <-chan T) T {
	tb.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(Timeout):
		require.FailNow(tb, "timed out waiting on channel")
		var zero T
		return zero
	}
}
