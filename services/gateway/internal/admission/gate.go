package admission

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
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
	// maxRetries is how often the Gate rejoins the queue for a client that it has refused within passTTL. That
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

// ticketKey is what a user waits for. A login begins a new start even if the user is already reading.
type ticketKey struct {
	User
	login bool
	// socket gives each login its own ticket, because its key is not verified yet. It is 0 in Gate.passes.
	socket uint64
}

// ticket is one place in the queue. All of a user's requests with the same ticketKey share it.
type ticket struct {
	key      ticketKey
	client   Client
	entry    *limit.Entry[*ticket]
	requests int
	admitted chan struct{} // closed when the requests may proceed
	dequeued bool          // the ticket was admitted from the queue, and not along with another one
}

// Config holds the settings and dependencies of a Gate.
type Config struct {
	// MaxWait is the longest wait of a request that is not a sign of overload.
	MaxWait time.Duration
	// Bus reaches the other gateways. It may be nil if there are none.
	Bus bus.Broadcaster
	// Connected reports whether a key has a socket on this gateway.
	Connected func(tenant.ID, nostr.PubKey) bool
	Log       *slog.Logger
	Meter     metric.Meter
}

// Gate admits the clients of one gateway. It is safe for concurrent use. The gateway's limits on
// connections and requests bound the number of clients that wait.
type Gate struct {
	Config
	metrics  *metrics
	overload overload
	sockets  atomic.Uint64 // the last ticketKey.socket

	mu         sync.Mutex
	queue      loginQueue
	tickets    map[ticketKey]*ticket
	passes     *simplelru.LRU[ticketKey, time.Time] // the times at which they expire
	refused    *simplelru.LRU[Client, time.Time]    // the times of the latest refusals of logins
	admissions int64                                // from the queue, so far
	ramping    bool                                 // a timer will call advance
	lastReturn time.Time                            // the latest time at which a refused client is expected
}

// New returns an empty Gate.
func New(cfg Config) (*Gate, error) {
	passes, err := simplelru.NewLRU[ticketKey, time.Time](maxPasses, nil)
	if err != nil {
		return nil, err
	}
	refused, err := simplelru.NewLRU[Client, time.Time](maxPasses, nil)
	if err != nil {
		return nil, err
	}
	g := &Gate{
		Config: cfg, tickets: map[ticketKey]*ticket{}, passes: passes, refused: refused,
		queue: loginQueue{communities: map[tenant.ID]*community{}, busy: map[person]reader{}},
	}
	g.metrics, err = newMetrics(cfg.Meter, g)
	return g, err
}

// Waiting returns the length of the login queue.
func (g *Gate) Waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.tickets)
}

// Saturated reports whether the gateway is overloaded, or some newcomers wait or might have to.
func (g *Gate) Saturated() bool {
	if g.Overloaded() {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.tickets) > 0 || g.queue.load >= busyPerAddress
}

// Busy counts c's person as busy until done is called. It does not block. Call it only for a read that
// holds a backend, or waits for one with other people's reads.
func (g *Gate) Busy(c Client) (done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queue.beginRead(c)
	return func() { g.endRead(c) }
}

func (g *Gate) endRead(c Client) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queue.endRead(c)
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
	k := ticketKey{User: c.User, login: true, socket: g.sockets.Add(1)}
	var admissions int64
	for attempts := g.attemptsFor(c); !g.usePass(c.User, verify); attempts-- {
		if attempts == 0 || ctx.Err() != nil {
			g.noteRefusal(c)
			return nil, g.refusal(ctx, fault.Overloaded, maxLoginWait, admissions)
		}
		if done, admissions = g.enter(ctx, c, k, start, maxLoginWait); done != nil {
			return done, nil
		}
	}
	return g.Busy(c), nil
}

// Read is like Login for an HTTP read that may precede a login. It waits up to five seconds, and only if
// the user has no socket on any gateway and has not read lately. Its error has reason fault.RateLimited,
// because Buzz's apps follow the hint only with status 429.
func (g *Gate) Read(ctx context.Context, c Client) (done func(), err error) {
	if g.Connected(c.Community, c.Key) {
		return g.Busy(c), nil
	}
	done, admissions := g.enter(ctx, c, ticketKey{User: c.User}, time.Now(), maxReadWait)
	if done == nil {
		return nil, g.refusal(ctx, fault.RateLimited, maxReadWait, admissions)
	}
	return done, nil
}

