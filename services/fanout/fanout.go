package fanout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/feed"
)

// Bus is the subset of *bus.Bus that the service uses.
type Bus interface {
	// Listen calls handle for each message on a subject until ctx is done.
	Listen(ctx context.Context, subject string, handle func(context.Context, bus.Msg), resync func(context.Context)) error
	// Ping makes a round trip to the NATS server.
	Ping(ctx context.Context) error
	// InProcess reports whether the NATS server runs in this process.
	InProcess() bool
}

// Search is the subset of the search API that the service uses. See NewSearch.
type Search = feed.Search

// Deps holds the service's dependencies.
type Deps struct {
	// Bus must reconnect automatically. The service does not close it.
	Bus Bus
	// Search serves access checks and log reads.
	Search Search
	// Draining starts a drain when it is closed, ahead of the call to Drain. It may be nil.
	Draining <-chan struct{}
	// Utilization measures fanoutv1.Load.Utilization. If it is nil, the replica reports no load.
	Utilization func() float64
	// Log, Meter and Tracer may be nil.
	Log    *slog.Logger
	Meter  metric.Meter
	Tracer trace.Tracer
}

// withDefaults checks the required dependencies and fills in the optional ones.
func (d Deps) withDefaults() (Deps, error) {
	if d.Bus == nil || d.Search == nil {
		return d, errors.New("create fanout service: Bus and Search are required")
	}
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	if d.Meter == nil {
		d.Meter = metricnoop.NewMeterProvider().Meter("fanout")
	}
	if d.Tracer == nil {
		d.Tracer = tracenoop.NewTracerProvider().Tracer("fanout")
	}
	return d, nil
}

// Service is a fanout replica.
//
//	[new] ──Run──▶ [serving] ──Drain, Deps.Draining──▶ [draining] ──Run's ctx──▶ [stopped]
//
// Attach fails with Unavailable unless the replica is serving. A draining replica rejects new
// subscriptions but keeps serving existing ones while gateways move them. Once they have all moved
// or the grace period ends, it flushes the queues and closes the streams.
type Service struct {
	fanoutv1.UnimplementedFanoutServiceServer

	cfg      Config
	log      *slog.Logger
	bus      Bus
	draining <-chan struct{}
	feeds    *feed.Set
	links    linkSet

	utilization func() float64

	busUnavailable atomic.Bool // set by monitorBus
}

// New validates cfg and creates a Service. It performs no I/O.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configure fanout: %w", err)
	}
	deps, err := deps.withDefaults()
	if err != nil {
		return nil, err
	}
	m, err := feed.NewMetrics(deps.Meter)
	if err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	s := &Service{
		cfg: cfg, log: deps.Log, bus: deps.Bus, draining: deps.Draining, links: newLinkSet(),
		utilization: deps.Utilization,
	}
	s.feeds = feed.NewSet(cfg.feed(), feed.Deps{
		Meter: deps.Meter,
		Log:   telemetry.Sampled(deps.Log, time.Second), Tracer: deps.Tracer, Search: deps.Search, Metrics: m,
		Listen: deps.Bus.Listen, BusUnavailable: s.busUnavailable.Load,
	})
	if err := s.registerGauges(deps.Meter); err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	return s, nil
}

// Register adds the service to a gRPC server.
func (s *Service) Register(r grpc.ServiceRegistrar) { fanoutv1.RegisterFanoutServiceServer(r, s) }

// Run serves until ctx is done. It becomes ready even if NATS is unavailable.
func (s *Service) Run(ctx context.Context, ready func()) error {
	var running sync.WaitGroup
	running.Go(func() { s.feeds.Run(ctx) })
	running.Go(func() { s.monitorBus(ctx) })
	if s.utilization != nil {
		running.Go(func() { s.reportLoad(ctx) })
	}
	s.links.serve()
	ready()
	select {
	case <-s.draining:
		s.drain(ctx)
		<-ctx.Done()
	case <-ctx.Done():
	}
	s.links.kill()
	running.Wait()
	s.links.wait()
	return nil
}

