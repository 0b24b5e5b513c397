package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/limit/usage"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/accesslog"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/clientapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/cursor"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/huddle"
	"github.com/apiary-relay/apiary/services/gateway/internal/live"
	"github.com/apiary-relay/apiary/services/gateway/internal/loginqueue"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/overload"
	"github.com/apiary-relay/apiary/services/gateway/internal/pairing"
	"github.com/apiary-relay/apiary/services/gateway/internal/presence"
	"github.com/apiary-relay/apiary/services/gateway/internal/protocol"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
	"github.com/apiary-relay/apiary/services/gateway/internal/replay"
	"github.com/apiary-relay/apiary/services/gateway/internal/revalidate"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
	"github.com/apiary-relay/apiary/services/gateway/internal/webapp"
)

// software is the project URL advertised in NIP-11.
const software = "https://github.com/apiary-relay/apiary"

// Deps holds the gateway's dependencies.
type Deps struct {
	// Ingest, Fanout and Search are the replicas of the services that the gateway calls.
	Ingest, Fanout, Search *rpc.Peers
	// Audit, Workflow and Media serve proxied HTTP routes. If one is nil, its routes return 404.
	Audit, Workflow, Media *rpc.Peers
	// Control delivers revocations. If it is nil, sockets that lose access stay open until the next
	// periodic check (Config.RevalidateInterval).
	Control revalidate.Bus
	// Pairing carries device pairing messages between gateways. If it is nil, /pair returns 404.
	Pairing pairing.Bus
	// Huddles carries huddle audio between gateways. If it is nil, huddle audio is disabled.
	Huddles huddle.Bus
	// Status receives the probe of the reverse proxy. It may be nil.
	Status *clusterstatus.Reporter
	// Gateways carries quota usage, login queue notices, used tokens and changed statuses. If it is nil, this
	// gateway acts as the only one.
	Gateways bus.Broadcaster
	// Health answers /_readiness. It may be nil.
	Health *admin.Health
	// Version is shown in NIP-11.
	Version string
	// Log, Meter and Tracer may be nil.
	Log    *slog.Logger
	Meter  metric.Meter
	Tracer trace.Tracer
	// Replicas has the other gateways' load. If it is nil, connections are not rebalanced.
	Replicas *replicas.Set
}

func (d Deps) withDefaults() (Deps, error) {
	if d.Ingest == nil || d.Fanout == nil || d.Search == nil {
		return d, errors.New("create gateway: ingest, fanout and search peers are required")
	}
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	if d.Meter == nil {
		d.Meter = metricnoop.NewMeterProvider().Meter("gateway")
	}
	if d.Tracer == nil {
		d.Tracer = tracenoop.NewTracerProvider().Tracer("gateway")
	}
	return d, nil
}

// Service is a gateway instance. To stop it gracefully, call Drain and then cancel the context
// passed to Run.
type Service struct {
	replicas *replicas.Set
	cfg      Config
	log      *slog.Logger
	metrics  *metrics.Metrics
	search   searchv1.SearchServiceClient
	conns    *hub.Conns
	submit   *submit.Submitter
	roster   *presence.Roster
	live     *live.Live
	sockets  *protocol.Server
	relay    *edge.Relay
	pairing  *pairing.Server
	router   *edge.Router
	server   *http.Server
	usage    *usage.Tracker
	gateways bus.Broadcaster
	logins   *loginqueue.Queue
	overload *overload.Detector
	replays  *replay.Guard

	directory   *edge.Directory
	revocations *authz.RevocationLog
	revalidator *revalidate.Revalidator
	accessLog   *accesslog.Recorder // nil without Deps.Audit

	draining atomic.Bool

	mu       sync.Mutex
	listener net.Listener
}

