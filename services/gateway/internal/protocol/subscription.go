package protocol

import (
	"sync"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/cursor"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/live"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// errLagged closes a subscription that missed an event.
var errLagged = fault.New(fault.Overloaded, "lagged, resubscribe")

// subscription is one REQ. It implements live.Target.
type subscription struct {
	s        *Socket
	id       string
	prefix   []byte        // encoded start of each EVENT frame
	cost     int64         // charged to the socket until it ends
	broad    bool          // it has several channels, so most of them are not on screen
	attached chan struct{} // closed when fanout has confirmed the subscription
	resume   *resumeState  // nil unless the client asked for cursors

	mu           sync.Mutex
	plan         *query.Plan // nil once the job has started
	cancel       func()      // cancels the running job; nil if there is none
	registration *live.Registration
	start        *commonv1.Position // where live delivery starts
	hint         wire.Hint          // for the EOSE
	sentEOSE     bool
	closed       bool
}

func newSubscription(s *Socket, id string, plan *query.Plan) *subscription {
	return &subscription{
		s: s, id: id, prefix: hub.Prefix(id), plan: plan, cost: plan.Cost(), attached: make(chan struct{}),
		broad: len(plan.Topics) > 1,
	}
}

// startJob registers the job's cancel function and returns the plan. It returns false if the
// subscription has ended.
func (sub *subscription) startJob(cancel func()) (*query.Plan, bool) {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.cancel = cancel
	plan := sub.plan
	sub.plan = nil
	return plan, !sub.closed
}

func (sub *subscription) finishJob() {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	sub.cancel = nil
}

// newRegistration prepares live delivery after the events of result. It returns nil if the
// subscription has ended.
func (sub *subscription) newRegistration(
	plan *query.Plan, p *commonv1.Principal, result query.Result,
) *live.Registration {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.closed {
		return nil
	}
	sub.start = result.Position
	sub.hint = result.Hint
	sub.registration = live.NewRegistration(live.Spec{
		Community: sub.s.community.ID, Connection: sub.s.id, Filters: plan.Live, Principal: p,
		After: result.Position, Readable: result.Readable, Target: sub,
	})
	return sub.registration
}

// Attached implements live.Target. Live events can follow at once, so it sends the frames that must
// precede them.
func (sub *subscription) Attached() {
	defer sub.s.recoverPanic()
	defer close(sub.attached)
	sub.mu.Lock()
	if sub.resume != nil && !sub.closed {
		sub.sendCursorLocked(sub.start)
	}
	sub.start = nil
	sub.mu.Unlock()
	sub.sendEOSE()
}

// Deliver implements live.Target. It never blocks: if the send queue is full, the subscription ends
// as lagged.
func (sub *subscription) Deliver(batch *hub.Batch) {
	defer sub.s.recoverPanic()
	if !sub.enqueue(batch) {
		sub.s.srv.Metrics.Dropped(sub.s.ctx, metrics.OutcomeQueueFull, 1)
		sub.lag(metrics.OutcomeQueueFull)
	}
}

// enqueue queues events, or returns false if they do not fit.
func (sub *subscription) enqueue(batch *hub.Batch) bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.closed {
		return true
	}
	frames := batch.Frames(sub.id, sub.prefix)
	if batch.OnlyTyping && sub.broad {
		return sub.s.conn.HoldEvents(frames...)
	}
	if !batch.OnlyTyping { // typing has no position
		sub.scheduleCursorLocked()
	}
	if batch.OnlyReactions {
		return sub.s.conn.PaceReactions(frames...)
	}
	return sub.s.conn.PaceEvents(frames...)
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
	open := sub.sentEOSE
	sub.mu.Unlock()
	var err error = errLagged
	switch {
	case reason == fault.Invalid:
		err = fault.New(fault.Invalid, "this subscription cannot be served")
	case reason == fault.Blocked:
		err = fault.New(fault.Restricted, "channel access revoked").WithCode(errcode.ChannelAccessRevoked)
	case reason == fault.Restricted:
		sub.s.failDenied(sub)
		return
	case reason == fault.NotFound && sub.resume != nil:
		err = cursor.ErrExpired
		sub.s.srv.Metrics.Lagged(sub.s.ctx, metrics.OutcomePositionLost)
	case !open:
		err = fault.New(fault.Overloaded, "")
	default:
		sub.s.srv.Metrics.Lagged(sub.s.ctx, metrics.OutcomePositionLost)
	}
	sub.fail(err)
}

// failDenied ends a subscription that has lost access to the community. Fanout does not say why, so one check
// finds the cause for all such subscriptions of the socket. It does not block.
func (s *Socket) failDenied(sub *subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.denied = append(s.denied, sub)
	if len(s.denied) > 1 {
		return
	}
	go func() {
		defer s.recoverPanic()
		err := s.srv.Authz.Denial(s.ctx, *s.community, s.Principal().GetPubkeys())
		s.mu.Lock()
		denied := s.denied
		s.denied = nil
		s.mu.Unlock()
		for _, sub := range denied {
			sub.fail(err)
		}
	}()
}

// fail ends the subscription with CLOSED, unless it has ended already.
func (sub *subscription) fail(err error) {
	if !sub.end() {
		return
	}
	s := sub.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.subs[sub.id] == sub {
		delete(s.subs, sub.id)
		s.sendClosed(sub.id, err)
	}
}

// end closes the subscription and reports whether it was open. No events are queued for it after
// end returns.
func (sub *subscription) end() bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.closed {
		return false
	}
	sub.closed = true
	if sub.cancel != nil {
		sub.cancel()
	}
	if sub.resume != nil && sub.resume.timer != nil {
		sub.resume.timer.Stop()
	}
	if sub.registration != nil {
		sub.s.srv.Live.Unregister(sub.registration)
	}
	sub.registration = nil
	sub.plan = nil
	sub.s.subsCost.Add(-sub.cost)
	sub.s.srv.Metrics.Subscribed(sub.s.ctx, -1)
	return true
}

// send queues a frame, or returns false if the subscription has ended. The caller must first wait
// for capacity in the send queue.
func (sub *subscription) send(f wsframe.Frame) bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.closed {
		return false
	}
	sub.s.conn.SendHistory(f)
	return true
}

// sendEOSE sends EOSE, unless it was sent before or the subscription has ended.
func (sub *subscription) sendEOSE() {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.closed || sub.sentEOSE {
		return
	}
	sub.sentEOSE = true
	sub.s.sendEOSE(sub.id, sub.hint)
}
