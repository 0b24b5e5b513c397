package live

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/placement"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// Config configures a Live.
type Config struct {
	// Partitions is the number of partitions of the cluster.
	Partitions uint32
	// AttachTimeout is how long an attachment may stay unattached before it is lost.
	AttachTimeout time.Duration
	// Warmup is how long a node must be connected before attachments migrate to it.
	Warmup time.Duration
	// Spread sets the thresholds for serving one topic from several nodes.
	Spread Spread
}

// Live manages a gateway's attachments. It is safe for concurrent use.
type Live struct {
	cfg      Config
	log      *slog.Logger
	metrics  *metrics.Metrics
	nodes    *rpc.Peers
	bindings *hub.Registry[*binding]
	dedup    dedupCache

	inbox   inbox
	backlog backlog
	state   loopState
}

// New returns a Live. Attachments are queued until Run is called.
func New(cfg Config, nodes *rpc.Peers, log *slog.Logger, m *metrics.Metrics) *Live {
	return &Live{
		cfg: cfg, nodes: nodes, log: log, metrics: m,
		bindings: hub.NewRegistry[*binding](), dedup: newDedupCache(cfg.Partitions),
		inbox: inbox{wake: make(chan struct{}, 1)},
		state: newLoopState(),
	}
}

// WaitCapacity blocks while the event loop or a node has a large backlog, or until ctx is done.
// Call it before Attach to slow down clients that subscribe faster than the nodes can keep up.
func (lv *Live) WaitCapacity(ctx context.Context) error { return lv.backlog.await(ctx) }

// Attach starts attaching spec without blocking. The result is a call to the Target's Attached or
// Lost method.
func (lv *Live) Attach(spec Spec) *Attachment {
	a := lv.newAttachment(spec)
	lv.post(op{kind: opAttach, att: a})
	return a
}

func (lv *Live) newAttachment(spec Spec) *Attachment {
	a := &Attachment{spec: spec, partition: placement.Partition(spec.Community, spec.Channel, lv.cfg.Partitions)}
	a.pack()
	return a
}

// Detach ends an attachment asynchronously, so the Target may still receive calls shortly
// afterward. It never blocks and may be called from a Target's methods.
func (lv *Live) Detach(a *Attachment) { lv.post(op{kind: opDetach, att: a}) }

type opKind uint8

const (
	opAttach opKind = iota
	opDetach
	opAttached
	opLost
	opPause
	opLinkUp
	opLinkLeaving
	opLinkDown
	opBus
)

// op is a message to the event loop. Its kind determines which fields are set.
type op struct {
	kind    opKind
	att     *Attachment
	binding *binding
	link    *link
	reason  fault.Reason
	message string
	busDown bool
	done    chan struct{} // closed by the loop when it has handled opLinkDown
}

// inbox is the event loop's queue. It has no limit because posting must never block. WaitCapacity
// bounds it indirectly.
type inbox struct {
	mu     sync.Mutex
	closed bool
	ops    []op
	wake   chan struct{}
}

func (lv *Live) post(o op) {
	in := &lv.inbox
	in.mu.Lock()
	if in.closed {
		in.mu.Unlock()
		if o.done != nil {
			close(o.done)
		}
		return
	}
	in.ops = append(in.ops, o)
	in.mu.Unlock()
	lv.backlog.add(1)
	select {
	case in.wake <- struct{}{}:
	default:
	}
}

func (in *inbox) take() []op {
	in.mu.Lock()
	defer in.mu.Unlock()
	ops := in.ops
	in.ops = nil
	return ops
}

// tick is the resolution of timeouts and backoffs.
const tick = 100 * time.Millisecond

// Run connects to all fan-out nodes and runs the event loop until ctx is done.
func (lv *Live) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { lv.nodes.Each(ctx, lv.serve) })
	defer func() {
		// Release the link goroutines that are waiting for the loop to handle opLinkDown.
		lv.inbox.mu.Lock()
		lv.inbox.closed = true
		ops := lv.inbox.ops
		lv.inbox.ops = nil
		lv.inbox.mu.Unlock()
		for _, o := range ops {
			if o.done != nil {
				close(o.done)
			}
		}
		wg.Wait()
	}()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-lv.inbox.wake:
			for _, o := range lv.inbox.take() {
				lv.handle(ctx, o)
				lv.backlog.add(-1)
			}
		case now := <-ticker.C:
			lv.checkHeartbeats(now)
			lv.onTick(ctx, now)
		}
		lv.rebalance(ctx)
	}
}

// serve keeps a link to n open until ctx is done, or until n has left and has no bindings.
func (lv *Live) serve(ctx context.Context, n rpc.Peer, left <-chan struct{}) {
	timedOut := false
	rpc.Reconnect(ctx, left, func() (bool, error) {
		err := lv.runLink(ctx, n, left, timedOut)
		timedOut = errors.Is(err, errHeartbeat)
		return errors.Is(err, errDrained), err
	}, func(err error) {
		lv.log.LogAttrs(ctx, slog.LevelWarn, "fan-out stream failed, reconnecting",
			slog.String(telemetry.KeyPeer, n.Name), slog.Any(telemetry.KeyError, err))
	})
}

// runLink opens a stream and runs it until it fails and the loop has reassigned its bindings. If
// the previous stream timed out, the new one gets no bindings until its first message arrives.
func (lv *Live) runLink(ctx context.Context, n rpc.Peer, left <-chan struct{}, timedOut bool) error {
	linkCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	rpcStream, err := fanoutv1.NewFanoutServiceClient(n.Conn).Attach(linkCtx)
	if err != nil {
		return err
	}
	l := &link{
		name: n.Name, rpc: rpcStream, cancel: cancel, wake: make(chan struct{}, 1), backlog: &lv.backlog,
		bindings: make(map[uint64]*binding), parts: make(map[uint32]*progress), unannounced: timedOut,
	}
	var wg sync.WaitGroup
	wg.Go(func() { cancel(l.send(linkCtx)) })
	wg.Go(func() {
		select {
		case <-left:
			lv.post(op{kind: opLinkLeaving, link: l})
		case <-linkCtx.Done():
		}
	})
	lv.metrics.Linked(ctx, 1)
	if !timedOut {
		lv.post(op{kind: opLinkUp, link: l})
	}
	err = l.receive(lv)
	cancel(err)
	wg.Wait()
	l.end()
	lv.metrics.Linked(ctx, -1)
	// The receiver has returned, so the link's progress is final.
	down := op{kind: opLinkDown, link: l, done: make(chan struct{})}
	lv.post(down)
	<-down.done
	return context.Cause(linkCtx)
}
