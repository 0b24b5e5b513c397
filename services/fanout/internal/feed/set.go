package feed

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
)

const (
	// maxReads is the number of concurrent ReadLog calls per replica. A feed makes one at a time, and
	// feeds wait in a fair queue.
	maxReads = 16
	// maxHeads is the limit of a ReadHeads request.
	maxHeads = 10_000
)

// Config holds the timeouts of feeds. All fields must be positive.
type Config struct {
	// PollInterval is the time between polls of the heads, and between watermarks.
	PollInterval time.Duration
	// BusTimeout is how long a new feed waits for NATS to confirm its subscriptions.
	BusTimeout time.Duration
	// SearchTimeout limits one call to search.
	SearchTimeout time.Duration
	// RetryTimeout is how long a feed retries a call before it drops the subscriptions that need it.
	RetryTimeout time.Duration
}

// Search is the part of the search API that feeds use.
type Search interface {
	access.Checker
	ReadHeads(ctx context.Context, in *searchv1.ReadHeadsRequest,
		opts ...grpc.CallOption) (*searchv1.ReadHeadsResponse, error)
	ReadLog(ctx context.Context, in *searchv1.ReadLogRequest, opts ...grpc.CallOption) (*searchv1.ReadLogResponse, error)
}

// Deps holds the dependencies of a Set. All fields are required.
type Deps struct {
	Log     *slog.Logger
	Tracer  trace.Tracer
	Search  Search
	Metrics *Metrics
	Meter   metric.Meter
	// Listen is bus.Bus.Listen.
	Listen func(context.Context, string, func(context.Context, bus.Msg), func(context.Context)) error
	// BusUnavailable reports whether the replica has lost NATS.
	BusUnavailable func() bool
}

// Set holds the feeds of a replica. It is safe for concurrent use.
type Set struct {
	cfg Config
	Deps

	reads   *limit.Shares
	created chan *feed // feeds for Run to start
	done    chan struct{}
	// isolated is true while neither NATS nor search can tell the replica about new events.
	isolated      atomic.Bool
	subscriptions atomic.Int64
	catchingUp    atomic.Int64

	mu    sync.Mutex
	feeds map[tenant.ID]*feed
}

// NewSet returns an empty Set. Call Run once.
func NewSet(cfg Config, deps Deps) *Set {
	return &Set{
		cfg: cfg, Deps: deps, reads: limit.NewShares(deps.Meter, "fanout.log-reads", limit.FairQueue(maxReads)),
		created: make(chan *feed), done: make(chan struct{}), feeds: make(map[tenant.ID]*feed),
	}
}

// Stats is a snapshot of a Set.
type Stats struct {
	// Feeds is the number of communities with subscriptions.
	Feeds int
	// Subscriptions includes those that are CatchingUp.
	Subscriptions, CatchingUp int64
	// Queued is the number of NATS messages that wait for their feeds.
	Queued int
}

// Stats returns the current statistics.
func (s *Set) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := Stats{Feeds: len(s.feeds), Subscriptions: s.subscriptions.Load(), CatchingUp: s.catchingUp.Load()}
	for _, f := range s.feeds {
		stats.Queued += f.queued()
	}
	return stats
}

// Subscribe adds a subscription. The result is an Attached or Lost item on the handle's link. The
// caller must not modify c afterward.
func (s *Set) Subscribe(c *Subscribe) {
	community := c.Handle.Community()
	s.mu.Lock()
	f, exists := s.feeds[community]
	if !exists {
		f = newFeed(s, community)
		s.feeds[community] = f
	}
	accepted := !s.isolated.Load() && f.postSubscribe(c)
	s.mu.Unlock()
	if !accepted {
		c.Handle.Link().Drop(c.Handle, fault.Overloaded, "replica cannot follow the log")
	}
	if !exists {
		select {
		case s.created <- f:
		case <-s.done:
		}
	}
}

// Unsubscribe removes the subscription of a handle that was unregistered from its link.
func (s *Set) Unsubscribe(h *deliver.Handle) {
	if f := s.feed(h.Community()); f != nil {
		f.post(func(in *inbox) { in.commands = append(in.commands, command{unsubscribe: h}) })
	}
}

func (s *Set) feed(community tenant.ID) *feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.feeds[community]
}

// retire removes a feed without subscriptions, unless a command has just arrived.
func (s *Set) retire(f *feed) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.hasCommands() {
		return false
	}
	delete(s.feeds, f.community)
	return true
}

// Run runs the feeds and polls the heads until ctx is done.
func (s *Set) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	defer close(s.done)
	running.Go(func() { s.pollHeads(ctx) })
	for {
		select {
		case f := <-s.created:
			running.Go(func() { f.run(ctx) })
		case <-ctx.Done():
			return
		}
	}
}

// pollHeads finds the entries whose NATS messages were lost with no later message to reveal the
// gap.
func (s *Set) pollHeads(ctx context.Context) {
	lastContact := time.Now()
	for lifecycle.Sleep(ctx, lifecycle.UntilTick(s.cfg.PollInterval)) {
		err := s.poll(ctx)
		if err != nil && ctx.Err() == nil {
			s.Log.LogAttrs(ctx, slog.LevelWarn, "reading the heads of the logs failed", slog.Any(telemetry.KeyError, err))
		}
		now := time.Now()
		if err == nil || !s.BusUnavailable() {
			lastContact = now
		}
		s.isolated.Store(now.Sub(lastContact) >= s.cfg.RetryTimeout)
	}
}

// poll sends every feed a tick, with its head if that could be read.
func (s *Set) poll(ctx context.Context) (err error) {
	s.mu.Lock()
	feeds := maps.Clone(s.feeds)
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, s.cfg.SearchTimeout)
	defer cancel()
	if len(feeds) == 0 && s.isolated.Load() {
		// An isolated replica has no feeds, but must notice when search returns. No community has the ID 0.
		_, err = s.Search.ReadHeads(ctx, &searchv1.ReadHeadsRequest{Communities: []int64{0}})
	}
	for communities := range slices.Chunk(slices.Collect(maps.Keys(feeds)), maxHeads) {
		var resp *searchv1.ReadHeadsResponse
		if err == nil {
			req := &searchv1.ReadHeadsRequest{}
			for _, community := range communities {
				req.Communities = append(req.Communities, int64(community))
			}
			resp, err = s.Search.ReadHeads(ctx, req)
		}
		for _, community := range communities {
			feeds[community].post(func(in *inbox) {
				in.tick = true
				in.head = resp.GetHeads()[int64(community)]
			})
		}
	}
	return err
}