// Drain drains the replica and blocks until every stream has ended or ctx is done.
func (s *Service) Drain(ctx context.Context) error {
	s.drain(ctx)
	select {
	case <-s.links.done():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("flush gateway queues: %w", ctx.Err())
	}
}

// drainPollInterval is how often a draining replica checks for remaining subscriptions.
const drainPollInterval = 20 * time.Millisecond

// drain rejects new subscriptions, waits up to the grace period for gateways to move the existing
// ones, and closes all links. It may be called more than once.
func (s *Service) drain(ctx context.Context) {
	if s.links.startDrain() {
		s.log.LogAttrs(ctx, slog.LevelInfo, "draining", slog.Int("gateways", len(s.links.all())))
	}
	grace := time.NewTimer(s.cfg.DrainGrace)
	defer grace.Stop()
	poll := time.NewTicker(drainPollInterval)
	defer poll.Stop()
	for s.links.hasSubscriptions() {
		select {
		case <-poll.C:
			continue
		case <-grace.C:
		case <-ctx.Done():
		}
		break
	}
	s.links.closeAll()
}

// linkSet is the set of attached gateways. It is safe for concurrent use. Lock order: mu, then a
// Link's mutex.
type linkSet struct {
	mu       sync.Mutex
	state    linkState
	open     map[*deliver.Link]struct{}
	handlers sync.WaitGroup
	empty    chan struct{} // closed when state is closed and open is empty
	killed   chan struct{} // closed to end all streams without flushing
}

// linkState is the lifecycle state of a linkSet. It never decreases.
type linkState int

const (
	notServing linkState = iota
	serving              // accepting streams and subscriptions
	draining             // rejecting new streams and subscriptions
	closed               // every link is closed
)

func newLinkSet() linkSet {
	return linkSet{open: make(map[*deliver.Link]struct{}), empty: make(chan struct{}), killed: make(chan struct{})}
}

func (ls *linkSet) serve() {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.state = max(ls.state, serving)
}

// add adds l to the set, or returns false if the replica is not serving. After a successful add, the
// caller must call remove.
func (ls *linkSet) add(l *deliver.Link) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.state != serving {
		return false
	}
	ls.open[l] = struct{}{}
	ls.handlers.Add(1)
	return true
}

func (ls *linkSet) remove(l *deliver.Link) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.open, l)
	ls.handlers.Done()
	ls.checkEmptyLocked()
}

func (ls *linkSet) checkEmptyLocked() {
	if ls.state == closed && len(ls.open) == 0 {
		select {
		case <-ls.empty:
		default:
			close(ls.empty)
		}
	}
}

// isServing reports whether new subscriptions are accepted.
func (ls *linkSet) isServing() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.state == serving
}

// startDrain enters the draining state. It returns false if draining had already started.
func (ls *linkSet) startDrain() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.state >= draining {
		return false
	}
	ls.state = draining
	return true
}

// closeAll closes every link. Queued items are still sent.
func (ls *linkSet) closeAll() {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.state = closed
	for l := range ls.open {
		l.Close()
	}
	ls.checkEmptyLocked()
}

// kill ends every stream without flushing. It must be called only once.
func (ls *linkSet) kill() {
	ls.closeAll()
	close(ls.killed)
}

// hasSubscriptions reports whether any gateway has a subscription.
func (ls *linkSet) hasSubscriptions() bool {
	for _, l := range ls.all() {
		if l.Handles() > 0 {
			return true
		}
	}
	return false
}

func (ls *linkSet) all() []*deliver.Link {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return slices.Collect(maps.Keys(ls.open))
}

// done returns a channel that is closed once closeAll has been called and all streams have ended.
func (ls *linkSet) done() <-chan struct{} { return ls.empty }

// wait blocks until every stream's goroutines have exited.
func (ls *linkSet) wait() { ls.handlers.Wait() }
