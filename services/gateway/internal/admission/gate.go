package admission

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

const (
	// maxLoginWait leaves time for the access check within the shortest known timeout for AUTH, which is
	// nostr-tools' 4.4 s.
	maxLoginWait = 2500 * time.Millisecond
	// maxRetries is how often the Gate rejoins the line for a client that it has refused within passTTL. That
	// saves the client's reconnects, which would take a quarter of the capacity during a flood. The whole wait
	// stays below the web app's 20 s. Buzz's apps that allow only 8 or 10 s reconnect then, as after a refusal.
	maxRetries = 6
	// maxReadWait leaves half of the 10 s that Buzz's newer app allows for a read.
	maxReadWait = 5 * time.Second
	// maxHint is the longest that a refused client is told to stay away.
	maxHint = 30 * time.Second
	// passTTL is how long a user without a socket on this gateway stays admitted after their last read.
	passTTL = time.Minute
	// maxPasses limits the memory for such users. The least recently active one becomes a newcomer again.
	maxPasses = 1 << 16
)

// User is a key in a community. The key need not have access, and is verified except in [Gate.Login].
type User struct {
	Community tenant.ID    `json:"community"`
	Key       nostr.PubKey `json:"key"`
}

// Client is a user at one IPv4 address or IPv6 /64.
type Client struct {
	User
	Network netip.Prefix
	// Person is the key that the client's reads are charged to: an agent's owner, or else Key. It is zero
	// if the key is not known to have access. Keys are free, so all such clients of an address count as one.
	Person nostr.PubKey
}

// purpose is what a user waits for. A login begins a new start even if the user is already reading.
type purpose struct {
	User
	login bool
	// socket gives each login its own ticket, because its key is not verified yet. It is 0 in Gate.passes.
	socket uint64
}

// ticket is one place in the line. All of a user's requests with the same purpose share it.
type ticket struct {
	purpose  purpose
	client   Client
	entry    *limit.Entry[*ticket]
	requests int
	admitted chan struct{} // closed when the requests may proceed
	hadTurn  bool          // the ticket was admitted by the line, and not along with another one
}

// Gate admits the clients of one gateway. It is safe for concurrent use. The gateway's limits on
// connections and requests bound the number of clients that wait.
type Gate struct {
	bus       bus.Broadcaster
	connected func(tenant.ID, nostr.PubKey) bool
	metrics   *metrics
	strain    *strain
	sockets   atomic.Uint64 // the last purpose.socket

	mu         sync.Mutex
	line       line
	tickets    map[purpose]*ticket
	passes     *simplelru.LRU[purpose, time.Time] // the times at which they expire
	refused    *simplelru.LRU[Client, time.Time]  // the times of the latest refusals of logins
	turns      int64                              // given so far
	ramping    bool                               // a timer will call advance
	lastReturn time.Time                          // the latest time at which a refused client is expected
}

// New returns an empty Gate. connected reports whether a key has a socket on this gateway. b may be nil
// if there are no other gateways.
func New(b bus.Broadcaster, connected func(tenant.ID, nostr.PubKey) bool, meter metric.Meter) (*Gate, error) {
	passes, err := simplelru.NewLRU[purpose, time.Time](maxPasses, nil)
	if err != nil {
		return nil, err
	}
	refused, err := simplelru.NewLRU[Client, time.Time](maxPasses, nil)
	if err != nil {
		return nil, err
	}
	s, err := newStrain()
	if err != nil {
		return nil, err
	}
	g := &Gate{
		bus: b, connected: connected, tickets: map[purpose]*ticket{}, passes: passes, refused: refused,
		strain: s, line: line{communities: map[tenant.ID]*community{}, busy: map[person]reader{}, level: s.level},
	}
	g.metrics, err = newMetrics(meter, g.Waiting, s)
	return g, err
}

// Waiting returns the length of the line.
func (g *Gate) Waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.tickets)
}

