package ingest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/demand"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/limit/headroom"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/importer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/personaldata"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/relaykey"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/trash"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/bots"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/entrust"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/repos"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/workflows"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/huddle"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/later"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/presence"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/reads"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/oauth"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/oidc"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/commit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/eventquota"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/verify"
)

// maxErasures limits the stored events that one transaction reads in order to replace or delete
// them.
const maxErasures = 256

// lanePoolPercent is the share of the Postgres pool for batches that may wait for locks.
const lanePoolPercent = 40

// stopMargin is added to the commit timeout to get a component's stop timeout.
const stopMargin = 5 * time.Second

// logSampleInterval is the minimum time between repeats of a log message.
const logSampleInterval = 5 * time.Second

// Role is ingest's database role.
const Role = "apiary_ingest"

// Deps holds the dependencies of a Service.
type Deps struct {
	Log    *slog.Logger
	Meter  metric.Meter
	Tracer trace.Tracer
	// DB is a pool with the role Role. The caller closes it after Run has returned.
	DB *pgxpool.Pool
	// Writable, if set, fails while a commit is known to be unable to finish.
	Writable func() error
	// KeysCurrent, if set, fails until the database has confirmed the replica's keys. DB must not
	// work until then.
	KeysCurrent func() error
	// Bus is the NATS connection. The caller closes it after Run has returned.
	Bus *bus.Bus
	// Status collects the state of the cluster for operators. If it is nil, they get 404.
	Status *clusterstatus.Reporter
	// Draining is closed to reject new submissions and end the Publish streams. May be nil.
	Draining <-chan struct{}
	// Now is the clock for validating submitted events. The default is time.Now. Deletions and
	// reminders use the database's clock instead.
	Now func() time.Time
	// Replicas divides the background work. If it is nil, this replica does all of it.
	Replicas *replicas.Set
	// Demand, if set, is told of clients' requests.
	Demand *demand.Signal
}

// Service is the ingest service. It implements lifecycle.Service and lifecycle.Drainer.
type Service struct {
	replicas *replicas.Set
	demand   *demand.Signal
	ingestv1.UnimplementedIngestServiceServer

	cfg        Config
	log        *slog.Logger
	sampledLog *slog.Logger // for errors that repeat during an outage
	tracer     trace.Tracer
	waker      *workflows.Waker
	metrics    *metrics
	now        func() time.Time

	bus          *bus.Bus
	clock        *clock.Keeper
	store        *events.Store
	channels     *channel.Store
	members      *membership.Store
	keyTransfers *keytransfer.Store
	names        *names.Server
	holds        *retention.Holds
	trash        *trash.Server
	personalData *personaldata.Server
	eventQuota   *eventquota.Counter
	headroom     *headroom.Monitor
	groups       *groups.Store
	moderation   *moderation.Store
	accounts     *account.Store
	oidc         *oidc.Server
	keyring      *escrow.Keyring
	credentials  *credential.Server
	oauth        *oauth.Server
	signer       *signer.Signer
	entrust      *entrust.Server
	agents       *agents.Server
	bots         *bots.Server
	huddles      *huddle.Server
	later        *later.Store
	communities  *communities.Store
	relayKeys    *relaykey.Store
	repos        *repos.Store
	retention    *retention.Server
	verifier     *verify.Pool
	commits      *commit.Queue
	ephemerals   *commit.Queue
	presence     *presence.Service
	publisher    *commit.Publisher
	register     func(grpc.ServiceRegistrar)
	handler      http.Handler
	group        *lifecycle.Group

	backlog   atomic.Int64        // submissions without a verdict
	inFlight  *semaphore.Weighted // bytes of submissions without a verdict
	draining  <-chan struct{}     // closed when draining begins
	vanished  lifecycle.Trigger   // a vanish request needs background cleanup
	erased    lifecycle.Trigger   // a person was erased, so the log must be searched for copies
	deleted   lifecycle.Trigger   // a community deletion was requested
	rewritten lifecycle.Trigger   // the history of a channel has changed without an event
	regrouped lifecycle.Trigger   // channels wait for changes of their groups
	replicaID string              // identifies this process in purge leases

	mu      sync.Mutex
	closed  bool           // no more streams; guarded by mu
	streams sync.WaitGroup // readers and sequencers; Add only with mu held and closed false
}

