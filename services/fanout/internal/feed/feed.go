package feed

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/access/aclchange"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
)

// feed serves the subscriptions of one community. It exists while there are any.
type feed struct {
	set       *Set
	community tenant.ID
	wake      chan struct{}
	// background has the NATS listeners and the calls that run does not wait for.
	background sync.WaitGroup

	mu    sync.Mutex
	inbox inbox

	// Owned by run.
	position position
	behind   bool // the log may continue after position, and NATS will not say how
	topics   map[string]*topic
	channels map[int64]*topic // the topics by surrogate key, once they have had an event
	changes  aclchange.Log    // of the community's ACL version
	peers    map[*deliver.Link]*peer
	// catchingUp holds the subscriptions that have their own position.
	catchingUp map[*subscription]struct{}
	lastOrder  uint64       // the highest subscription.order
	movedFirst bool         // whether moved subscriptions have the next read
	events     uint64       // the number of the event being dispatched
	reading    *catchUpRead // nil unless one is in progress
	ahead      []*Subscribe // they start after position
	waiting    []*Subscribe // for the next check
	// unchecked holds the subscriptions that may lack permissions, for the next checks.
	unchecked map[*subscription]struct{}
	checking  bool // a check of new subscriptions is in progress

	channelEventAt time.Time // when the feed last had an event in any channel
}

func newFeed(set *Set, community tenant.ID) *feed {
	return &feed{
		set: set, community: community, wake: make(chan struct{}, 1), topics: make(map[string]*topic),
		channels: make(map[int64]*topic), unchecked: make(map[*subscription]struct{}),
		peers: make(map[*deliver.Link]*peer), catchingUp: make(map[*subscription]struct{}),
	}
}

// run serves the feed until it has no subscriptions or ctx is done.
func (f *feed) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer f.background.Wait()
	defer cancel()
	f.listen(ctx)
	for ctx.Err() == nil {
		busy := false
		err := lifecycle.CatchPanic(ctx, f.set.Log, func() error {
			busy = f.step(ctx)
			return nil
		})
		if err != nil {
			f.dropAll(ctx, fault.Overloaded, "internal error")
		}
		if len(f.peers) == 0 && len(f.ahead) == 0 && len(f.waiting) == 0 && !f.checking && f.set.retire(f) {
			return
		}
		if !busy {
			select {
			case <-f.wake:
			case <-ctx.Done():
			}
		}
	}
}

// listen subscribes to the community's subjects until ctx is done. It waits until NATS has the
// subscriptions, because a gateway must not be told earlier that one of its own is attached. Without
// NATS, nothing is published to miss. Lost messages need no handling, because the poll finds them.
func (f *feed) listen(ctx context.Context) {
	var pending []chan struct{}
	for name, ephemeral := range map[string]bool{subject.Log(f.community): false, subject.Ephemeral(f.community): true} {
		active := make(chan struct{})
		pending = append(pending, active)
		activate := sync.OnceFunc(func() { close(active) })
		f.background.Go(func() {
			err := f.set.Listen(ctx, name, func(ctx context.Context, m bus.Msg) {
				f.set.Metrics.received.Add(1)
				if !f.postMessage(message{m.Data, ephemeral}) {
					f.set.Metrics.drop(ctx, dropInboxFull, 1)
				}
			}, func(context.Context) { activate() })
			if ctx.Err() == nil {
				f.set.Log.LogAttrs(ctx, slog.LevelWarn, "subscribing to NATS failed, polling only",
					slog.Any(telemetry.KeyError, err))
			}
		})
	}
	if f.set.BusUnavailable() {
		return
	}
	wait, cancel := context.WithTimeout(ctx, f.set.cfg.BusTimeout)
	defer cancel()
	for _, active := range pending {
		select {
		case <-active:
		case <-wait.Done():
		}
	}
}