// New validates cfg and returns a gateway. It does not listen until Run is called.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configure gateway: %w", err)
	}
	deps, err := deps.withDefaults()
	if err != nil {
		return nil, err
	}
	m, err := metrics.New(deps.Meter)
	if err != nil {
		return nil, fmt.Errorf("create gateway metrics: %w", err)
	}
	// Debug lines are not sampled, because an operator looks there for the verdict of one event.
	log := telemetry.SampledIf(deps.Log, time.Second, func(level slog.Level) bool { return level > slog.LevelDebug })
	id := rand.Text()
	presenceClient := ingestv1.NewPresenceServiceClient(presence.Conn{Peers: deps.Ingest})
	s := &Service{
		replicas: deps.Replicas,
		cfg:      cfg, log: deps.Log, metrics: m,
		search: searchv1.NewSearchServiceClient(deps.Search),
		conns:  hub.NewConns(),
		roster: presence.New(cfg.presence(id), presenceClient, log),
		live:   live.New(cfg.live(deps.Replicas), deps.Fanout, log, m),

		revocations: authz.NewRevocationLog(),
		replays:     replay.NewGuard(id, deps.Gateways, log),
	}
	if deps.Audit != nil {
		s.accessLog = accesslog.New(auditv1.NewAuditServiceClient(deps.Audit), log)
	}
	s.usage = usage.New(id, cfg.quotas())
	s.gateways = deps.Gateways
	s.logins, err = loginqueue.New(loginqueue.Config{
		Bus: deps.Gateways, Connected: s.roster.Connected, Log: deps.Log, Meter: deps.Meter,
	})
	if err != nil {
		return nil, fmt.Errorf("create login queue: %w", err)
	}
	s.overload, err = overload.NewDetector(cfg.OverloadWait, deps.Log, deps.Meter)
	if err != nil {
		return nil, fmt.Errorf("create overload detector: %w", err)
	}
	s.submit = submit.New(cfg.submit(id, s.overload.ObserveWait), deps.Ingest, log, m)
	if deps.Replicas != nil {
		deps.Replicas.Load = func() replicas.Load { return s.load(deps) }
	}
	if err := s.usage.RegisterMetrics(deps.Meter); err != nil {
		return nil, fmt.Errorf("create gateway metrics: %w", err)
	}
	s.directory = edge.NewDirectory(cfg.directory(s.usage, deps.Meter), s.search, s.revocations)
	tokens := ingestv1.NewTokenServiceClient(deps.Ingest)
	s.revalidator = revalidate.New(cfg.revalidate(), revalidate.Deps{
		Log: deps.Log, Bus: deps.Control, Search: s.search, Directory: s.directory, Conns: s.conns,
		Revocations: s.revocations, Tokens: tokens,
	})
	authorizer := authz.New(cfg.RPCTimeout, authz.Deps{
		Search: s.search, Agents: ingestv1.NewAgentServiceClient(deps.Ingest), Revocations: s.revocations,
		Tokens: tokens, Meter: deps.Meter,
		ObserveWait: func(ctx context.Context, caller limit.QuotaOwner, start time.Time, wait time.Duration) {
			s.overload.ObserveWait(ctx, start, wait)
			s.logins.Waited(caller, wait)
		},
	})
	queries := query.New(cfg.query(), query.Deps{
		Metrics: m, Search: s.search, Presence: presenceClient, Overlays: ingestv1.NewOverlayServiceClient(deps.Ingest),
		Replicas: deps.Search, ObserveWait: s.overload.ObserveWait,
		Timelines: searchv1.NewTimelineServiceClient(deps.Search),
	})
	publisher := submit.NewPublisher(s.submit, pendingBytes, deps.Tracer, m)
	s.sockets = protocol.NewServer(cfg.protocol(), protocol.Deps{
		Log: log, Metrics: m, Authz: authorizer, Revocations: s.revocations, Queries: queries, Publisher: publisher,
		Cursors: &cursor.Issuer{Ingest: ingestv1.NewOverlayServiceClient(deps.Ingest)},
		Live:    s.live, Roster: s.roster, Ingest: deps.Ingest, AccessLog: s.accessLog,
		LoginQueue: s.logins, Overload: s.overload, Reads: ingestv1.NewReadServiceClient(deps.Ingest),
		Tracer:     deps.Tracer,
		Revalidate: func(socket *protocol.Socket) { s.revalidator.Schedule(socket) },
	})
	proxies, err := edge.ParseNetworks(cfg.TrustedProxies)
	if err != nil {
		return nil, fmt.Errorf("configure gateway: %w", err)
	}
	limiter := ratelimit.New(cfg.rateLimits(s.usage, deps.Meter))
	operatorKeys, operatorHosts := cfg.operators()
	clients := clientapi.New(clientapi.Config{
		Wire: cfg.wire(), Timeout: apiTimeout, MaxRequests: cfg.MaxHTTPRequests, MaxLimit: cfg.MaxLimit,
		DefaultLimit: cfg.DefaultLimit(), OperatorKeys: operatorKeys,
	}, clientapi.Deps{
		Log: log, Metrics: m, AccessLog: s.accessLog, Authz: authorizer, Limiter: limiter, Queries: queries,
		Publisher: publisher, Tokens: tokens, Replays: s.replays, LoginQueue: s.logins, Overload: s.overload,
		Reads: ingestv1.NewReadServiceClient(deps.Ingest), Backends: deps.backends(),
	})
	var app *webapp.App
	if !cfg.DisableWebApp {
		if app, err = webapp.New(cfg.StaticDir); err != nil {
			return nil, err
		}
	}
	s.relay = &edge.Relay{
		App: app,
		Log: log, Metrics: m, Limiter: limiter, Directory: s.directory, Conns: s.conns, Sockets: s.sockets,
		Slots:    edge.NewSlots(m.Meter(), int64(cfg.MaxConnections)),
		Upgrader: conn.Upgrader{Config: cfg.conn(), Log: log, Metrics: m},
		Key:      &edge.RelayKey{Ingest: ingestv1.NewOverlayServiceClient(deps.Ingest), Configured: cfg.RelayPubkey},
		Info: edge.Info{
			Software: software, Version: deps.Version, PubKey: cfg.Contact,
			Wire: cfg.wire(), MaxSubs: cfg.MaxSubscriptions, MaxLimit: cfg.MaxLimit, DefaultLimit: cfg.DefaultLimit(),
			MaxChannels: cfg.MaxChannels, MaxLiveChannels: cfg.MaxLiveChannels, MaxSubValues: cfg.MaxFilterValues,
			CreatedAtWindow: cfg.MaxClockSkew,
		},
	}
	router := &edge.Router{
		Log: log, Metrics: m, Directory: s.directory, TrustForwardedHost: cfg.TrustForwardedHost, TrustedProxies: proxies,
		PathPrefix: cfg.PathPrefix, AllowedOrigins: cfg.AllowedOrigins, Limiter: limiter, Health: deps.Health,
		OperatorHosts: operatorHosts, Tracer: deps.Tracer,
		Scheme: func(host string) string { return edge.Scheme(cfg.PublicScheme, cfg.Listen, host) },
	}
	if deps.Status != nil {
		deps.Status.Probes["proxy"] = router.DiagnoseProxy
	}
	s.pairing = pairing.New(deps.Pairing, s.relay.Upgrader, limiter)
	if err := s.handleHuddles(clients.Mux, authorizer, deps, log); err != nil {
		return nil, err
	}
	s.handlePages(clients.Mux, deps)
	if err := mount(router, clients, app); err != nil {
		return nil, err
	}
	s.router = router
	clients.Router = fault.Handler(log, router)
	s.server = &http.Server{
		Handler:        s.closeWhileDraining(clients.Router),
		ReadTimeout:    readTimeout,
		WriteTimeout:   writeTimeout,
		IdleTimeout:    idleTimeout,
		ConnState:      conn.TrackIdle,
		MaxHeaderBytes: maxHeaderBytes,
		ErrorLog:       slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	return s, nil
}

