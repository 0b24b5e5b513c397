package fleet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

const (
	// requestTimeout limits publishes, history fetches and desktop reads.
	requestTimeout = 30 * time.Second
	httpTimeout    = time.Minute
	eoseTimeout    = 10 * time.Second
	// stableSession is the length of a session after which the reconnect backoff starts over.
	stableSession = 30 * time.Second
	// timedPrefix starts a message whose next word is the time of sending, in Unix nanoseconds.
	timedPrefix = "loadgen "
)

// user holds what all roles share: an identity, schedules and connections.
type user struct {
	scenario.Member
	run      *Fleet
	device   *sim.User
	signer   *sim.LeakySigner
	self     []string // the public key, as a filter value
	channels []string
	// token is the secret of a session from before the run, or "".
	token string
	// opPrefix and speed distinguish the noisy tenant.
	opPrefix string
	speed    float64
	// displaced is set from Fleet.Displace until the user has recovered.
	displaced atomic.Bool
	// failures counts the reads that failed or were throttled, except for presence polls that were shed.
	failures atomic.Int64
	// roots caches the seeded thread roots by channel. The humans of a shard share theirs.
	roots *sync.Map
	// lastSent is the user's latest message, unless it is deleted or being edited.
	lastSent atomic.Pointer[nostr.Event]
	// The cooldowns are nil unless the user has the desktop app.
	socketCooldown, httpCooldown *cooldown

	mu        sync.Mutex
	socket    *socket       // nil while disconnected
	connected chan struct{} // closed while socket is set
	// latest is the last message seen, by the result of reactsAsWide.
	latest map[bool]*nostr.Event
	// reacted is the last message that the user has reacted to.
	reacted *nostr.Event
}

func newUser(r *Fleet, m scenario.Member) *user {
	key := r.Key(m.Role, m.Index)
	u := &user{
		Member: m, run: r, signer: sim.NewLeakySigner(key), self: []string{key.PubKey().String()}, speed: 1,
		connected: make(chan struct{}), latest: map[bool]*nostr.Event{}, roots: &r.roots,
	}
	if m.Role == scenario.HotAuthor {
		u.roots = new(sync.Map)
	}
	u.device = &sim.User{Config: r.WebSocket(m.Community, key), Lazy: m.Lazy, SignLogin: u.signer.Sign}
	if m.Desktop {
		u.socketCooldown = new(cooldown)
		u.httpCooldown = new(cooldown)
	}
	if m.Role == scenario.Agent {
		tag, _ := auth.Attest(r.Key(scenario.Human, r.OwnerOf(m)), key.PubKey(), "") // valid for any two keys
		u.device.Config.AuthTags = nostr.Tags{tag}
	}
	cfg := r.HTTP(m.Community, key)
	cfg.AuthTags = u.device.Config.AuthTags
	u.device.HTTP = newSigningHTTP(u.signer, cfg)
	context.AfterFunc(r.killed, u.device.HTTP.Close)
	for _, channel := range m.Channels {
		u.channels = append(u.channels, r.ChannelID(m.Community, channel))
	}
	if m.Community == 0 && r.NoisyTenant.Multiplier > 1 {
		u.opPrefix = noisyPrefix
		u.speed = r.NoisyTenant.Multiplier
	}
	return u
}

// opName returns the name under which the user's operation is recorded.
func (u *user) opName(op string) string {
	if u.displaced.Load() {
		return DisplacedPrefix + op
	}
	return u.opPrefix + op
}

func (u *user) record(op string, latency time.Duration, err error) {
	u.run.recorder.record(u.opName(op), latency, err)
}

// try measures a read that is abandoned when ctx ends.
func (u *user) try(ctx context.Context, op string, due time.Time, timeout time.Duration, do action) error {
	return u.countFailure(op, u.run.recorder.measure(ctx, u.opName(op), due, timeout, do))
}

func (u *user) countFailure(op string, err error) error {
	if err != nil && !errors.Is(err, errAbandoned) && !isShed(op, err) {
		u.failures.Add(1)
	}
	return err
}

// complete measures an operation that continues into the grace period.
func (u *user) complete(ctx context.Context, op string, due time.Time, timeout time.Duration, do action) error {
	ctx, release := u.run.outliveStop(ctx)
	defer release()
	return u.run.recorder.measure(ctx, u.opName(op), due, timeout, do)
}