// step handles the inbox and then repairs at most one page of the log. It reports whether it did.
func (f *feed) step(ctx context.Context) bool {
	in := f.takeInbox()
	read := f.reading
	if in.page != nil {
		f.reading = nil // first, so that a panic cannot leave the feed waiting for it
	}
	f.finishCheck(in.checked)
	for _, c := range in.commands {
		if c.subscribe != nil {
			f.join(c.subscribe)
		} else {
			f.unsubscribe(c.unsubscribe)
		}
	}
	f.checkWaiting(ctx)
	if in.page != nil {
		f.finishCatchUp(ctx, read, in.page)
	}
	for _, m := range in.messages {
		f.receive(ctx, m)
		f.joinReached()
		// Messages that lack permissions are slow, so the checks that fetch those must go on meanwhile.
		if f.finishCheck(f.takeChecked()) {
			f.checkWaiting(ctx)
		}
	}
	f.joinReached()
	f.checkWaiting(ctx)
	if len(f.ahead) > 0 && f.set.BusUnavailable() {
		f.behind = true // no message will bring the feed to them
	}
	if in.tick {
		f.tick(ctx, in.head)
	}
	switch {
	case len(f.peers) == 0:
		return false
	case f.behind:
		f.repair(ctx)
		if !f.behind {
			f.joinAll()
		}
		return true
	}
	f.mergeCaughtUp()
	f.startCatchUp(ctx)
	return false
}

// receive handles a message from NATS.
func (f *feed) receive(ctx context.Context, m message) {
	if m.ephemeral {
		var batch busv1.EnvelopeBatch
		if err := proto.Unmarshal(m.payload, &batch); err != nil {
			f.reportMalformed(ctx, err)
			return
		}
		for _, envelope := range batch.GetEnvelopes() {
			f.dispatch(ctx, envelope, nil)
		}
		return
	}
	var batch busv1.LogBatch
	if err := proto.Unmarshal(m.payload, &batch); err != nil {
		f.reportMalformed(ctx, err)
		return
	}
	f.recordChanges(&batch)
	if batch.GetAfter() != nil {
		f.apply(ctx, &batch)
		f.reading.keep(&batch, len(m.payload))
	}
	f.behind = f.behind || batch.GetUpto() != nil && !f.position.reached(positionOf(batch.GetUpto()))
}

// tick sends watermarks and compares the position with head, which is nil if it is unknown.
func (f *feed) tick(ctx context.Context, head *commonv1.Position) {
	if f.set.isolated.Load() {
		f.dropAll(ctx, fault.Overloaded, "replica cannot follow the log")
	}
	f.behind = f.behind || len(f.ahead) > 0 || head != nil && !f.position.reached(positionOf(head))
	for _, gw := range f.peers {
		if gw.watermark != f.position {
			gw.watermark = f.position
			gw.link.Watermark(f.community, f.position.proto())
		}
	}
}

// retry calls search until it succeeds, fails with NOT_FOUND, or Config.RetryTimeout has passed.
func (f *feed) retry(ctx context.Context, call func(context.Context) error) error {
	delays := &backoff.ExponentialBackOff{InitialInterval: 50 * time.Millisecond, MaxInterval: time.Second, Multiplier: 2}
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		err := call(ctx)
		if fault.ReasonOf(err) == fault.NotFound {
			return struct{}{}, backoff.Permanent(err)
		}
		if err != nil && ctx.Err() == nil {
			f.set.Log.LogAttrs(ctx, slog.LevelWarn, "call to search failed, retrying", slog.Any(telemetry.KeyError, err))
		}
		return struct{}{}, err
	}, backoff.WithBackOff(delays), backoff.WithMaxElapsedTime(f.set.cfg.RetryTimeout))
	return backoff.LastError(err)
}

func (f *feed) reportMalformed(ctx context.Context, err error) {
	f.set.Metrics.drop(ctx, dropMalformed, 1)
	f.set.Log.LogAttrs(ctx, slog.LevelError, "skipping malformed event",
		slog.Int64(telemetry.KeyCommunity, int64(f.community)), slog.Any(telemetry.KeyError, err))
}