// Addr returns the listen address, or nil if Run has not opened it yet.
func (s *Service) Addr() net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener == nil {
		return nil
	}
	return s.listener.Addr()
}

// HTTP server limits. The timeouts do not apply to upgraded connections.
const (
	readTimeout    = 10 * time.Second
	writeTimeout   = 30 * time.Second
	maxHeaderBytes = 32 << 10
	// idleTimeout outlasts the idle timeouts of load balancers: 60 seconds at AWS, 4 minutes at Azure and 10
	// minutes at Google Cloud. A balancer answers 502 if it reuses a connection that the gateway is closing.
	idleTimeout = 620 * time.Second
	// apiTimeout limits an API request. It is below writeTimeout so that the error can still be sent.
	apiTimeout = 20 * time.Second
)

// shutdownGrace is how long remaining connections get to close after Run's context is canceled.
const shutdownGrace = 2 * time.Second

// Run serves clients until ctx is done. It calls ready once it is listening, without waiting for
// backends. While a backend is unavailable, clients get retryable errors.
func (s *Service) Run(ctx context.Context, ready func()) error {
	tcp, err := new(net.ListenConfig).Listen(ctx, "tcp", s.cfg.Listen)
	if err != nil {
		return fmt.Errorf("listen for clients: %w", err)
	}
	maxTCP := math.MaxInt32
	if s.cfg.MaxConnections > 0 {
		maxTCP = s.cfg.MaxConnections + spareConnections
	}
	// An IP address has separate allowances for WebSocket and HTTP connections.
	listener := conn.LimitListener(tcp.(*net.TCPListener), maxTCP, s.router.LimitPeers(ctx, 2*s.cfg.MaxConnectionsPerIP))
	return s.Serve(ctx, listener, ready)
}

