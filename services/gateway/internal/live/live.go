package live

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

const (
	// tick is the resolution of timeouts and backoffs. Without any, Run wakes only once a second.
	tick = 125 * time.Millisecond
	// minDelay is how long a deferred registration waits at least for the client to close it.
	minDelay = 20 * time.Millisecond
)

// Config configures a Live.
type Config struct {
	// ResumeTimeout is how long a registration may take to catch up on some replica before it is lost.
	ResumeTimeout time.Duration
	// Warmup is how long a replica must be connected before registrations move to it.
	Warmup time.Duration
	// Gateways may be nil if this gateway is the only one.
	Gateways *replicas.Set
}

// Live manages a gateway's registrations. It is safe for concurrent use.
type Live struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics.Metrics
	peers   *rpc.Peers
	inbox   inbox
	ticker  *lifecycle.Ticker

	mu          sync.Mutex
	links       map[*link]struct{} // those that may get registrations
	communities map[tenant.ID]*community
	connections int                        // of all communities
	behind      map[*Registration]struct{} // unbound or catching up
	lastHandle  uint64
	lastSerial  uint64
	receipts    receipts
	recipients  []*Registration // a buffer for deliverOnce
	rebalanceAt time.Time       // when to place every connection anew; zero if no change is pending
	lastSample  time.Time
	// rank and gateways are the result of Config.Gateways.Rank at the last sample.
	rank, gateways int
	rankSettlesAt  time.Time // zero unless registrations may be placed by an earlier rank
}

// inbox holds the changes that callers make without Live.mu.
type inbox struct {
	mu       sync.Mutex
	deferred map[tenant.ID][]*Registration // by community, oldest first
	ended    []*Registration
	wake     chan struct{}
}

// New returns a Live. Registrations wait until Run is called.
func New(cfg Config, peers *rpc.Peers, log *slog.Logger, m *metrics.Metrics) *Live {
	return &Live{
		cfg: cfg, peers: peers, log: log, metrics: m, ticker: lifecycle.NewTicker(tick),
		inbox: inbox{deferred: make(map[tenant.ID][]*Registration), wake: make(chan struct{}, 1)},
		links: make(map[*link]struct{}), communities: make(map[tenant.ID]*community),
		behind: make(map[*Registration]struct{}), lastSample: time.Now(), gateways: 1,
	}
}

// Register sends r to a replica. It must be called at most once for r, and not from a Target.
func (lv *Live) Register(r *Registration) {
	r.pack()
	lv.mu.Lock()
	defer lv.mu.Unlock()
	// Unregister relies on this order: it sees either that r is active, or this sees that r has ended.
	r.active.Store(true)
	if !r.ended.Load() {
		lv.lastSerial++
		r.serial = lv.lastSerial
		r.liveSince = time.Now().UnixMicro()
		lv.join(r)
		lv.markBehind(r)
		lv.assign(r, nil)
	}
}

// HasReplicas reports whether any replica can take registrations.
func (lv *Live) HasReplicas() bool {
	lv.mu.Lock()
	defer lv.mu.Unlock()
	return len(lv.links) > 0
}

// RegisterLater is like Register after about a tenth of a second. Most clients close a lookup right
// after its EOSE, and it then costs the replicas nothing. The delay loses only ephemeral events.
func (lv *Live) RegisterLater(r *Registration) {
	r.deferredAt = time.Now()
	lv.inbox.mu.Lock()
	defer lv.inbox.mu.Unlock()
	lv.inbox.deferred[r.spec.Community] = append(lv.inbox.deferred[r.spec.Community], r)
	lv.ticker.Hurry()
}

// Expedite ends the delay of a community's deferred registrations. Call it before a write, which
// they would otherwise have to read from the log.
func (lv *Live) Expedite(community tenant.ID) {
	lv.inbox.mu.Lock()
	due := lv.inbox.deferred[community]
	delete(lv.inbox.deferred, community)
	lv.inbox.mu.Unlock()
	lv.registerAll(due)
}

// registerDeferred registers the deferred registrations that have waited for minDelay.
func (lv *Live) registerDeferred(now time.Time) {
	var due []*Registration
	lv.inbox.mu.Lock()
	for community, waiting := range lv.inbox.deferred {
		n := 0
		for n < len(waiting) && now.Sub(waiting[n].deferredAt) >= minDelay {
			n++
		}
		due = append(due, waiting[:n]...)
		lv.inbox.deferred[community] = waiting[n:]
		if n == len(waiting) {
			delete(lv.inbox.deferred, community)
		}
	}
	if len(lv.inbox.deferred) > 0 {
		lv.ticker.Hurry()
	}
	lv.inbox.mu.Unlock()
	lv.registerAll(due)
}

func (lv *Live) registerAll(due []*Registration) {
	for _, r := range due {
		if !r.ended.Load() {
			lv.Register(r)
		}
	}
}

// Unregister ends r asynchronously, so the Target may still receive calls shortly afterward. It
// never blocks, and may be called before Register and from a Target.
func (lv *Live) Unregister(r *Registration) {
	if r.ended.Swap(true) || !r.active.Load() {
		return
	}
	lv.inbox.mu.Lock()
	lv.inbox.ended = append(lv.inbox.ended, r)
	lv.inbox.mu.Unlock()
	signal(lv.inbox.wake)
}

func (lv *Live) removeEnded() {
	lv.inbox.mu.Lock()
	ended := lv.inbox.ended
	lv.inbox.ended = nil
	lv.inbox.mu.Unlock()
	lv.mu.Lock()
	defer lv.mu.Unlock()
	for _, r := range ended {
		lv.remove(r)
	}
}

// Run connects to all fanout replicas and handles timeouts until ctx is done.
func (lv *Live) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { lv.peers.Each(ctx, lv.serve) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-lv.inbox.wake:
			lv.removeEnded()
		case <-lv.ticker.C():
			lv.ticker.Rest()
			lv.registerDeferred(time.Now())
			lv.onTick(ctx)
		}
	}
}

func (lv *Live) onTick(ctx context.Context) {
	lv.mu.Lock()
	defer lv.mu.Unlock()
	now := time.Now()
	for r := range lv.behind {
		switch {
		case now.Sub(r.behindSince) > lv.cfg.ResumeTimeout:
			lv.fail(r, fault.Overloaded)
		case r.link == nil && !now.Before(r.retryAt):
			lv.assign(r, nil)
		}
	}
	lv.receipts.expire(now)
	lv.sampleRank(now)
	lv.rebalance(ctx, now)
	if len(lv.behind) > 0 || !lv.rebalanceAt.IsZero() {
		lv.ticker.Hurry()
	}
}

// signal wakes the receiver of c without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