// New returns a Service. It performs no I/O and starts no goroutines.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := errors.Join(cfg.Validate(), cfg.CheckKey()); err != nil {
		return nil, fmt.Errorf("configure ingest: %w", err)
	}
	if deps.DB == nil || deps.Bus == nil || deps.Log == nil || deps.Meter == nil || deps.Tracer == nil {
		return nil, errors.New("configure ingest: DB, Bus, Log, Meter and Tracer are required")
	}
	if deps.Now == nil {
		deps.Now = time.Now
	}
	if deps.KeysCurrent == nil {
		deps.KeysCurrent = func() error { return nil }
	}
	x, err := newMetrics(deps.Meter)
	if err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	s := &Service{
		replicas:   deps.Replicas,
		demand:     deps.Demand,
		cfg:        cfg,
		log:        deps.Log,
		sampledLog: telemetry.Sampled(deps.Log, logSampleInterval),
		tracer:     deps.Tracer,
		metrics:    x,
		now:        deps.Now,
		bus:        deps.Bus,
		clock:      &clock.Keeper{DB: deps.DB, Log: deps.Log},
		inFlight:   semaphore.NewWeighted(pendingBytes),
		draining:   deps.Draining,
		vanished:   lifecycle.NewTrigger(),
		erased:     lifecycle.NewTrigger(),
		deleted:    lifecycle.NewTrigger(),
		regrouped:  lifecycle.NewTrigger(),
		rewritten:  lifecycle.NewTrigger(),
		replicaID:  rand.Text(),
	}
	key, err := cfg.relayKey()
	if err != nil {
		return nil, fmt.Errorf("configure ingest: %w", err)
	}
	if s.keyring, err = escrow.NewKeyring(cfg.EscrowSecret.Reveal()); err != nil {
		return nil, fmt.Errorf("configure ingest: %w", err)
	}
	s.publisher = commit.NewPublisher(deps.Bus, func(ctx context.Context) { x.unpublished.Add(ctx, 1) })
	s.waker = workflows.NewWaker(deps.DB, deps.Bus)
	s.buildStores(deps.DB, key, deps.Meter)
	err = errors.Join(s.eventQuota.Observe(deps.Meter), s.headroom.Observe(deps.Meter, "apiary_ingest_quota_used_ratio"))
	if err != nil {
		return nil, fmt.Errorf("create quota metrics: %w", err)
	}
	s.oidc, err = oidc.New(oidc.Deps{
		People: s.accounts, Keyring: s.keyring, Allow: cfg.SignInAllow, Log: s.sampledLog,
		SignIns: x.signIns, Renewals: x.renewals,
	})
	if err != nil {
		return nil, fmt.Errorf("configure ingest: %w", err)
	}
	s.members.OnLeaseDue = s.oidc.Wake
	limits := wire.DefaultLimits()
	limits.Frame = batchBytes
	s.entrust.Limits = limits
	workers, large := cfg.workers()
	s.verifier = verify.New(verify.Config{
		Workers: workers, LargeWorkers: large, Wire: limits, Now: deps.Now, Log: s.sampledLog,
		Policy:  s.signer.Limits,
		Backlog: s.backlog.Load,
		Observe: func(ctx context.Context, took time.Duration) { x.verify.Record(ctx, took.Seconds()) },
	})
	s.presence = presence.New(presence.Config{TTL: cfg.PresenceTTL}, presence.Deps{
		Bus: deps.Bus, Store: s.store, Key: key, Now: deps.Now, Log: s.sampledLog, Meter: deps.Meter,
		KeyCurrent: deps.KeysCurrent,
	})
	s.buildQueues(deps)
	if s.handler, err = s.buildHandler(deps); err != nil {
		return nil, err
	}
	marks := &reads.Server{DB: s.store, Bus: deps.Bus, Key: key, Now: s.now, Moved: x.readMarks, Log: s.sampledLog}
	relay := &relayServer{service: s, key: key, devices: marks}
	s.register = func(r grpc.ServiceRegistrar) {
		ingestv1.RegisterIngestServiceServer(r, s)
		ingestv1.RegisterRelayServiceServer(r, relay)
		ingestv1.RegisterImportServiceServer(r, &importer.ImportServer{
			Store: s.store, Communities: s.communities, Verifier: s.verifier, Key: key, Now: s.now,
			OnPurgePending: s.vanished.Fire, Imported: x.imported, KeyTransfers: s.keyTransfers,
		})
		ingestv1.RegisterIdentityServiceServer(r, &keytransfer.Server{Store: s.keyTransfers})
		importerv1.RegisterStateServiceServer(r, &importer.StateServer{DB: s.store})
		ingestv1.RegisterPresenceServiceServer(r, s.presence)
		ingestv1.RegisterHuddleServiceServer(r, s.huddles)
		ingestv1.RegisterAgentServiceServer(r, &membership.AgentServer{Store: s.members, MaxAgents: cfg.AgentsPerOwner})
		ingestv1.RegisterTokenServiceServer(r, s.entrust)
		ingestv1.RegisterReadServiceServer(r, marks)
		ingestv1.RegisterOverlayServiceServer(r, relaykey.NewOverlays(s.store, key, deps.KeysCurrent, deps.Now))
	}
	if err := x.observePublisher(deps.Meter, s.publisher); err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	s.assemble(deps.Meter)
	return s, nil
}