// enter waits in the queue once, for a client that came at start. done is nil if it was not admitted. admissions is
// Gate.admissions when it joined.
func (g *Gate) enter(
	ctx context.Context, c Client, k ticketKey, start time.Time, timeout time.Duration,
) (done func(), admissions int64) {
	t, admissions := g.join(c, k)
	if t == nil {
		return g.Busy(c), admissions
	}
	if !g.await(ctx, t, timeout) {
		return nil, admissions
	}
	if t.dequeued {
		g.metrics.admitted(ctx, time.Since(start))
	}
	return func() { g.endRead(t.client) }, admissions
}

// attemptsFor returns how often a login of c joins the queue. It rejoins at the end, or the clients with a short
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
	k := ticketKey{User: u, login: true}
	g.mu.Lock()
	found := g.hasPass(k)
	g.mu.Unlock()
	if !found || !verify() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.allow(ticketKey{User: u})
	return g.passes.Remove(k)
}

// join adds a request to the ticket for k, and also returns Gate.admissions. The ticket is nil if k has a pass.
func (g *Gate) join(c Client, k ticketKey) (t *ticket, admissions int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.hasPass(k) {
		g.allow(k) // each read renews it
		return nil, 0
	}
	t = g.tickets[k]
	if t == nil {
		c.Person = cmp.Or(c.Person, c.Key) // or one free place would admit everybody at an address
		t = &ticket{key: k, client: c, admitted: make(chan struct{})}
		g.tickets[k] = t
		g.queue.push(t)
	}
	t.requests++
	g.advance()
	return t, g.admissions
}

func (t *ticket) isAdmitted() bool {
	select {
	case <-t.admitted:
		return true
	default:
		return false
	}
}

// await reports whether t is admitted in time. If not, the request has left the queue.
func (g *Gate) await(ctx context.Context, t *ticket, timeout time.Duration) bool {
	if t.isAdmitted() {
		return true
	}
	if !t.key.login {
		g.ask(ctx, t.key.User)
	}
	select {
	case <-t.admitted:
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	if g.leave(t) {
		return false
	}
	if t.dequeued && !t.key.login {
		g.Expect(ctx, t.key.User)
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
		g.queue.remove(t)
		delete(g.tickets, t.key)
	}
	return true
}

// refusal returns the error for a client that joined the queue when Gate.admissions was at before. Refused
// clients return one after another, at twice the rate at which the queue moved, so that it does not run empty.
func (g *Gate) refusal(ctx context.Context, reason fault.Reason, waited time.Duration, before int64) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	g.metrics.refusals.Add(1)
	g.mu.Lock()
	defer g.mu.Unlock()
	spacing := waited / time.Duration(2*(g.admissions-before+1))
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

// advance admits all the tickets that are due.
func (g *Gate) advance() {
	for len(g.tickets) > 0 && !g.ramping {
		if delay := g.queue.ramp.delay(time.Now()); delay > 0 {
			g.advanceAfter(delay)
			return
		}
		t := g.queue.pop()
		if t == nil {
			return
		}
		g.admissions++
		t.dequeued = true
		g.admit(t)
		g.allow(ticketKey{User: t.key.User})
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

// admit starts the requests of a ticket that has left the queue. They are busy from this moment, or one free
// place would admit everybody before the first of them had woken up.
func (g *Gate) admit(t *ticket) {
	delete(g.tickets, t.key)
	for range t.requests {
		g.queue.beginRead(t.client)
	}
	close(t.admitted)
}

func (g *Gate) hasPass(k ticketKey) bool {
	expiry, _ := g.passes.Peek(k)
	return time.Now().Before(expiry)
}

// allow gives k a pass for passTTL. Reads that are waiting proceed at once, and a login at its next attempt.
func (g *Gate) allow(k ticketKey) {
	if t := g.tickets[k]; t != nil {
		g.queue.remove(t)
		g.admit(t)
	}
	g.passes.Add(k, time.Now().Add(passTTL))
}