// Saturated reports whether work is being shed, or some newcomers wait or might have to.
func (g *Gate) Saturated() bool {
	if _, level := g.strain.highest(); level > float64(Typing) {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.tickets) > 0 || g.line.load >= busyPerAddress
}

// Busy counts c's person as busy until done is called. It does not block. Call it only for a read that
// holds a backend, or waits for one with other people's reads.
func (g *Gate) Busy(c Client) (done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.line.beginRead(c)
	return func() { g.endRead(c) }
}

func (g *Gate) endRead(c Client) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.line.endRead(c)
	g.advance()
}

// Login waits up to 2.5 seconds until a new socket of c may start, and is then like Busy. A client
// that was refused in the last minute waits up to 17.5 seconds. Unless ctx is done, an error has reason
// fault.Overloaded and says when to retry.
//
// A signature check would be a third of a refusal's cost, so c.Key is only claimed. Login calls verify, which
// reports whether the claim is true, only if the key has a pass. It must not block, or its time would reveal the
// pass. The caller must verify the claim after Login in any case.
func (g *Gate) Login(ctx context.Context, c Client, verify func() bool) (done func(), err error) {
	start := time.Now()
	p := purpose{User: c.User, login: true, socket: g.sockets.Add(1)}
	var turns int64
	for attempts := g.attemptsFor(c); !g.usePass(c.User, verify); attempts-- {
		if attempts == 0 || ctx.Err() != nil {
			g.noteRefusal(c)
			return nil, g.refusal(ctx, fault.Overloaded, maxLoginWait, turns)
		}
		if done, turns = g.enter(ctx, c, p, start, maxLoginWait); done != nil {
			return done, nil
		}
	}
	return g.Busy(c), nil
}

// Read is like Login for an HTTP read that may precede a login. It waits up to five seconds, and only if
// the user has no socket on any gateway and has not read lately. Its error has reason fault.RateLimited,
// because Buzz's apps follow the hint only with status 429.
func (g *Gate) Read(ctx context.Context, c Client) (done func(), err error) {
	if g.connected(c.Community, c.Key) {
		return g.Busy(c), nil
	}
	done, turns := g.enter(ctx, c, purpose{User: c.User}, time.Now(), maxReadWait)
	if done == nil {
		return nil, g.refusal(ctx, fault.RateLimited, maxReadWait, turns)
	}
	g.strain.noteRead(c.User)
	return done, nil
}

// enter waits in the line once, for a client that came at start. done is nil if it got no turn. turns is
// Gate.turns when it joined.
func (g *Gate) enter(
	ctx context.Context, c Client, p purpose, start time.Time, maxWait time.Duration,
) (done func(), turns int64) {
	t, turns := g.join(c, p)
	if t == nil {
		return g.Busy(c), turns
	}
	if !g.await(ctx, t, maxWait) {
		return nil, turns
	}
	if t.hadTurn {
		g.metrics.admitted(ctx, time.Since(start))
	}
	return func() { g.endRead(t.client) }, turns
}

// attemptsFor returns how often a login of c joins the line. It rejoins at the end, or the clients with a short
// timeout would never reach the front.
func (g *Gate) attemptsFor(c Client) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if at, _ := g.refused.Peek(c); time.Since(at) < passTTL {
		return 1 + maxRetries
	}
	return 1
}

func (g *Gate) noteRefusal(c Client) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refused.Add(c, time.Now())
}

// usePass reports whether u has a pass for a login, and verify confirms u. A pass is good for one login.
func (g *Gate) usePass(u User, verify func() bool) bool {
	p := purpose{User: u, login: true}
	g.mu.Lock()
	found := g.hasPass(p)
	g.mu.Unlock()
	if !found || !verify() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.allow(purpose{User: u})
	return g.passes.Remove(p)
}

