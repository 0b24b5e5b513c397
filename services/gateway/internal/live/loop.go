package live

import (
	"context"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// loopState is owned by the event loop.
type loopState struct {
	links             map[string]*link    // usable, by node name
	candidates        []string            // sorted names of the nodes that may get new bindings
	busDown           map[*link]time.Time // when each link's node lost its bus connection
	partitions        map[uint32]map[*Attachment]struct{}
	topics            map[topicKey]*topic
	lastSeq           uint64                   // last Attachment.seq assigned
	lastSample        time.Time                // when topic load was last sampled
	ranks             map[uint32][]string      // cache of candidates in each partition's preference order
	waiting           map[*Attachment]struct{} // not attached
	migrating         map[*Attachment]struct{} // next is set
	rebalanceQueue    []uint32                 // partitions to rebalance
	migrationDeadline time.Time                // when the current migrations are abandoned
	warming           map[*link]time.Time      // when each new link becomes a migration target
	lastTick          time.Time
	runningSince      time.Time // end of this process's last stall
}

func newLoopState() loopState {
	return loopState{
		links:      make(map[string]*link),
		busDown:    make(map[*link]time.Time),
		partitions: make(map[uint32]map[*Attachment]struct{}),
		topics:     make(map[topicKey]*topic),
		ranks:      make(map[uint32][]string),
		lastSample: time.Now(),
		waiting:    make(map[*Attachment]struct{}),
		migrating:  make(map[*Attachment]struct{}),
		warming:    make(map[*link]time.Time),
	}
}

func (lv *Live) handle(ctx context.Context, o op) {
	switch o.kind {
	case opAttach:
		lv.onAttach(o.att)
	case opDetach:
		lv.remove(o.att)
	case opAttached:
		lv.onAttached(o.binding)
	case opLost:
		lv.onLost(ctx, o.binding, o.reason, o.message)
	case opPause:
		lv.onPause(ctx, o.att)
	case opLinkUp:
		lv.onLinkUp(o.link)
	case opLinkLeaving:
		lv.onLinkLeaving(o.link)
	case opLinkDown:
		lv.onLinkDown(ctx, o.link)
		close(o.done)
	case opBus:
		lv.onBus(ctx, o.link, o.busDown)
	}
}

func (lv *Live) onAttach(a *Attachment) {
	a.registered = true
	set := lv.state.partitions[a.partition]
	if set == nil {
		set = make(map[*Attachment]struct{})
		lv.state.partitions[a.partition] = set
	}
	set[a] = struct{}{}
	lv.joinTopic(a)
	lv.markWaiting(a)
	lv.assign(a)
}

// markWaiting marks a as unattached and starts its timeout.
func (lv *Live) markWaiting(a *Attachment) {
	if a.waitingSince.IsZero() {
		a.waitingSince = time.Now()
	}
	lv.state.waiting[a] = struct{}{}
}

// assign binds a to the preferred node. If there is none, a keeps waiting.
func (lv *Live) assign(a *Attachment) {
	if !time.Now().Before(a.retryAt) {
		a.avoid = nil
	}
	if l := lv.preferredLink(a, a.avoid); l != nil {
		a.cur = lv.subscribe(a, l)
	}
}

// subscribe creates a binding on l. It resumes from a's last position if a was attached before or
// has a checkpoint.
func (lv *Live) subscribe(a *Attachment, l *link) *binding {
	b := &binding{att: a, link: l, resumed: a.everAttached || a.member != nil && a.member.resumed}
	cmd := a.command()
	if b.resumed {
		a.mu.Lock()
		cmd.ResumeAfter = a.last.proto()
		cmd.ClientReplay = a.member != nil && a.member.behind
		a.mu.Unlock()
		if !a.everAttached {
			cmd.ResumeAfter.Ephemeral = nil // a checkpoint covers only committed events
		}
	}
	b.handle = lv.bindings.Add(b)
	cmd.Handle = b.handle
	l.bindings[b.handle] = b
	l.enqueue(&fanoutv1.Command{Command: &fanoutv1.Command_Subscribe{Subscribe: cmd}})
	return b
}

// unbind removes a binding and unsubscribes it from its node.
func (lv *Live) unbind(b *binding) {
	b.att.mu.Lock()
	b.unbound = true
	b.att.mu.Unlock()
	lv.bindings.Remove(b.handle)
	if _, ok := b.link.bindings[b.handle]; !ok {
		return
	}
	delete(b.link.bindings, b.handle)
	b.link.enqueue(&fanoutv1.Command{Command: &fanoutv1.Command_Unsubscribe{
		Unsubscribe: &fanoutv1.Unsubscribe{Handle: b.handle},
	}})
	lv.endIfDrained(b.link)
}

// endIfDrained closes the link to a departing node once it has no bindings.
func (lv *Live) endIfDrained(l *link) {
	if l.leaving && len(l.bindings) == 0 {
		l.cancel(errDrained)
	}
}

// remove removes a and its bindings. It is idempotent.
func (lv *Live) remove(a *Attachment) {
	if !a.registered {
		return
	}
	a.registered = false
	a.end()
	lv.unbindAll(a)
	delete(lv.state.waiting, a)
	set := lv.state.partitions[a.partition]
	delete(set, a)
	if len(set) == 0 {
		delete(lv.state.partitions, a.partition)
	}
	lv.leaveTopic(a)
}

func (lv *Live) unbindAll(a *Attachment) {
	for _, b := range []*binding{a.cur, a.next} {
		if b != nil {
			lv.unbind(b)
		}
	}
	a.cur = nil
	a.next = nil
	lv.endMigration(a)
}

// fail removes a and notifies its Target.
func (lv *Live) fail(a *Attachment, reason fault.Reason) {
	lv.remove(a)
	a.spec.Target.Lost(reason)
}

func (lv *Live) onAttached(b *binding) {
	a := b.att
	if b != a.cur && b != a.next {
		return
	}
	if b == a.next {
		old := a.cur
		a.cur = b
		a.next = nil
		if old != nil {
			lv.unbind(old)
		}
		lv.endMigration(a)
	}
	a.waitingSince = time.Time{}
	a.retryAt = time.Time{}
	a.avoid = nil
	a.attempts = 0
	delete(lv.state.waiting, a)
	if a.member != nil {
		a.mu.Lock()
		a.member.bound = b
		a.member.boundAt = time.Now()
		a.mu.Unlock()
	}
	if !a.everAttached {
		a.everAttached = true
		a.spec.Target.Attached()
	}
}

// Backoff after an overloaded node rejects an attachment.
const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 2 * time.Second
)

