package session

import (
	"slices"
	"sync"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/live"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// laggedMessage is the CLOSED message for a subscription that missed an event.
var laggedMessage = fault.FrameText(fault.Overloaded, "lagged, resubscribe")

type phase uint8

const (
	phaseAttaching phase = iota // waiting for fanout to confirm all topics
	phaseHistory                // sending stored events
	phaseCatchUp                // sending the live events buffered before EOSE
	phaseLive                   // sending live events directly
	phaseClosed
)

// subscription is one REQ. It implements live.Target for each of its topics.
type subscription struct {
	s      *Session
	id     string
	prefix []byte        // encoded start of each EVENT frame
	cost   int64         // charged to the session until it ends
	ready  chan struct{} // closed when every topic is attached
	resume *resumeState  // nil unless the client asked for cursors

	mu            sync.Mutex
	plan          *query.Plan // nil once live or closed
	phase         phase
	pendingTopics int    // topics not attached yet
	cancel        func() // cancels the running job; nil if there is none
	attachments   []*live.Attachment
	snapshot      *commonv1.Snapshot // snapshot of the history query; nil until known
	buffered      []*hub.Event
	bufferedBytes int
	dedup         *recentIDs // nil unless an event can arrive on two topics
}

func newSubscription(s *Session, id string, plan *query.Plan) *subscription {
	sub := &subscription{
		s: s, id: id, prefix: hub.Prefix(id), plan: plan, cost: plan.Cost(),
		ready: make(chan struct{}), pendingTopics: len(plan.Topics),
	}
	if len(plan.Topics) == 0 {
		close(sub.ready) // a search has no live topics
	}
	if len(plan.Topics) > 1 && slices.ContainsFunc(plan.Topics, func(t query.Topic) bool { return t.Channel == "" }) {
		sub.dedup = new(recentIDs)
	}
	return sub
}

// startJob registers the job's cancel function and returns the plan. It returns false if the
// subscription has ended.
func (sub *subscription) startJob(cancel func()) (*query.Plan, bool) {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.cancel = cancel
	if sub.phase == phaseClosed {
		return nil, false
	}
	return sub.plan, true
}

func (sub *subscription) finishJob() {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.cancel = nil
}

// attach starts attaching all topics without waiting for confirmation. It returns false if the
// cursor does not fit the topics.
func (sub *subscription) attach(p *commonv1.Principal) (ok bool) {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.phase == phaseClosed {
		return true
	}
	specs := make([]live.Spec, len(sub.plan.Topics))
	for i, t := range sub.plan.Topics {
		specs[i] = live.Spec{
			Community: sub.s.community.ID, Channel: t.Channel, Filters: t.Filters, Principal: p, Target: sub,
		}
	}
	if sub.resume != nil {
		sub.attachments, ok = sub.s.srv.Live.AttachGroup(specs, sub, sub.resume.from)
		return ok
	}
	for _, spec := range specs {
		sub.attachments = append(sub.attachments, sub.s.srv.Live.Attach(spec))
	}
	return true
}

// Attached implements live.Target.
func (sub *subscription) Attached() {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.pendingTopics--
	if sub.pendingTopics == 0 {
		close(sub.ready)
	}
}

// Deliver implements live.Target. It never blocks: if a queue is full, the subscription ends as
// lagged.
func (sub *subscription) Deliver(batch *hub.Batch) {
	defer sub.s.recoverPanic()
	if outcome := sub.enqueue(batch); outcome != "" {
		sub.s.srv.Metrics.Dropped(sub.s.ctx, outcome, 1)
		sub.lag(outcome)
	}
}

// enqueue sends or buffers events. On overflow it returns the metric label of the full queue, and
// otherwise "".
func (sub *subscription) enqueue(batch *hub.Batch) string {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	// Fast path: no event can be a duplicate, so send the frames shared by all subscribers.
	if sub.phase == phaseLive && allAfterSnapshot(sub.snapshot, batch) && (sub.dedup == nil || !batch.HasChannelState()) {
		if !sub.s.conn.SendEvents(batch.Frames(sub.id, sub.prefix)...) {
			return metrics.OutcomeQueueFull
		}
		return ""
	}
	for _, ev := range batch.Events() {
		if outcome := sub.enqueueOneLocked(ev); outcome != "" {
			return outcome
		}
	}
	return ""
}

// enqueueOneLocked is like enqueue for one event, and drops duplicates.
func (sub *subscription) enqueueOneLocked(ev *hub.Event) string {
	switch {
	case sub.phase == phaseClosed, sub.isDuplicateLocked(ev):
		return ""
	case sub.phase == phaseLive:
		if !sub.s.conn.SendEvents(ev.Frame(sub.prefix)) {
			return metrics.OutcomeQueueFull
		}
		return ""
	}
	cfg := &sub.s.srv.cfg
	if len(sub.buffered) >= cfg.LiveBufferEvents ||
		(len(sub.buffered) > 0 && sub.bufferedBytes+ev.Size() > cfg.LiveBufferBytes) {
		return metrics.OutcomeBufferFull
	}
	sub.buffered = append(sub.buffered, ev)
	sub.bufferedBytes += ev.Size()
	return ""
}

// isDuplicateLocked reports whether ev was covered by the history query or arrived on another
// topic. If not, the caller must send it.
func (sub *subscription) isDuplicateLocked(ev *hub.Event) bool {
	return snapshotIncludes(sub.snapshot, ev.Header) ||
		sub.dedup != nil && hub.IsChannelState(ev.Header.GetKind()) && sub.dedup.seen(ev.Header.GetId())
}

// lag ends the subscription after a dropped event. CLOSED is sent once the send queue has capacity.
func (sub *subscription) lag(outcome string) {
	if !sub.end() {
		return
	}
	s := sub.s
	s.srv.Metrics.Lagged(s.ctx, outcome)
	s.mu.Lock()
	s.lagged = append(s.lagged, sub)
	s.mu.Unlock()
	s.conn.NotifyWritable()
}

// Lost implements live.Target.
func (sub *subscription) Lost(reason fault.Reason) {
	sub.mu.Lock()
	attached := sub.pendingTopics == 0
	sub.mu.Unlock()
	text := laggedMessage
	switch {
	case reason == fault.Invalid:
		text = fault.FrameText(fault.Invalid, "this subscription cannot be served")
	case reason == fault.Blocked:
		text = fault.FrameText(fault.Restricted, "channel access revoked")
	case reason == fault.Restricted:
		text = fault.Frame(sub.s.community.AccessError())
	case reason == fault.NotFound && sub.resume != nil:
		text = wire.CursorExpired
		sub.s.srv.Metrics.Lagged(sub.s.ctx, metrics.OutcomePositionLost)
	case !attached:
		text = fault.FrameText(fault.Overloaded, "")
	default:
		sub.s.srv.Metrics.Lagged(sub.s.ctx, metrics.OutcomePositionLost)
	}
	sub.fail(text)
}

// fail ends the subscription with CLOSED, unless it has ended already.
func (sub *subscription) fail(text string) {
	if !sub.end() {
		return
	}
	s := sub.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.subs[sub.id] == sub {
		delete(s.subs, sub.id)
		if text != "" {
			s.sendClosed(sub.id, text)
		}
	}
}

// end closes the subscription and reports whether it was open. No events are queued for it after
// end returns.
func (sub *subscription) end() bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.phase == phaseClosed {
		return false
	}
	sub.phase = phaseClosed
	if sub.cancel != nil {
		sub.cancel()
	}
	if sub.resume != nil && sub.resume.timer != nil {
		sub.resume.timer.Stop()
	}
	for _, a := range sub.attachments {
		sub.s.srv.Live.Detach(a)
	}
	sub.attachments = nil
	sub.buffered = nil
	sub.snapshot = nil
	sub.plan = nil
	sub.s.subsCost.Add(-sub.cost)
	sub.s.srv.Metrics.Subscribed(sub.s.ctx, -1)
	return true
}

