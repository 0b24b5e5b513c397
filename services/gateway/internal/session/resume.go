package session

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/gateway/internal/cursor"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/live"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// A cursor follows cursorDelay after an event, and every cursorInterval otherwise. Cursors are not
// sent when the position changes, because their timing would reveal other communities' traffic.
const (
	cursorDelay    = time.Second
	cursorInterval = 30 * time.Second
)

// resumeState is the additional state of a resumable subscription.
type resumeState struct {
	// Set before the subscription attaches.
	codec *cursor.Codec
	from  []byte // the checkpoint to continue from; nil for a new subscription

	// Guarded by subscription.mu.
	timer *time.Timer // calls refreshCursor; nil until the first cursor is scheduled
	due   bool        // timer is set to cursorDelay
}

// newResumeState validates the cursor of a REQ.
func (s *Session) newResumeState(ctx context.Context, plan *query.Plan, text string) (*resumeState, error) {
	if len(plan.Topics) == 0 {
		return nil, fault.New(fault.Invalid, "a search cannot have a cursor")
	}
	channels := make([]string, len(plan.Topics))
	for i, t := range plan.Topics {
		channels[i] = t.Channel
	}
	codec, err := s.srv.Cursors.Codec(ctx, s.community.ID, channels)
	r := &resumeState{codec: codec}
	if err == nil && text != "" {
		r.from, err = codec.Open(text, time.Now())
		s.srv.Metrics.CursorPresented(ctx, err == nil)
	}
	return r, err
}

// resumed reports whether the subscription continues from a cursor.
func (sub *subscription) resumed() bool { return sub.resume != nil && sub.resume.from != nil }

// Ready implements live.Sink.
func (sub *subscription) Ready() bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	return sub.phase == phaseLive && sub.s.conn.Writable()
}

// Offer implements live.Sink. It never buffers, so every accepted event precedes the next cursor in
// the send queue. Like history, it leaves half of that queue to other subscriptions.
func (sub *subscription) Offer(events []*hub.Event) int {
	defer sub.s.recoverPanic()
	sub.mu.Lock()
	defer sub.mu.Unlock()
	for i, ev := range events {
		if sub.phase != phaseLive || !sub.s.conn.Writable() {
			return i
		}
		if !sub.isDuplicateLocked(ev) {
			sub.s.conn.SendHistory(ev.Frame(sub.prefix))
			sub.scheduleCursorLocked(cursorDelay)
		}
	}
	return len(events)
}

// scheduleCursorLocked sets the timer, unless it is about to fire.
func (sub *subscription) scheduleCursorLocked(delay time.Duration) {
	r := sub.resume
	switch {
	case r.due:
		return
	case r.timer == nil:
		r.timer = time.AfterFunc(delay, sub.refreshCursor)
	default:
		r.timer.Reset(delay)
	}
	r.due = delay == cursorDelay
}

// refreshCursor sends a cursor and schedules the next one. It waits for replays to finish, because
// a new cursor for an old position would extend that position's lifetime.
func (sub *subscription) refreshCursor() {
	defer sub.s.recoverPanic()
	sub.mu.Lock()
	group := live.Group(sub.attachments)
	sub.resume.due = false
	sub.mu.Unlock()
	if group == nil {
		return
	}
	checkpoint, caughtUp := group.Checkpoint()

	sub.mu.Lock()
	defer sub.mu.Unlock()
	switch {
	case sub.phase == phaseClosed:
	case sub.phase == phaseHistory && !sub.resumed(), sub.phase == phaseLive && caughtUp && sub.s.conn.Writable():
		text := sub.resume.codec.Seal(checkpoint, time.Now())
		sub.s.conn.SendHistory(wsframe.Build(len(sub.id)+len(text)+16, func(b []byte) []byte {
			return wire.AppendCursor(b, sub.id, text)
		}))
		sub.scheduleCursorLocked(cursorInterval)
	default:
		sub.scheduleCursorLocked(cursorDelay)
	}
}