func (lv *Live) onLost(ctx context.Context, b *binding, reason fault.Reason, message string) {
	a := b.att
	delete(b.link.bindings, b.handle)
	lv.bindings.Remove(b.handle)
	defer lv.endIfDrained(b.link)
	if b != a.cur && b != a.next {
		return
	}
	lv.log.LogAttrs(ctx, slog.LevelDebug, "attachment lost",
		slog.String(telemetry.KeyPeer, b.link.name), slog.String(telemetry.KeyReason, reason.String()),
		slog.String("message", message))
	if b == a.next {
		// A failed migration leaves the current binding in place.
		a.next = nil
		lv.endMigration(a)
		if a.cur == nil {
			lv.retry(a, b.link)
		}
		return
	}
	a.cur = nil
	if reason == fault.Overloaded && b.replayOverdue(lv.cfg.AttachTimeout) {
		reason = fault.NotFound // the checkpoint is too far behind, so a retry would time out too
	}
	switch reason {
	case fault.Overloaded:
		lv.metrics.Resumed(ctx, metrics.OutcomeOverloaded, 1)
		if a.next != nil {
			lv.markWaiting(a) // the pending migration will reattach it
			return
		}
		lv.retry(a, b.link)
	default:
		lv.fail(a, reason)
	}
}

// retry handles a rejection by an overloaded node.
func (lv *Live) retry(a *Attachment, refused *link) {
	wait := min(minBackoff<<min(a.attempts, 10), maxBackoff)
	a.attempts++
	a.avoid = refused
	a.retryAt = time.Now().Add(wait)
	lv.markWaiting(a)
	// Try another node immediately, but only once, so that a does not bounce between full nodes.
	if a.attempts <= 1 {
		lv.assign(a)
	}
}

func (lv *Live) onLinkUp(l *link) {
	if l.leaving {
		return // the node left before sending its first message
	}
	lv.state.links[l.name] = l
	lv.updateCandidates()
	lv.state.warming[l] = time.Now().Add(lv.cfg.Warmup)
	for a := range lv.state.waiting {
		if a.cur == nil && a.next == nil {
			lv.assign(a)
		}
	}
}

