// Package replay lets a NIP-98 token for a read work once, without a commit (ADR 155).
//
// A gateway claims a token by publishing its ID to all gateways, which remember it until it has expired.
// The response waits until the claim has come back from NATS. If another gateway's claim of the token comes
// first, the request is a replay.
//
// Whenever the gateways may not all know a token, ingest records it in Postgres too, as for a write:
//
//   - The claim does not come back, because NATS is down, slow or denies the subject.
//   - This gateway has recently missed messages, so others may have used Postgres.
//   - The memory for the community, or for all of them, is full.
//
// A gateway knows no claims from before its start, so it refuses tokens that are dated earlier.
package replay

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	// echoTimeout is how long a response waits for its claim to come back.
	echoTimeout = time.Second
	// maxUnsent limits the claims that wait for NATS, and so the size of a message.
	maxUnsent = 4096
	// upkeepInterval is the time between looks for expired tokens.
	upkeepInterval = time.Second
)

var errBeforeStart = fault.New(fault.Overloaded,
	"the relay has restarted since this request was signed; check your clock, and sign it again")

// Guard holds one gateway's view of the used tokens. It is safe for concurrent use.
type Guard struct {
	gateway string
	bus     bus.Broadcaster
	log     *slog.Logger
	started int64         // Unix seconds
	wake    chan struct{} // wakes the sender

	mu      sync.Mutex
	used    memory
	pending map[tokenID]*claim // not confirmed yet
	unsent  []*busv1.TokenClaim
	// deaf is set until the subscription starts, and from a claim that did not come back until one does.
	deaf bool
	// durableUntil is the latest date, in Unix seconds, of the tokens that may be known only to Postgres.
	// It is 0 until the subscription starts.
	durableUntil int64
}

// claim is guarded by Guard.mu.
type claim struct {
	token
	// settled is closed when the claim has come back, or when it never will.
	settled chan struct{}
	// echoed and lost record that this claim has come back, and that another gateway's came before it.
	echoed, lost bool
	// fits is false if other gateways may have no room for the token.
	fits bool
}

// NewGuard returns the Guard of a gateway that starts now. If b is nil, the gateway acts as the only one.
func NewGuard(gateway string, b bus.Broadcaster, log *slog.Logger) *Guard {
	return &Guard{
		gateway: gateway, bus: b, log: log, started: time.Now().Unix(), wake: make(chan struct{}, 1),
		used: newMemory(), pending: map[tokenID]*claim{}, deaf: true,
	}
}

// Claim implements httpapi.ClaimFunc. ev must be a verified token.
func (g *Guard) Claim(community tenant.ID, ev *nostr.Event) (func(context.Context) (bool, error), error) {
	if ev.CreatedAt < g.started {
		return nil, errBeforeStart
	}
	c := &claim{token: token{community, ev.CreatedAt, tokenID(ev.ID[:])}, settled: make(chan struct{})}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.used.has(c.token) || g.pending[c.id] != nil {
		return nil, httpapi.ErrReplayed
	}
	c.fits = g.used.add(c.token)
	if g.bus == nil {
		return func(context.Context) (bool, error) { return c.fits, nil }, nil
	}
	if len(g.unsent) < maxUnsent {
		g.pending[c.id] = c
		g.unsent = append(g.unsent, &busv1.TokenClaim{Community: int64(community), CreatedAt: c.createdAt, Id: c.id[:]})
	} else {
		close(c.settled)
	}
	return func(ctx context.Context) (bool, error) { return g.confirm(ctx, c) }, nil
}

// confirm sends all unsent claims, waits for c, and reports whether every gateway will know its token.
func (g *Guard) confirm(ctx context.Context, c *claim) (sufficient bool, err error) {
	g.mu.Lock()
	deaf := g.deaf
	due := g.pending[c.id] == c || len(g.unsent) == maxUnsent
	g.mu.Unlock()
	if due { // otherwise, c has left with another request's claim
		select {
		case g.wake <- struct{}{}:
		default:
		}
	}
	late := false
	if !deaf {
		select {
		case <-c.settled:
		case <-time.After(echoTimeout):
			late = true
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.pending[c.id] == c {
		delete(g.pending, c.id)
	}
	if late && !c.echoed && !g.deaf {
		g.deaf = true
		g.log.LogAttrs(ctx, slog.LevelWarn, "no reply from NATS, recording the tokens of reads in Postgres",
			slog.String("subject", subject.Tokens))
	}
	if c.lost {
		return false, httpapi.ErrReplayed
	}
	return c.echoed && c.fits && c.createdAt > g.durableUntil, err
}

// Run exchanges claims and frees expired tokens until ctx is done.
func (g *Guard) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	if g.bus != nil {
		running.Go(func() { g.send(ctx) })
		running.Go(func() {
			err := g.bus.Listen(ctx, subject.Tokens, g.receive, g.resync)
			if ctx.Err() == nil {
				g.log.LogAttrs(ctx, slog.LevelWarn, "token claims unavailable", slog.Any(telemetry.KeyError, err))
			}
		})
	}
	for lifecycle.Sleep(ctx, lifecycle.UntilTick(upkeepInterval)) {
		g.mu.Lock()
		g.used.expire(time.Now())
		g.mu.Unlock()
	}
}

// resync handles the start of the subscription, and the loss of messages.
func (g *Guard) resync(context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.deaf = false
	if g.durableUntil == 0 {
		// Logins follow a start, so only the tokens from before the subscription cost a commit.
		g.durableUntil = time.Now().Unix()
	} else {
		g.durableUntil = time.Now().Add(auth.HTTPWindow).Unix()
	}
}

// send publishes claims until ctx is done. It has its own goroutine, because a frozen NATS server can block it.
func (g *Guard) send(ctx context.Context) {
	for {
		select {
		case <-g.wake:
		case <-ctx.Done():
			return
		}
		g.mu.Lock()
		claims := g.unsent
		g.unsent = nil
		g.mu.Unlock()
		if len(claims) == 0 {
			continue
		}
		payload, err := proto.Marshal(&busv1.TokenClaims{Gateway: g.gateway, Claims: claims})
		if err != nil || g.bus.Notify(ctx, subject.Tokens, payload) != nil {
			g.abandon(claims) // the NATS health check reports an outage
		}
	}
}

func (g *Guard) abandon(claims []*busv1.TokenClaim) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, sent := range claims {
		if c := g.pending[tokenID(sent.GetId())]; c != nil {
			g.settleLocked(c)
		}
	}
}

func (g *Guard) settleLocked(c *claim) {
	delete(g.pending, c.id)
	close(c.settled)
}

func (g *Guard) receive(_ context.Context, m bus.Msg) {
	var message busv1.TokenClaims
	if proto.Unmarshal(m.Data, &message) != nil {
		return
	}
	own := message.GetGateway() == g.gateway
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.deaf && own {
		// The cause may be an overload, which more commits would prolong.
		g.durableUntil = max(g.durableUntil, time.Now().Unix())
		g.deaf = false
	}
	for _, received := range message.GetClaims() {
		t := token{community: tenant.ID(received.GetCommunity()), createdAt: received.GetCreatedAt()}
		copy(t.id[:], received.GetId())
		if !own {
			g.used.add(t)
		}
		if c := g.pending[t.id]; c != nil {
			c.echoed = own
			c.lost = !own
			g.settleLocked(c)
		}
	}
}