// startHistory enters the history phase. It returns false if the subscription has ended.
func (sub *subscription) startHistory() bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.phase != phaseAttaching {
		return false
	}
	sub.phase = phaseHistory
	return true
}

// setSnapshot records the history query's snapshot and drops the buffered events that it includes.
func (sub *subscription) setSnapshot(snap *commonv1.Snapshot) {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.phase == phaseClosed {
		return
	}
	sub.snapshot = snap
	sub.buffered = slices.DeleteFunc(sub.buffered, func(ev *hub.Event) bool {
		if snapshotIncludes(snap, ev.Header) {
			sub.bufferedBytes -= ev.Size()
			return true
		}
		return false
	})
}

// send queues a frame, or returns false if the subscription has ended. The caller must first wait
// for capacity in the send queue.
func (sub *subscription) send(f wsframe.Frame) bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.phase == phaseClosed {
		return false
	}
	sub.s.conn.SendHistory(f)
	return true
}

// sendEOSE enters the catch-up phase. It returns false if the subscription has ended.
func (sub *subscription) sendEOSE() bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.phase == phaseClosed {
		return false
	}
	sub.phase = phaseCatchUp
	sub.s.conn.SendControl(wsframe.Build(len(sub.id)+16, func(b []byte) []byte { return wire.AppendEOSE(b, sub.id) }))
	return true
}

// takeBuffered removes and returns the buffered events. If there are none, the subscription goes
// live. more is false once it is live or closed.
func (sub *subscription) takeBuffered() (buffered []*hub.Event, more bool) {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	switch {
	case sub.phase == phaseClosed:
		return nil, false
	case len(sub.buffered) == 0:
		sub.phase = phaseLive
		sub.plan = nil
		return nil, false
	}
	buffered = sub.buffered
	sub.buffered = nil
	sub.bufferedBytes = 0
	return buffered, true
}

// snapshotIncludes reports whether the transaction that stored an event is visible in snap, like
// pg_visible_in_snapshot. It returns false for ephemeral events and events from another database.
func snapshotIncludes(snap *commonv1.Snapshot, h *commonv1.Header) bool {
	xid := h.GetCommitXid()
	if snap == nil || xid == 0 || snap.GetDatabaseId() != h.GetDatabaseId() {
		return false
	}
	// Postgres can reuse transaction IDs after a crash, so also compare timestamps.
	if taken := snap.GetTakenAt(); taken > 0 && h.GetBegunAt() > taken {
		return false
	}
	if xid < snap.GetXmin() {
		return true
	}
	if xid >= snap.GetXmax() {
		return false
	}
	_, running := slices.BinarySearch(snap.GetInProgress(), xid)
	return !running
}

// allAfterSnapshot reports, in constant time, whether snap includes none of the events. It may
// return false negatives.
func allAfterSnapshot(snap *commonv1.Snapshot, batch *hub.Batch) bool {
	return snap == nil || batch.MinXID() == 0 || batch.MinXID() >= snap.GetXmax()
}

// recentIDs is a ring buffer that deduplicates channel state events, which arrive on both the
// channel topic and the global topic.
type recentIDs struct {
	ids  [64][32]byte
	next int
}

// seen records id and reports whether it was already present.
func (r *recentIDs) seen(id []byte) bool {
	var key [32]byte
	copy(key[:], id)
	if slices.Contains(r.ids[:], key) {
		return true
	}
	r.ids[r.next] = key
	r.next = (r.next + 1) % len(r.ids)
	return false
}
