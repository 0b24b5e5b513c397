package partition

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/recent"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/index"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// ErrStopped is returned by Send after Run has returned.
var ErrStopped = errors.New("partition is stopped")

// Command is one instruction to a partition; exactly one field is set.
type Command struct {
	// Subscribe adds a subscription.
	Subscribe *Subscribe
	// Unsubscribe removes the subscription of a handle that was unregistered from its link.
	Unsubscribe *deliver.Handle
	// detach removes all subscriptions of a closed link.
	detach *deliver.Link
}

// Subscribe describes a new subscription. The caller must not modify it after Send.
type Subscribe struct {
	// Handle identifies the subscription and its gateway.
	Handle *deliver.Handle
	// Community and Channel identify the topic. Channel is empty for the global topic.
	Community int64
	Channel   string
	// Plan holds the filters.
	Plan index.Plan
	// Keys are the principal's public keys. There must be at least one.
	Keys []nostr.PubKey
	// ResumeAfter is the cursor to replay from, or nil to start at the current position.
	ResumeAfter *commonv1.Cursor
	// ClientReplay selects the community's replay queue instead of the one for failovers.
	ClientReplay bool
}

// Stats is a snapshot of a partition's state.
type Stats struct {
	// Open is true while the consumers are running.
	Open bool
	// Subscriptions is the number of subscriptions, including those not yet attached.
	Subscriptions int
	// Lag is the number of unconsumed messages, as of the last message received.
	Lag uint64
}

type topicKey struct {
	community int64
	channel   string
}

// Partition serves the subscriptions of one partition. Create one with New and call Run once.
type Partition struct {
	number uint32
	cfg    Config
	deps   Deps

	inbox   chan []Command
	done    chan struct{}
	workers sync.WaitGroup

	// Owned by Run.
	feed      *feed // nil while closed
	cursor    position.Cursor
	recent    *recent.Map[position.Key, position.Position] // first position of each event
	topics    map[topicKey]*topic
	peers     map[*deliver.Link]*peer
	waiting   []*subscription // waiting for the feed to open
	subs      int             // number of subscriptions, including waiting ones
	idleSince time.Time       // when subs dropped to 0
	work      *work           // the message being processed, nil between messages
	replayed  chan input
	touched   []*batch // reused by dispatch
	access    accessChecks

	stats stats
}

// stats are read by other goroutines.
type stats struct {
	open atomic.Bool
	subs atomic.Int64
	lag  [position.NumStreams]atomic.Uint64
}

// inboxSize is the number of command batches that can be queued before Send blocks.
const inboxSize = 64

// New creates the partition with the given number.
func New(number uint32, cfg Config, deps Deps) *Partition {
	return &Partition{
		number:   number,
		cfg:      cfg,
		deps:     deps,
		inbox:    make(chan []Command, inboxSize),
		done:     make(chan struct{}),
		topics:   make(map[topicKey]*topic),
		peers:    make(map[*deliver.Link]*peer),
		replayed: make(chan input),
		access:   newAccessChecks(),
	}
}

// Send queues commands for execution in order. It blocks while the inbox is full, and fails with
// ErrStopped or ctx.Err(). Safe for concurrent use.
func (p *Partition) Send(ctx context.Context, commands ...Command) error {
	select {
	case p.inbox <- commands:
		return nil
	case <-p.done:
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Detach queues the removal of all of link's subscriptions. It blocks while the inbox is full,
// unless Run has returned. Safe for concurrent use.
func (p *Partition) Detach(link *deliver.Link) {
	select {
	case p.inbox <- []Command{{detach: link}}:
	case <-p.done:
	}
}

// Stats returns the current statistics. Safe for concurrent use.
func (p *Partition) Stats() Stats {
	return Stats{
		Open:          p.stats.open.Load(),
		Subscriptions: int(p.stats.subs.Load()),
		Lag:           p.stats.lag[position.Events].Load() + p.stats.lag[position.Ephemeral].Load(),
	}
}

// Run serves the partition until ctx is done, then waits for its workers to exit.
func (p *Partition) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer p.workers.Wait()
	defer cancel()
	defer close(p.done)
	tick := time.NewTicker(p.cfg.WatermarkInterval)
	defer tick.Stop()
	defer p.access.retry.Stop()
	for {
		var live [position.NumStreams]chan input
		var replayed chan input
		var opened chan heads
		if p.feed != nil {
			opened = p.feed.opened
			if p.work == nil {
				live = p.feed.inputs
				replayed = p.replayed
			}
		}
		select {
		case commands := <-p.inbox:
			p.execute(ctx, commands)
		case in := <-live[position.Events]:
			p.handleFeedInput(ctx, position.Events, in)
		case in := <-live[position.Ephemeral]:
			p.handleFeedInput(ctx, position.Ephemeral, in)
		case in := <-replayed:
			p.handleReplayInput(ctx, in)
		case h := <-opened:
			p.startConsumers(ctx, h)
		case check := <-p.access.done:
			p.finishCheck(ctx, check)
		case <-p.access.retry.C:
			p.access.backingOff = false
		case now := <-tick.C:
			p.tick(ctx, now)
		case <-ctx.Done():
			p.stats.open.Store(false)
			return
		}
		p.process(ctx)
		p.stats.subs.Store(int64(p.subs))
	}
}

func (p *Partition) execute(ctx context.Context, commands []Command) {
	for _, c := range commands {
		switch {
		case c.Subscribe != nil:
			p.subscribe(ctx, c.Subscribe)
		case c.Unsubscribe != nil:
			p.unsubscribe(c.Unsubscribe)
		case c.detach != nil:
			p.detach(c.detach)
		}
	}
}

// sendWatermarks reports the cursor and the finished replays to gw. If its queue is full, the next
// tick continues.
func (p *Partition) sendWatermarks(gw *peer) {
	for gw.cursor != p.cursor || len(gw.caughtUp) > 0 {
		n := min(len(gw.caughtUp), deliver.MaxCaughtUp)
		if !gw.link.Watermark(p.number, p.cursor, gw.caughtUp[:n]...) {
			return
		}
		gw.cursor = p.cursor
		gw.caughtUp = gw.caughtUp[n:]
	}
	gw.caughtUp = nil
}

// tick sends watermarks, expires waiting subscriptions and closes the feed if it is idle.
func (p *Partition) tick(ctx context.Context, now time.Time) {
	maps.Copy(p.access.stale, p.access.deferred)
	clear(p.access.deferred)
	for _, gw := range p.peers {
		if p.isOpen() {
			p.sendWatermarks(gw)
		}
	}
	p.expireWaiting(ctx, now)
	if p.feed != nil && p.subs == 0 && p.work == nil && now.Sub(p.idleSince) >= p.cfg.IdleGrace {
		p.closeFeed()
	}
}
