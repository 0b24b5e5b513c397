package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// PeersConfig configures discovery and health checking for a service's replicas. Zero durations
// select the defaults.
type PeersConfig struct {
	Targets  []string `help:"Replica addresses: HOST:PORT, unix:///PATH, or dns:///NAME:PORT to use every address of a DNS name." placeholder:"TARGET"`
	Fallback string   `help:"Stable HOST:PORT that leads to any ready replica, such as a Kubernetes Service. It is used while no replica in the targets is live." placeholder:"TARGET" advanced:""`

	// PingInterval is how long a connection may be quiet before the replica is pinged.
	PingInterval time.Duration `default:"250ms" group:"internal"`
	// PingTimeout is the silence after which a replica is considered down, if another replica
	// responds.
	PingTimeout time.Duration `default:"1500ms" group:"internal"`
	// ResolveInterval is the interval between DNS lookups of dns:/// targets.
	ResolveInterval time.Duration `default:"2s" group:"internal"`
}

const (
	defaultPingInterval    = 250 * time.Millisecond
	defaultPingTimeout     = 1500 * time.Millisecond
	defaultResolveInterval = 2 * time.Second

	// resolveRetryDelay is the delay after a failed DNS lookup. It is short so that a lost packet does
	// not slow down startup.
	resolveRetryDelay = 250 * time.Millisecond

	// maxPeers limits the number of replicas, including those discovered through DNS.
	maxPeers = 1024
	// retireGrace is how long a connection stays open after its address is removed from DNS, so that
	// in-flight calls can finish and subscriptions can move.
	retireGrace = 30 * time.Second
	// maxSubscribers limits the number of Subscribe calls that take effect.
	maxSubscribers = 1024
)

// Peer is one replica. Name is the configured target, or address:port for a replica discovered
// through DNS. It is stable across restarts and the same in all processes with the same targets.
//
// Conn survives a replica restart; calls fail with Unavailable in the meantime. Peers closes it
// when the replica is removed from DNS or Run returns. Callers must not close it.
type Peer struct {
	Name string
	Conn *grpc.ClientConn
	// Waits measures the calls on Conn. It starts over when Conn reconnects.
	Waits *WaitMeter

	condition lifecycle.Condition
}

// Peers tracks the live replicas of a service. A replica is live while it is connected, and no other
// replica reports a better lifecycle.Condition. Users of Peers need no failure detector of their own.
//
//   - A crashed replica is removed immediately.
//   - A slow replica stays, as long as anything arrives from it.
//   - A silent replica is removed within PingInterval + PingTimeout (1.75 s by default), and its
//     pending calls fail. If no other replica responds either, it gets ten times as long. A replica with
//     no pending work gets five seconds more; see [WaitsWhile].
//   - A draining replica is removed, but its connection keeps working. So is a replica that has been in a
//     worse condition than another for two seconds.
//   - While no replica is live, the fallback stands in as the only one. It is never the other replica that
//     shortens the wait for a silent one, because it may lead to the same process.
//
// Peers is a lifecycle.Service and is safe for concurrent use. Run must be called only once.
type Peers struct {
	cfg     PeersConfig
	deps    Deps
	targets []target
	http    *http.Transport
	lookup  lookupFunc

	next atomic.Uint64 // round robin
	live atomic.Pointer[[]Peer]
	// calls counts the calls and streams in progress, apart from health checks, and requests the HTTP requests.
	calls, requests atomic.Int64

	mu          sync.Mutex
	peers       map[string]*peer // guarded by mu
	fallback    *peer            // guarded by mu; nil unless it is configured
	changedAt   time.Time        // guarded by mu; when the live set last changed
	subscribers []chan struct{}  // guarded by mu
}

// Validate checks the number and syntax of the targets, and the syntax of the fallback.
func (c *PeersConfig) Validate() error {
	if n := len(c.Targets); n == 0 || n > maxPeers {
		return fmt.Errorf("%w list: %d targets, want 1 to %d", ErrTarget, n, maxPeers)
	}
	var errs []error
	for _, t := range c.Targets {
		_, err := parseTarget(t)
		errs = append(errs, err)
	}
	if c.Fallback != "" && (checkTarget(c.Fallback) != nil || strings.HasPrefix(c.Fallback, schemeDNS)) {
		errs = append(errs, fmt.Errorf("%w %q: the fallback must be one address, as HOST:PORT", ErrTarget, c.Fallback))
	}
	return errors.Join(errs...)
}

// NewPeers validates cfg and returns a Peers that starts connecting when Run is called.
func NewPeers(cfg PeersConfig, deps Deps) (*Peers, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.PingInterval <= 0 {
		cfg.PingInterval = defaultPingInterval
	}
	if cfg.PingTimeout <= 0 {
		cfg.PingTimeout = defaultPingTimeout
	}
	if cfg.ResolveInterval <= 0 {
		cfg.ResolveInterval = defaultResolveInterval
	}
	p := &Peers{cfg: cfg, deps: deps.withDefaults(), lookup: lookupDNS, peers: map[string]*peer{}}
	p.http = newHTTPTransport(deps)
	p.live.Store(&[]Peer{})
	for _, t := range cfg.Targets {
		parsed, err := parseTarget(t)
		if err != nil {
			return nil, err
		}
		p.targets = append(p.targets, parsed)
	}
	return p, nil
}

// Live returns the live peers, sorted by name. The caller must not modify the slice.
func (p *Peers) Live() []Peer { return *p.live.Load() }

// Names returns the names of the live peers, sorted.
func (p *Peers) Names() []string {
	live := p.Live()
	names := make([]string, len(live))
	for i := range live {
		names[i] = live[i].Name
	}
	return names
}

