package boot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/buskey"
	"github.com/apiary-relay/apiary/pkg/platform/bus/demand"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
)

// Host specifies where an instance listens and where it finds its dependencies.
type Host struct {
	// RPC must have a logger and both telemetry providers.
	RPC rpc.Deps
	// Auth must have a key that its trusted keys list under the name of the service.
	Auth serviceauth.Config
	// Health, if set, receives the dependency checks and controls the gRPC health status.
	Health *admin.Health
	// Metrics, if set, supplies the values for Descriptor.Stats.
	Metrics prometheus.Gatherer
	// Utilization, if set, is Process.Utilization.
	Utilization *clusterstatus.Utilization
	Shared      config.Shared
	// DataDir is the parent of Env.DataDir.
	DataDir string
	// SecretFlags is Process.SecretFlags.
	SecretFlags []string

	// Postgres is required if the service has a Database.
	Postgres Connector
	NATS     bus.Config
	// EmbeddedNATS, if set, is used instead of NATS.URL.
	EmbeddedNATS nats.InProcessConnProvider
	// BusKey is set if all services run in this process. Otherwise, the replicas agree on one.
	BusKey *buskey.Key
	// Alone is set if the service cannot have other replicas, so that it need not report to them.
	Alone bool

	GRPC rpc.ServerConfig
	// MemoryName, if set, also serves the instance at mem:///MemoryName in RPC.Memory.
	MemoryName string
	// Peers must have an entry for each service in Descriptor.Peers.
	Peers map[string]*rpc.PeersConfig
	// MinPeers is the number of healthy replicas of each peer to wait for at startup.
	MinPeers map[string]int
}

// Instance is one replica of a service, with its connections and gRPC server. It starts the peer
// connections, the service and the server in that order, and drains and stops them in reverse.
type Instance struct {
	// Service is the result of Descriptor.New.
	Service lifecycle.Service

	server     *rpc.Server
	env        Env
	group      *lifecycle.Group
	components []lifecycle.Service
	// keysChecked is set when the service keys have been compared with the retired ones.
	keysChecked atomic.Bool
}

// NewInstance builds the service that d describes. It succeeds even if Postgres, NATS or the peers
// are unreachable. The caller must call Close.
func NewInstance(ctx context.Context, d Descriptor, h Host) (*Instance, error) {
	var err error
	if h.RPC.Credentials, err = newCredentials(d.Name, h.Auth); err != nil {
		return nil, err
	}
	draining := make(chan struct{})
	inst := &Instance{
		env: Env{
			Log:      h.RPC.Log,
			Meter:    h.RPC.MeterProvider.Meter(d.Name),
			Tracer:   h.RPC.TracerProvider.Tracer(d.Name),
			Shared:   h.Shared,
			Peers:    map[string]*rpc.Peers{},
			Draining: draining,
			Health:   h.Health,
			Checks:   map[string]admin.Check{},

			TracerProvider: h.RPC.TracerProvider,
			Credentials:    h.RPC.Credentials,
		},
		group: lifecycle.NewGroup(lifecycle.Config{OnDraining: func() { close(draining) }}),
	}
	if d.UsesDataDir {
		inst.env.DataDir = filepath.Join(h.DataDir, d.Name)
	}
	err = inst.connect(ctx, d, h)
	if err == nil {
		inst.addReporter(d, h)
		inst.addChecklist(h)
		inst.Service, err = d.New(&inst.env)
	}
	if err != nil {
		inst.Close()
		return nil, err
	}
	if inst.env.DB != nil && h.Utilization != nil {
		h.Utilization.AddPool(inst.env.DB.IsCrowded)
	}
	inst.add(d.Name, inst.Service)
	if !d.Public {
		inst.add("grpc", inst.newServer(d, h)) //nolint:contextcheck // the server gets its context in Run
	}
	inst.addChecks(d, h)
	return inst, nil
}

// newCredentials fails for settings with which no other service would accept the named one.
func newCredentials(service string, cfg serviceauth.Config) (*serviceauth.Credentials, error) {
	credentials, err := serviceauth.New(cfg)
	if err != nil {
		return nil, err
	}
	if err := credentials.CheckComplete(); err != nil {
		return nil, err
	}
	switch holder := credentials.Caller(); holder {
	case serviceauth.Retired:
		return nil, ConfigError(serviceauth.ErrOwnKeyRetired)
	case "":
		return nil, errors.New("auth.trusted-keys does not list the key in auth.key; take both from one directory of " +
			`"apiary auth keygen"`)
	case service:
		return credentials, nil
	default:
		return nil, fmt.Errorf("auth.key is the key of %s; set it to the content of %s.key", holder, service)
	}
}