// excludeLink excludes l from placement.
func (lv *Live) excludeLink(l *link) {
	delete(lv.state.warming, l)
	delete(lv.state.busDown, l)
	if lv.state.links[l.name] == l {
		delete(lv.state.links, l.name)
		lv.updateCandidates()
	}
}

// onLinkLeaving starts migrating attachments off a node that is shutting down.
func (lv *Live) onLinkLeaving(l *link) {
	l.leaving = true
	lv.excludeLink(l)
	lv.endIfDrained(l)
	lv.scheduleRebalance()
}

func (lv *Live) onLinkDown(ctx context.Context, l *link) {
	lv.excludeLink(l)
	bindings := l.bindings
	l.bindings = make(map[uint64]*binding)
	var resumed int64
	for handle, b := range bindings {
		lv.bindings.Remove(handle)
		b.syncPosition()
		a := b.att
		switch b {
		case a.next:
			a.next = nil
			lv.endMigration(a)
		case a.cur:
			a.cur = nil
			lv.markWaiting(a)
		default:
			continue
		}
		if a.cur == nil && a.next == nil {
			lv.assign(a)
			resumed++
		}
	}
	if resumed > 0 {
		lv.metrics.Resumed(ctx, metrics.OutcomeNodeLost, resumed)
		lv.log.LogAttrs(ctx, slog.LevelInfo, "resuming subscriptions after losing a fan-out node",
			slog.String(telemetry.KeyPeer, l.name), slog.Int64("attachments", resumed))
	}
}

func (lv *Live) onTick(ctx context.Context, now time.Time) {
	for a := range lv.state.waiting {
		switch {
		case now.Sub(a.waitingSince) > lv.cfg.AttachTimeout:
			lv.fail(a, fault.Overloaded)
		case a.cur == nil && a.next == nil && !now.Before(a.retryAt) &&
			(a.member == nil || !a.everAttached || a.member.sink.Ready()):
			lv.assign(a)
		}
	}
	for l, at := range lv.state.warming {
		if !now.Before(at) {
			delete(lv.state.warming, l)
			lv.scheduleRebalance()
		}
	}
	lv.evacuate(ctx, now)
	lv.sampleTopics(ctx, now)
	if len(lv.state.migrating) > 0 && now.After(lv.state.migrationDeadline) {
		lv.abortMigrations(ctx)
	}
}

// abortMigrations cancels the migrations that have not been confirmed.
func (lv *Live) abortMigrations(ctx context.Context) {
	lv.log.LogAttrs(ctx, slog.LevelWarn, "subscription migration timed out",
		slog.Int("attachments", len(lv.state.migrating)))
	for a := range lv.state.migrating {
		lv.unbind(a.next)
		a.next = nil
		lv.endMigration(a)
	}
}

// scheduleRebalance queues every partition for rebalancing.
func (lv *Live) scheduleRebalance() {
	lv.state.rebalanceQueue = lv.state.rebalanceQueue[:0]
	for p := range lv.state.partitions {
		lv.state.rebalanceQueue = append(lv.state.rebalanceQueue, p)
	}
}

// migrationTimeout is how long a node may take to confirm one partition's migrations.
const migrationTimeout = 5 * time.Second

func (lv *Live) endMigration(a *Attachment) { delete(lv.state.migrating, a) }

// rebalance migrates attachments that are not on their preferred node. It handles one partition at
// a time to limit concurrent replays.
func (lv *Live) rebalance(ctx context.Context) {
	var started int64
	for len(lv.state.migrating) == 0 && len(lv.state.rebalanceQueue) > 0 {
		p := lv.state.rebalanceQueue[len(lv.state.rebalanceQueue)-1]
		lv.state.rebalanceQueue = lv.state.rebalanceQueue[:len(lv.state.rebalanceQueue)-1]
		for a := range lv.state.partitions[p] {
			if a.cur == nil || !a.everAttached || !a.waitingSince.IsZero() {
				continue
			}
			to := lv.preferredLink(a, nil)
			if to == nil || to == a.cur.link {
				continue
			}
			if _, warming := lv.state.warming[to]; warming {
				continue // reconsidered after the warmup
			}
			a.cur.syncPosition()
			a.next = lv.subscribe(a, to)
			lv.state.migrating[a] = struct{}{}
			started++
		}
	}
	if started > 0 {
		lv.state.migrationDeadline = time.Now().Add(migrationTimeout)
		lv.metrics.Resumed(ctx, metrics.OutcomeRebalanced, started)
	}
}