// Get returns the named peer if it is live.
func (p *Peers) Get(name string) (Peer, bool) {
	live := p.Live()
	i, ok := slices.BinarySearchFunc(live, name, func(q Peer, name string) int { return strings.Compare(q.Name, name) })
	if !ok {
		return Peer{}, false
	}
	return live[i], true
}

// Pick returns the next live peer in round-robin order, skipping the names in exclude. It returns
// false if there is none.
func (p *Peers) Pick(exclude ...string) (Peer, bool) {
	live := p.Live()
	n := uint64(len(live))
	if n == 0 {
		return Peer{}, false
	}
	start := p.next.Add(1) - 1
	for i := range n {
		if q := live[(start+i)%n]; !slices.Contains(exclude, q.Name) {
			return q, true
		}
	}
	return Peer{}, false
}

// Subscribe returns a channel that is signaled when the live set changes. Pending signals are
// coalesced. There is no way to unsubscribe, so call it once per component, not per request. After
// 1,024 subscriptions, new channels are never signaled.
func (p *Peers) Subscribe() <-chan struct{} {
	ch := make(chan struct{}, 1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.subscribers) < maxSubscribers {
		p.subscribers = append(p.subscribers, ch)
	}
	return ch
}

// Await blocks until at least n peers are live or ctx is done. It polls, and is intended only for
// startup and tests.
func (p *Peers) Await(ctx context.Context, n int) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for len(p.Live()) < n {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for %d peers, %d are live: %w", n, len(p.Live()), ctx.Err())
		}
	}
	return nil
}

// Run maintains the live set until ctx is done and then closes all connections.
// It calls ready immediately.
func (p *Peers) Run(ctx context.Context, ready func()) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer p.http.CloseIdleConnections()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := p.apply(ctx, &wg, p.static()); err != nil {
		return err
	}
	if p.cfg.Fallback != "" {
		q, err := newFallback(ctx, p)
		if err != nil {
			return err
		}
		p.mu.Lock()
		p.fallback = q
		p.mu.Unlock()
		wg.Go(q.run)
	}
	if ready != nil {
		ready()
	}
	if !p.dynamic() {
		<-ctx.Done()
		return nil
	}
	for tick := time.NewTimer(0); ; {
		select {
		case <-ctx.Done():
			tick.Stop()
			return nil
		case <-tick.C:
		}
		next := p.cfg.ResolveInterval
		if names, err := p.resolve(ctx); err == nil {
			if err := p.apply(ctx, &wg, names); err != nil {
				return err
			}
		} else if ctx.Err() == nil {
			// Keep the last known set during a DNS outage.
			p.deps.Log.LogAttrs(ctx, slog.LevelWarn, "peer DNS lookup failed", slog.Any("error", err))
			next = min(next, resolveRetryDelay)
		}
		tick.Reset(next)
	}
}

// apply starts a peer for each new name and retires the peers missing from names. Only the Run
// goroutine calls it.
func (p *Peers) apply(ctx context.Context, wg *sync.WaitGroup, names []string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	wanted := make(map[string]bool, len(names))
	for _, name := range names {
		wanted[name] = true
		if known := p.peers[name]; known != nil {
			known.reinstate()
			continue
		}
		if len(p.peers) >= maxPeers {
			p.deps.Log.LogAttrs(ctx, slog.LevelError, "too many peers, ignoring one", slog.String("peer", name))
			continue
		}
		q, err := newPeer(ctx, name, p)
		if err != nil {
			return err
		}
		p.peers[name] = q
		wg.Go(q.run)
	}
	for name, q := range p.peers {
		if !wanted[name] {
			q.retire()
		}
	}
	p.publishLocked()
	return nil
}

// setCondition records q's condition and logs any change.
func (p *Peers) setCondition(q *peer, c lifecycle.Condition, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if q.condition == c {
		return
	}
	q.condition = c
	p.publishLocked()
	level := slog.LevelInfo
	if c != lifecycle.Healthy && q.ctx.Err() == nil { // do not warn during local shutdown
		level = slog.LevelWarn
	}
	p.deps.Log.LogAttrs(q.ctx, level, "peer changed",
		slog.String("peer", q.name), slog.String("condition", c.String()), slog.String("reason", reason))
}

// hasSuspect reports whether a live replica has left a ping unanswered.
func (p *Peers) hasSuspect() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.peers {
		if q.isAvailable() && q.silence.Load() > 1 {
			return true
		}
	}
	return false
}

// hasSubstitute reports whether a replica other than q can work and answers its pings promptly.
func (p *Peers) hasSubstitute(q *peer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, other := range p.peers {
		if other != q && other.isAvailable() && other.condition < lifecycle.Broken && other.silence.Load() <= 1 {
			return true
		}
	}
	return false
}

// remove deletes q when its goroutine exits.
func (p *Peers) remove(q *peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.peers[q.name] == q {
		delete(p.peers, q.name)
	}
	p.publishLocked()
}

// publishLocked updates the snapshot and notifies subscribers if it changed. The caller must hold
// mu.
func (p *Peers) publishLocked() {
	live := p.chooseLocked()
	slices.SortFunc(live, func(a, b Peer) int { return strings.Compare(a.Name, b.Name) })
	if slices.Equal(live, p.Live()) {
		return
	}
	p.live.Store(&live)
	p.changedAt = time.Now()
	for _, ch := range p.subscribers {
		select {
		case ch <- struct{}{}:
		default: // a signal is already pending
		}
	}
}