func (s *Service) buildQueues(deps Deps) {
	limits := func() commit.Limits {
		return commit.Limits{
			Events: batchEvents, Bytes: min(batchBytes, s.maxMessageBytes()), Erasures: maxErasures,
		}
	}
	committer := &commit.Committer{
		Store: s.store, Writable: deps.Writable, OnPurgePending: s.vanished.Fire,
		Timeout: s.cfg.CommitTimeout, Observe: s.metrics.recordCommit, Tracer: deps.Tracer, Log: s.sampledLog,
		ObserveCached: func(ctx context.Context, events int) { s.metrics.cached.Add(ctx, int64(events)) },
	}
	s.commits = commit.NewQueue(s.cfg.QueueEvents, limits, committer.Flush)
	s.commits.Isolate(int(deps.DB.Config().MaxConns)*lanePoolPercent/100, committer.TryFlush)
	ephemeral := &commit.Ephemeral{
		Store: s.store, Bus: deps.Bus, Timeout: s.cfg.CommitTimeout,
		Presence: s.presence, Log: s.sampledLog,
		Frames: commit.NewFrameLimiter(s.cfg.AgentFramesPerSecond, s.now),
	}
	s.ephemerals = ephemeral.NewQueue(s.cfg.QueueEvents, limits)
}

// assemble adds the components in start order. They stop in reverse, so the Publish streams finish
// before the queues that they depend on.
func (s *Service) assemble(meter metric.Meter) {
	s.group = lifecycle.NewGroup(lifecycle.Config{
		Log: s.log,
		// A stream ends only after its last batch commits or times out.
		StopTimeout: s.cfg.CommitTimeout + stopMargin,
	})
	s.group.Add("publisher", s.publisher)
	s.group.Add("waker", lifecycle.Background(s.waker.Run))
	s.group.Add("commits", s.commits, "publisher")
	s.group.Add("presence", s.presence)
	s.group.Add("ephemerals", s.ephemerals, "presence")
	s.group.Add("maintenance", lifecycle.Background(func(ctx context.Context) {
		lifecycle.RunJobs(ctx, "ingest", s.sampledLog, meter, s.replicas.Divide(s.jobs()...)...)
	}), "ephemerals", "publisher")
	s.group.Add("leases", s.oidc, "publisher")
	s.group.Add("verifier", s.verifier)
	s.group.Add("open-streams", lifecycle.OnStop(s.waitStreams), "commits", "ephemerals", "verifier")
}

// messageHeadroom is reserved for a NATS message's headers and framing.
const messageHeadroom = 1 << 10

// maxMessageBytes returns the maximum size of the envelopes in one NATS message. There is no
// limit until the first connection to NATS.
func (s *Service) maxMessageBytes() int {
	maxPayload := s.bus.MaxPayload()
	if maxPayload == 0 {
		return math.MaxInt
	}
	return int(maxPayload) - messageHeadroom
}

// maxEventBytes returns the maximum size of an event's JSON. An event must fit in a batch, and an
// ephemeral one can reach subscribers only through NATS.
func (s *Service) maxEventBytes() int {
	return min(batchBytes, s.maxMessageBytes()) - policy.SummaryBytes - 2*policy.EnvelopeOverhead
}

// Run runs the service until ctx is done. Readiness does not depend on Postgres or NATS.
func (s *Service) Run(ctx context.Context, ready func()) error { return s.group.Run(ctx, ready) }

// Drain waits until the components have finished their current work or ctx is done.
func (s *Service) Drain(ctx context.Context) error { return s.group.Drain(ctx) }

// Register adds the service to a gRPC server, which must drain and stop before the service does.
func (s *Service) Register(r grpc.ServiceRegistrar) { s.register(r) }

func (s *Service) isDraining() bool {
	select {
	case <-s.draining:
		return true
	default:
		return false
	}
}

// track registers n stream goroutines. It returns false after shutdown has begun.
func (s *Service) track(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.streams.Add(n)
	return true
}

// waitStreams rejects new streams and waits for the goroutines of existing ones.
func (s *Service) waitStreams() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.streams.Wait()
	return nil
}