func (i *Instance) connect(ctx context.Context, d Descriptor, h Host) (err error) {
	if d.Database.Role != "" {
		if i.env.DB, err = h.Postgres.Open(ctx, d.Database, h.RPC); err != nil {
			return err
		}
		i.add("postgres", i.env.DB)
	}
	// All connections of a process use one meter, so that they do not export duplicate series.
	i.env.Bus, err = bus.Connect(ctx, h.NATS, bus.Options{
		Name: d.Name, InProcess: h.EmbeddedNATS, Log: h.RPC.Log, Meter: h.RPC.MeterProvider.Meter("bus"),
		AuthKey: h.Auth.Key, Credentials: h.RPC.Credentials, Key: h.BusKey,
	})
	if err != nil {
		return err
	}
	i.env.Replicas = replicas.NewSet(d.Name, i.env.Bus, i.env.Draining, h.RPC.Log)
	if !h.Alone {
		i.add("replicas", i.env.Replicas)
	}
	if i.env.DB != nil {
		i.env.Demand = demand.NewSignal(i.env.Bus)
		i.add("demand", i.env.Demand)
	}
	for _, name := range d.Peers {
		h.RPC.Service = name
		h.RPC.TrustRetirements = name == d.RetiredKeysFrom
		peers, err := rpc.NewPeers(*h.Peers[name], h.RPC)
		if err != nil {
			return fmt.Errorf("configure %s replicas: %w", name, err)
		}
		i.env.Peers[name] = peers
		i.add(name+" client", peers)
	}
	i.add("peer discovery", lifecycle.Task(func(ctx context.Context) error {
		for name, peers := range i.env.Peers {
			if err := peers.Await(ctx, h.MinPeers[name]); err != nil {
				return fmt.Errorf("connect to %s: %w", name, err)
			}
		}
		return nil
	}))
	i.add("service keys", lifecycle.Func(func(ctx context.Context, ready func()) error {
		return i.requireCurrentKeys(ctx, i.env.Peers[d.RetiredKeysFrom], ready)
	}))
	return nil
}

// requireCurrentKeys learns the retired service keys from source, or from the database if source is nil.
// Settings from before a rotation fail the start, so that a rollout stops while the old replicas serve.
// A running replica fails only if its own key is retired, because a rolling rotation retires keys that
// the other replicas still list.
func (i *Instance) requireCurrentKeys(ctx context.Context, source *rpc.Peers, ready func()) error {
	if source != nil && len(source.Live()) == 0 {
		ready() // the replica starts, so that it can report what it lacks
		if err := source.Await(ctx, 1); err != nil {
			return nil //nolint:nilerr // the replica is stopping
		}
		ready = func() {}
	}
	if err := i.env.Credentials.CheckCurrent(); err != nil {
		return ConfigError(err)
	}
	i.keysChecked.Store(true)
	ready()
	select {
	case <-i.env.Credentials.OwnKeyRetired():
		return serviceauth.ErrOwnKeyRetired
	case <-ctx.Done():
		return nil
	}
}

func (i *Instance) newServer(d Descriptor, h Host) *rpc.Server {
	h.RPC.Service = d.Name
	opts := rpc.ServerOptions{Deps: h.RPC, MemoryName: h.MemoryName, Callers: rpc.Callers{}}
	maps.Copy(opts.Callers, d.Callers)
	opts.Callers["gateway"] = append([]string{rpc.HTTP}, d.Callers["gateway"]...)
	// In-memory callers have no other replica to move to, so the server stays healthy until it drains.
	if h.Health != nil && h.MemoryName == "" {
		opts.Draining = h.Health.Draining()
	}
	server := rpc.NewServer(h.GRPC, opts)
	i.server = server
	if service, ok := i.Service.(GRPCService); ok {
		server.Register(service.Register)
	}
	if handler, ok := i.Service.(http.Handler); ok {
		server.HandleHTTP(handler)
	}
	return server
}

func (i *Instance) addReporter(d Descriptor, h Host) {
	r := clusterstatus.NewReporter(d.Name, i.env.Bus)
	r.AllInOne = h.EmbeddedNATS != nil
	r.Health = h.Health
	r.Metrics = h.Metrics
	r.Stats = d.Stats
	r.Utilization = h.Utilization
	for name, value := range map[string]any{
		"max-content-size": h.Shared.MaxContentSize, "max-clock-skew": h.Shared.MaxClockSkew,
		"max-limit": h.Shared.MaxLimit,
	} {
		r.Settings[name] = fmt.Sprint(value)
	}
	for name, peers := range i.env.Peers {
		r.Checks[name] = peers.Check
	}
	i.env.Status = r
	i.add("status", r)
}

func (i *Instance) add(name string, component lifecycle.Service) {
	i.group.Add(name, component)
	i.components = append(i.components, component)
}

// Run implements lifecycle.Service.
func (i *Instance) Run(ctx context.Context, ready func()) error {
	if i.env.Demand != nil {
		ctx = lifecycle.WithIdle(ctx, i.env.Demand.Idle)
		ctx = lifecycle.WithQuiet(ctx, i.env.Demand.Quiet)
	}
	return i.group.Run(ctx, ready)
}

// Drain implements lifecycle.Drainer.
func (i *Instance) Drain(ctx context.Context) error { return i.group.Drain(ctx) }

// Components returns the components in start order. A test can run them directly, instead of
// calling Run, to simulate a crash by stopping them without draining.
func (i *Instance) Components() []lifecycle.Service { return i.components }

// Close closes the NATS connection and the Postgres pool. The instance must not be running.
func (i *Instance) Close() {
	if i.server != nil {
		i.server.Close()
	}
	if i.env.Bus != nil {
		i.env.Bus.Close()
	}
	if i.env.DB != nil {
		i.env.DB.Close()
	}
}