// join adds a request to the ticket for p, and also returns Gate.turns. The ticket is nil if p has a pass.
func (g *Gate) join(c Client, p purpose) (t *ticket, turns int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.hasPass(p) {
		g.allow(p) // each read renews it
		return nil, 0
	}
	t = g.tickets[p]
	if t == nil {
		c.Person = cmp.Or(c.Person, c.Key) // or one free place would admit everybody at an address
		t = &ticket{purpose: p, client: c, admitted: make(chan struct{})}
		g.tickets[p] = t
		g.line.push(t)
	}
	t.requests++
	g.advance()
	return t, g.turns
}

func (t *ticket) isAdmitted() bool {
	select {
	case <-t.admitted:
		return true
	default:
		return false
	}
}

// await reports whether t is admitted in time. If not, the request has left the line.
func (g *Gate) await(ctx context.Context, t *ticket, maxWait time.Duration) bool {
	if t.isAdmitted() {
		return true
	}
	if !t.purpose.login {
		g.ask(ctx, t.purpose.User)
	}
	select {
	case <-t.admitted:
	case <-time.After(maxWait):
	case <-ctx.Done():
	}
	if g.leave(t) {
		return false
	}
	if t.hadTurn && !t.purpose.login {
		g.Expect(ctx, t.purpose.User)
	}
	return true
}

// leave withdraws a request from t. It returns false if t has been admitted.
func (g *Gate) leave(t *ticket) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.isAdmitted() {
		return false
	}
	t.requests--
	if t.requests == 0 {
		g.line.remove(t)
		delete(g.tickets, t.purpose)
	}
	return true
}

// refusal returns the error for a client that joined the line when Gate.turns was turnsBefore. Refused
// clients return one after another, at twice the rate at which the line moved, so that it does not run empty.
func (g *Gate) refusal(ctx context.Context, reason fault.Reason, waited time.Duration, turnsBefore int64) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	g.metrics.refusals.Add(1)
	g.mu.Lock()
	defer g.mu.Unlock()
	spacing := waited / time.Duration(2*(g.turns-turnsBefore+1))
	hint := max(time.Until(g.lastReturn), 0) + spacing
	if hint < maxHint {
		g.lastReturn = time.Now().Add(hint)
	} else {
		hint = maxHint/2 + rand.N(maxHint/2) //nolint:gosec // jitter
	}
	hint = hint.Truncate(time.Second) + time.Second
	return fault.New(reason, fmt.Sprintf("overloaded; retry in %ds", hint/time.Second)).After(hint)
}

// The remaining methods require Gate.mu.

// advance gives all the turns that are due.
func (g *Gate) advance() {
	for len(g.tickets) > 0 && !g.ramping {
		if delay := g.line.ramp.delay(time.Now()); delay > 0 {
			g.advanceAfter(delay)
			return
		}
		t := g.line.pop()
		if t == nil {
			return
		}
		g.turns++
		t.hadTurn = true
		g.admit(t)
		g.allow(purpose{User: t.purpose.User})
	}
}

func (g *Gate) advanceAfter(delay time.Duration) {
	g.ramping = true
	time.AfterFunc(delay, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.ramping = false
		g.advance()
	})
}

// admit starts the requests of a ticket that has left the line. They are busy from this moment, or one free
// place would admit everybody before the first of them had woken up.
func (g *Gate) admit(t *ticket) {
	delete(g.tickets, t.purpose)
	for range t.requests {
		g.line.beginRead(t.client)
	}
	close(t.admitted)
}

func (g *Gate) hasPass(p purpose) bool {
	expiry, _ := g.passes.Peek(p)
	return time.Now().Before(expiry)
}

// allow gives p a pass for passTTL. Reads that are waiting proceed at once, and a login at its next attempt.
func (g *Gate) allow(p purpose) {
	if t := g.tickets[p]; t != nil {
		g.line.remove(t)
		g.admit(t)
	}
	g.passes.Add(p, time.Now().Add(passTTL))
}
