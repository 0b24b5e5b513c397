package load

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	// maxDials limits concurrent handshakes, so that they do not time out when all the clients of a
	// killed gateway reconnect.
	maxDials = 32
	// dialTimeout covers connecting and authenticating.
	dialTimeout = 15 * time.Second
	// setupConcurrency limits the membership commands in flight during Prepare.
	setupConcurrency = 16
	prepareTimeout   = 2 * time.Minute
	// global names the topic of events outside any channel.
	global = "global"
)

// Gateway is a gateway's process name and host:port.
type Gateway struct{ Name, Address string }

// Config configures a Load.
type Config struct {
	// Gateways are tried in round-robin order. Host selects the community.
	Gateways []Gateway
	Host     string
	// Restarts means that processes may be replaced without the checker's knowledge. Close code 1012
	// is then expected.
	Restarts bool
	// Cursors makes subscribers reconnect as our clients do: independently, after the SDK's backoff, and from
	// a cursor. Unlike with Load.Resume, the checker still sees each frame and each disconnect.
	Cursors bool
	// Load sets the number of clients and their rates.
	Load scenario.Load
	// Log records everything the clients send and receive.
	Log *checker.Log
	// Logger receives progress messages.
	Logger *slog.Logger
}

// Load is the set of clients for one scenario.
type Load struct {
	cfg       Config
	start     int64 // Unix seconds
	owner     *publisher
	topics    []*topic
	dialSlots chan struct{} // semaphore of size maxDials

	stop        context.CancelFunc
	subscribers []*subscriber
	running     sync.WaitGroup
	opened      sync.WaitGroup // subscriptions waiting for their first EOSE
	published   atomic.Int64   // source of unique event content
	resumed     atomic.Int64
	abandoned   atomic.Int64
}

// topic is a channel or the global topic.
type topic struct {
	name     string // channel ID, or global
	private  bool
	churners []*subscriber
}

// kind returns the kind used for the topic's stored events.
func (t *topic) kind() nostr.Kind {
	if t.name == global {
		return nostr.KindText
	}
	return nostr.KindChat
}

// New returns a Load with no connections. Call Prepare next.
func New(cfg Config) *Load {
	l := &Load{cfg: cfg, start: time.Now().Unix(), dialSlots: make(chan struct{}, maxDials)}
	l.owner = &publisher{load: l, key: sim.NewKey()}
	return l
}

// dialInTurn is like dial, but waits while maxDials others are in progress.
func (l *Load) dialInTurn(ctx context.Context, to Gateway, key *nostr.SecretKey) (*client.Conn, error) {
	select {
	case l.dialSlots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-l.dialSlots }()
	return l.dial(ctx, to, key)
}

// dial opens an authenticated connection.
func (l *Load) dial(ctx context.Context, to Gateway, key *nostr.SecretKey) (*client.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return sim.LogIn(ctx, client.Config{URL: "ws://" + l.cfg.Host, Addr: to.Address, Key: key})
}

// Prepare creates the channels, starts the subscribers and waits for every first EOSE. The
// subscribers outlive ctx, so the caller must call Close even after an error.
func (l *Load) Prepare(ctx context.Context) error {
	runCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	l.stop = stop
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	// Channel IDs cannot be reused, so derive them from this run's key.
	prefix := "chaos-" + l.owner.key.PubKey().String()[:12] + "-"
	for i := range l.cfg.Load.Public + l.cfg.Load.Private {
		t := &topic{name: prefix + strconv.Itoa(i+1), private: i >= l.cfg.Load.Public}
		visibility := "public"
		if t.private {
			visibility = "private"
		}
		event := l.sign(nostr.KindCreateChannel, t, "", nostr.Tag{"name", t.name}, nostr.Tag{visibility})
		if err := l.owner.publish(ctx, event); err != nil {
			return fmt.Errorf("create channel: %w", err)
		}
		l.topics = append(l.topics, t)
	}
	if err := l.populate(ctx); err != nil {
		return err
	}
	l.topics = append(l.topics, &topic{name: global})
	for _, s := range l.subscribers {
		run := s.run
		if l.cfg.Load.Resume {
			run = s.runSDK
		}
		l.running.Go(func() { run(runCtx) })
	}
	all := make(chan struct{})
	go func() {
		defer close(all)
		l.opened.Wait()
	}()
	select {
	case <-all:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for subscriptions to open: %w", ctx.Err())
	}
}

// populate creates the subscribers and adds them to their private channels. It does not start them.
func (l *Load) populate(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(setupConcurrency)
	for i := range l.cfg.Load.Subscribers {
		t := l.topics[i%len(l.topics)]
		s := l.newSubscriber(i, t)
		l.subscribers = append(l.subscribers, s)
		if !t.private {
			continue
		}
		if len(t.churners) < l.cfg.Load.Churners {
			t.churners = append(t.churners, s)
		}
		group.Go(func() error { return l.setMember(ctx, t, s, true) })
	}
	return group.Wait()
}

// setMember adds or removes a channel member and waits for the relay's OK.
func (l *Load) setMember(ctx context.Context, t *topic, s *subscriber, member bool) error {
	kind := nostr.KindRemoveUser
	if member {
		kind = nostr.KindPutUser
	}
	// Unique content keeps identical commands in the same second from being deduplicated.
	event := l.sign(kind, t, strconv.FormatInt(l.published.Add(1), 10), nostr.Tag{"p", s.key.PubKey().String()})
	if !member {
		s.member.Store(false)
	}
	acknowledged := l.cfg.Log.Changing(s.name, t.name, member)
	if err := l.owner.publish(ctx, event); err != nil {
		return fmt.Errorf("change channel membership: %w", err)
	}
	acknowledged()
	if member {
		s.notifyAdded()
	}
	return nil
}

// sign returns an event of the owner in a topic.
func (l *Load) sign(kind nostr.Kind, t *topic, content string, tags ...nostr.Tag) *nostr.Event {
	if t.name != global {
		tags = append(nostr.Tags{{"h", t.name}}, tags...)
	}
	return sim.NewEvent(l.owner.key, kind, content, tags...)
}

// Abandoned returns the number of events that timed out without being accepted.
func (l *Load) Abandoned() int { return int(l.abandoned.Load()) }

// Close stops all clients and waits for them. It may be called more than once.
func (l *Load) Close() {
	if l.stop != nil {
		l.stop()
	}
	l.running.Wait()
	for _, s := range l.subscribers {
		s.release()
	}
	l.owner.close()
}
