// Package apiary lists all services and assembles them into the all-in-one process. The services
// run the same code as in a cluster, but call each other over in-memory connections.
package apiary

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/bus/buskey"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/services/gateway"
)

// Service runs one instance of every service. It drains them in reverse start order, so the gateway
// closes client connections while the other services can still finish their requests.
type Service struct {
	rpc       rpc.Deps
	keys      serviceauth.Keyring
	group     *lifecycle.Group
	instances []*boot.Instance
	gateway   *gateway.Service
}

// peerPingInterval is long, because a peer in this process can neither be cut off nor be replaced.
const peerPingInterval = time.Second

// New builds all services without starting them. base supplies telemetry, Postgres, NATS and the
// data directory; New fills in the other fields. listen maps a service name to an optional gRPC
// address for callers outside the process. The caller must call Close.
func New(ctx context.Context, cfg Config, base boot.Host, listen map[string]string) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Gateway.RelayPubkey = cfg.relayPubkey()
	base.Shared = cfg.Shared
	base.Alone = true
	base.RPC.Memory = rpc.NewMemory()
	base.BusKey = cmp.Or(base.BusKey, buskey.New())
	s := &Service{rpc: base.RPC, group: lifecycle.NewGroup(lifecycle.Config{})}
	s.keys = serviceauth.NewKeyring(Callers()...)
	for _, d := range Services(&cfg) {
		host := base
		host.Auth = s.keys.Config(d.Name)
		host.RPC.Log = base.RPC.Log.With(slog.String("component", d.Name))
		host.MemoryName = d.Name
		host.GRPC.Listen = listen[d.Name]
		host.Peers = map[string]*rpc.PeersConfig{}
		host.MinPeers = map[string]int{}
		for _, peer := range d.Peers {
			host.Peers[peer] = &rpc.PeersConfig{Targets: []string{"mem:///" + peer}, PingInterval: peerPingInterval}
			host.MinPeers[peer] = 1 // otherwise the first client requests could fail
		}
		inst, err := boot.NewInstance(ctx, d, host)
		if err != nil {
			s.Close()
			return nil, err
		}
		s.instances = append(s.instances, inst)
		s.group.Add(d.Name, newStopAfterDrain(inst), d.Peers...)
		if g, ok := inst.Service.(*gateway.Service); ok {
			s.gateway = g
		}
	}
	return s, nil
}

// Run runs all services until ctx is done or one of them fails.
func (s *Service) Run(ctx context.Context, ready func()) error { return s.group.Run(ctx, ready) }

// Drain closes client connections and finishes in-flight requests before ctx's deadline.
func (s *Service) Drain(ctx context.Context) error { return s.group.Drain(ctx) }

// Close closes all Postgres and NATS connections. The services must not be running.
func (s *Service) Close() {
	for _, inst := range s.instances {
		inst.Close()
	}
}

// Addr returns the gateway's address, or nil if it is not listening yet.
func (s *Service) Addr() net.Addr { return s.gateway.Addr() }

// OperatorAuth returns the keys for operator calls. They are different on each start.
func (s *Service) OperatorAuth() serviceauth.Config { return s.keys.Config(serviceauth.Operator) }

// Operator returns an in-memory client for the operator's operations on the named service.
func (s *Service) Operator(service api.Service) (_ api.Client, err error) {
	deps := s.rpc
	deps.Service = string(service)
	if deps.Credentials, err = serviceauth.New(s.OperatorAuth()); err != nil {
		return nil, err
	}
	transport, err := rpc.NewTransport("mem:///"+deps.Service, deps)
	return httpapi.Client{Transport: transport, Caller: httpapi.Caller{Operator: true}}, err
}
