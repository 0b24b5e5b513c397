package live

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/fault"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
)

const (
	// maxCommands is the fan-out API's limit on commands per message.
	maxCommands = 1024
	// maxCommandBytes limits the size of a message with several commands, because an oversized message
	// would break the link for all subscriptions. It exceeds rpc.BatchBytes because subscriptions that
	// resume in the same message share a replay.
	maxCommandBytes = 1 << 20
	// maxQueued is the queue length at which a node is considered failed. Two more commands are
	// allowed per binding, to absorb a mass failover.
	maxQueued = 1 << 17
)

var (
	errQueueFull = errors.New("command queue is full")
	errHeartbeat = errors.New("heartbeat timeout")
	errDrained   = errors.New("node drained")
)

// link is an Attach stream to one fan-out node.
type link struct {
	name   string
	rpc    grpc.BidiStreamingClient[fanoutv1.AttachRequest, fanoutv1.AttachResponse]
	cancel context.CancelCauseFunc
	wake   chan struct{}

	backlog *backlog // shared by all links

	// Owned by the loop.
	bindings map[uint64]*binding
	leaving  bool // the node is shutting down

	// Owned by the receiver.
	pending     pendingBatch
	unannounced bool // post opLinkUp when the first message arrives
	busDown     bool // last bus status posted to the loop

	// lastReceived is the time of the last message in Unix nanoseconds, or 0 before the first
	// heartbeat.
	lastReceived atomic.Int64

	mu    sync.Mutex
	ended bool
	queue []*fanoutv1.Command
	items uint64 // received so far
	parts map[uint32]*progress
}

// progress is a link's position in one partition.
type progress struct {
	done      cursor // everything up to here was received
	watermark uint64 // item count at the last watermark
}

// enqueue queues a command; it never blocks. Only the loop calls it.
func (l *link) enqueue(c *fanoutv1.Command) {
	l.mu.Lock()
	if l.ended {
		l.mu.Unlock()
		return // opLinkDown is on its way
	}
	full := len(l.queue) >= maxQueued+2*len(l.bindings)
	if !full {
		l.queue = append(l.queue, c)
		l.backlog.add(1)
	}
	l.mu.Unlock()
	if full {
		l.cancel(errQueueFull)
		return
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// nextBatch removes the next message's worth of commands. Only the sender calls it.
func (l *link) nextBatch() []*fanoutv1.Command {
	l.mu.Lock()
	next := l.queue[:min(len(l.queue), maxCommands)]
	l.mu.Unlock()
	// No lock is needed to compute sizes: other goroutines only append.
	n := 0
	bytes := 0
	for ; n < len(next); n++ {
		size := proto.Size(next[n])
		if n > 0 && bytes+size > maxCommandBytes {
			break
		}
		bytes += size
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = l.queue[n:]
	if len(l.queue) == 0 {
		l.queue = nil
	}
	l.backlog.add(-n)
	return next[:n:n]
}

// end discards queued and future commands.
func (l *link) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.backlog.add(-len(l.queue))
	l.ended = true
	l.queue = nil
}

// progress returns the position in a partition and the item number of its last watermark.
func (l *link) progress(partition uint32) (done cursor, watermark uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.parts[partition]; p != nil {
		return p.done, p.watermark
	}
	return cursor{}, 0
}

// count counts an item and returns its number.
func (l *link) count() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items++
	return l.items
}

// advance records progress in a partition. watermark is the item number of a watermark, or 0 for a
// delivery.
func (l *link) advance(partition uint32, to cursor, watermark uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.parts[partition]
	if p == nil {
		p = &progress{}
		l.parts[partition] = p
	}
	p.done.raise(to)
	if watermark > 0 {
		// These move backward if the stream was restored from a backup.
		p.done = to
		p.watermark = watermark
	}
}

// rewind moves a partition's progress back to at. It has an effect only if the stream was
// restored from a backup.
func (l *link) rewind(partition uint32, at cursor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.parts[partition]; p != nil {
		p.done.lower(at)
	}
}

// send sends commands until ctx ends.
func (l *link) send(ctx context.Context) error {
	for {
		for batch := l.nextBatch(); len(batch) > 0; batch = l.nextBatch() {
			if err := l.rpc.Send(&fanoutv1.AttachRequest{Commands: batch}); err != nil {
				<-ctx.Done() // Recv reports the actual error
				return context.Cause(ctx)
			}
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// receive processes the node's messages until the stream fails.
func (l *link) receive(lv *Live) error {
	for {
		resp, err := l.rpc.Recv()
		if err != nil {
			return err
		}
		if l.lastReceived.Load() != 0 {
			l.lastReceived.Store(time.Now().UnixNano())
		}
		if l.unannounced {
			l.unannounced = false
			lv.post(op{kind: opLinkUp, link: l})
		}
		for _, item := range resp.GetItems() {
			n := l.count()
			if delivery := item.GetDelivery(); delivery != nil {
				l.collect(lv, delivery)
				continue
			}
			l.flush(lv) // earlier deliveries must take effect first
			switch it := item.GetItem().(type) {
			case *fanoutv1.Item_Attached:
				l.onAttached(lv, it.Attached)
			case *fanoutv1.Item_Watermark:
				l.onWatermark(lv, it.Watermark, n)
			case *fanoutv1.Item_Lost:
				l.onLost(lv, it.Lost)
			case *fanoutv1.Item_Bus:
				l.onHeartbeat(lv, it.Bus.GetUnavailable())
			}
		}
		l.flush(lv)
	}
}

func (l *link) onAttached(lv *Live, a *fanoutv1.Attached) {
	b, ok := lv.bindings.Get(a.GetHandle())
	if !ok || b.link != l {
		return
	}
	if a.GetPartition() != b.att.partition {
		// The node is configured with a different partition count, so its positions are unusable.
		lv.post(op{kind: opLost, binding: b, reason: fault.Invalid})
		return
	}
	from := cursorOf(a.GetFrom())
	if !b.resumed {
		l.rewind(a.GetPartition(), from)
	}
	b.confirm(from)
	lv.post(op{kind: opAttached, binding: b})
}

func (l *link) onWatermark(lv *Live, w *fanoutv1.Watermark, item uint64) {
	l.advance(w.GetPartition(), cursorOf(w.GetCursor()), item)
	for _, handle := range w.GetCaughtUp() {
		if b, ok := lv.bindings.Get(handle); ok && b.link == l {
			b.att.mu.Lock()
			b.caughtUpAt = item
			b.att.mu.Unlock()
		}
	}
}

// onHeartbeat handles a heartbeat, which carries the state of the node's bus connection.
func (l *link) onHeartbeat(lv *Live, busDown bool) {
	l.lastReceived.Store(time.Now().UnixNano())
	if busDown != l.busDown {
		l.busDown = busDown
		lv.post(op{kind: opBus, link: l, busDown: busDown})
	}
}

func (l *link) onLost(lv *Live, lost *fanoutv1.Lost) {
	for _, handle := range lost.GetHandles() {
		b, ok := lv.bindings.Get(handle)
		if !ok || b.link != l {
			continue
		}
		// Sync now: by the time the loop runs, the link may have advanced without this binding.
		b.syncPosition()
		b.unconfirm()
		lv.bindings.Remove(handle)
		lv.post(op{kind: opLost, binding: b, reason: lost.GetReason(), message: lost.GetMessage()})
	}
}