// Serve is like Run, but accepts clients from listener and does not limit their TCP connections. It
// closes listener before it returns.
func (s *Service) Serve(ctx context.Context, listener net.Listener, ready func()) (err error) {
	s.mu.Lock()
	s.listener = listener
	s.mu.Unlock()

	// Background components must keep running until the last connection has closed.
	backgroundCtx, stopBackground := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	background.Go(func() { s.submit.Run(backgroundCtx) })
	background.Go(func() { s.live.Run(backgroundCtx) })
	background.Go(func() { s.usage.Run(backgroundCtx, s.gateways, s.log) })
	background.Go(func() { s.rebalance(backgroundCtx) })
	background.Go(func() { s.evacuate(backgroundCtx) })
	background.Go(func() { s.logins.Run(backgroundCtx) })
	background.Go(func() { s.roster.Run(backgroundCtx) })
	background.Go(func() { s.roster.Follow(backgroundCtx, s.gateways) })
	background.Go(func() { s.replays.Run(backgroundCtx) })
	background.Go(func() { s.revalidator.Run(backgroundCtx) })
	background.Go(func() { s.accessLog.Run(backgroundCtx, s.cfg.AccessLogInterval) })

	s.metrics.Init(ctx)
	s.log.LogAttrs(ctx, slog.LevelInfo, "listening for clients", slog.String("address", listener.Addr().String()))
	ready()

	stopClose := context.AfterFunc(ctx, func() { _ = s.server.Close() })
	if err = s.server.Serve(listener); errors.Is(err, http.ErrServerClosed) || s.draining.Load() {
		<-ctx.Done() // after Drain closes the listener, in-flight requests still need the backends
		err = nil
	}
	stopClose()
	_ = s.server.Close() // fails only if the listener is already closed
	s.pairing.Close()
	s.closeRemaining()
	s.relay.Wait()
	stopBackground()
	background.Wait()
	if err != nil {
		return fmt.Errorf("serve clients: %w", err)
	}
	return nil
}

// closeRemaining closes all remaining connections and kills those that outlast shutdownGrace.
func (s *Service) closeRemaining() {
	s.roster.StartDraining()
	s.conns.Refuse()
	for _, m := range s.conns.Members() {
		m.Restart(time.Now().Add(protocol.DrainTimeout))
	}
	select {
	case <-s.conns.Empty():
	case <-time.After(shutdownGrace):
		for _, m := range s.conns.Members() {
			m.Kill()
		}
	}
}