// every calls fn at a fixed interval until ctx ends.
func (u *user) every(ctx context.Context, interval time.Duration, fn func()) {
	next := u.lastTime("tick", interval).Add(interval)
	u.run.spawn(func() {
		for lifecycle.Sleep(ctx, time.Until(next)) {
			next = time.Now().Add(interval)
			fn()
		}
	})
}

// lastTime returns when a new client last ran a periodic task. That is now, unless the client is preloaded.
// Preloaded clients connect within seconds of each other, and must not all run the task at once.
func (u *user) lastTime(task string, interval time.Duration) time.Time {
	if !u.Preloaded {
		return time.Now()
	}
	return time.Now().Add(-time.Duration(u.Rand(task).Float64() * float64(interval)))
}

type action = func(context.Context) error

// poisson calls fn at random intervals until ctx ends. Each call has its own goroutine and random
// sequence. fn records its errors itself.
func (u *user) poisson(ctx context.Context, name string, perHour float64, fn func(time.Time, *rand.Rand) error) {
	if perHour == 0 {
		return
	}
	random := u.Rand(name)
	next := time.Now()
	u.run.spawn(func() {
		for {
			next = next.Add(exponential(random, scenario.Seconds(3600/perHour/u.speed)))
			if !sleepUntil(ctx, next) {
				return
			}
			due := next
			choices := rand.New(rand.NewPCG(random.Uint64(), random.Uint64())) //nolint:gosec // reproducible
			u.run.spawn(func() { _ = fn(due, choices) })
		}
	})
}

func exponential(random *rand.Rand, mean scenario.Seconds) time.Duration {
	const longest = 1e9 // fits in a Duration
	return min(longest, scenario.Seconds(random.ExpFloat64())*mean).Duration()
}

func pick[T any](random *rand.Rand, items []T) T { return items[random.IntN(len(items))] }

// pacer delays reconnects.
type pacer interface {
	Wait(ctx context.Context, cause error) bool
	Reset()
}

func (u *user) newPacer() pacer {
	if u.Desktop {
		return newDesktopPacer()
	}
	return new(sdk.Backoff)
}

// stayConnected runs one session per connection until ctx ends. It reconnects immediately if a
// session returns with its socket open, and otherwise with backoff. The last socket stays open.
func (u *user) stayConnected(ctx context.Context, due time.Time, session func(context.Context, *socket)) {
	delays := u.newPacer()
	for ; ctx.Err() == nil; due = time.Now() {
		s, err := u.connect(ctx, due)
		if err != nil {
			delays.Wait(ctx, err)
			continue
		}
		sessionCtx, cancel := context.WithCancelCause(ctx)
		u.setSocket(s)
		session(sessionCtx, s)
		cancel(errAbandoned)
		if ctx.Err() != nil {
			return
		}
		u.setSocket(nil)
		s.inFlight.Wait()
		orderly := s.Close(errAbandoned)
		if orderly || time.Since(due) > stableSession {
			delays.Reset()
		}
		if !orderly {
			delays.Wait(ctx, s.Err())
		}
	}
}

func (u *user) connect(ctx context.Context, due time.Time) (*socket, error) {
	s := &socket{user: u}
	s.inbox = &inbox{online: func() bool { return !isClosed(s.Done()) }}
	err := u.complete(ctx, "connect", due, u.run.Target.ConnectTimeout.Duration(), func(ctx context.Context) (err error) {
		s.Socket, err = u.device.Dial(ctx)
		if client.RetryAfter(err) > 0 {
			return fmt.Errorf("%w: %w", errLoginDeferred, err)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	u.run.readers.Go(func() { s.read(context.WithoutCancel(ctx)) })
	return s, nil
}

func (u *user) setSocket(s *socket) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.socket = s
	if s == nil {
		u.connected = make(chan struct{})
	} else {
		close(u.connected)
	}
}

// currentSocket returns nil while the user is disconnected.
func (u *user) currentSocket() *socket {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.socket
}

func (u *user) isOnline() bool { return u.currentSocket() != nil }

// publish sends an event over the WebSocket. Time spent waiting for a connection counts as latency.
func (u *user) publish(ctx context.Context, op string, due time.Time, event *nostr.Event) error {
	stopped := ctx.Done()
	return u.complete(ctx, op, due, requestTimeout, func(ctx context.Context) error {
		if err := u.socketCooldown.wait(ctx); err != nil {
			return err
		}
		s, err := u.acquireSocket(ctx, stopped)
		if err != nil {
			return err
		}
		defer s.inFlight.Done()
		err = u.send(event, due, func() error { return s.Publish(ctx, event) })
		if event.Kind == nostr.KindPresence {
			u.socketCooldown.afterFrame(err, presencePause)
		} else {
			u.socketCooldown.afterFrame(err, socketPause)
		}
		return err
	})
}

// acquireSocket waits for a connection and increments its inFlight.
func (u *user) acquireSocket(ctx context.Context, stopped <-chan struct{}) (*socket, error) {
	for {
		u.mu.Lock()
		s := u.socket
		connected := u.connected
		if s != nil {
			s.inFlight.Add(1)
			u.mu.Unlock()
			return s, nil
		}
		u.mu.Unlock()
		select {
		case <-connected:
		case <-stopped:
			return nil, errAbandoned
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// post sends an event over HTTP.
func (u *user) post(ctx context.Context, op string, due time.Time, event *nostr.Event) error {
	return u.complete(ctx, op, due, httpTimeout, func(ctx context.Context) error {
		return u.send(event, due, func() error {
			_, err := u.device.HTTP.Publish(ctx, event)
			return err
		})
	})
}

// send signs event and calls transmit. A chat message is tracked, and its content gets a prefix with the time.
func (u *user) send(event *nostr.Event, due time.Time, transmit func() error) error {
	event.CreatedAt = time.Now().Unix()
	timed := event.Kind == nostr.KindChat
	if timed {
		// The sender's wait for a connection is part of the message's latency, and not of its delivery.
		stamp := timedPrefix + strconv.FormatInt(time.Now().UnixNano(), 10)
		if event.Content == "" {
			event.Content = u.run.Text(stamp)
		} else {
			event.Content = stamp + event.Content
		}
	} else {
		// The tag keeps IDs distinct within a second.
		event.Tags = append(event.Tags, nostr.Tag{"request", strconv.FormatInt(due.UnixNano(), 10)})
	}
	u.signer.Sign(event)
	if timed {
		return u.run.ledger.publish(event, transmit)
	}
	err := transmit()
	if rejected, ok := errors.AsType[*client.RejectedError](err); ok && event.Kind == nostr.KindReaction &&
		pointlessReaction.MatchString(rejected.Message) {
		return nil
	}
	return err
}

// pointlessReaction matches the refusal of a reaction that an earlier run has made, or whose target was deleted.
var pointlessReaction = regexp.MustCompile(`reaction (already exists|target event not found)`)

// receive handles an event of a channel subscription. live is false if the relay replays it from a cursor.
func (u *user) receive(in *inbox, frame wire.RelayFrame, live bool) {
	if !bytes.Contains(frame.RawEvent, []byte(timedPrefix)) {
		return
	}
	arrived := time.Now()
	event, err := wire.DecodeEvent(frame.RawEvent, wire.DefaultLimits())
	if err != nil {
		return // a corrupt message counts as lost
	}
	text, timed := strings.CutPrefix(event.Content, timedPrefix)
	stamp, _, _ := strings.Cut(text, " ")
	nanos, err := strconv.ParseInt(stamp, 10, 64)
	d := delivery{inbox: in, subID: frame.SubID, event: event, sent: time.Unix(0, nanos), live: live}
	if timed && err == nil && u.run.ledger.deliver(d) && live {
		if !u.Lazy {
			u.record(OpDeliver, arrived.Sub(d.sent), nil)
		}
		channel, _ := event.Channel()
		u.mu.Lock()
		defer u.mu.Unlock()
		u.latest[u.reactsAsWide(channel)] = event
	}
}

// reactsAsWide reports whether reactions in a channel count toward the wide activity share.
func (u *user) reactsAsWide(channel string) bool {
	return u.run.Population.WideShare != nil && slices.Contains(u.channels[:u.Wide], channel)
}
