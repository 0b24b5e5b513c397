package protocol

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/cursor"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// A cursor follows cursorDelay after an event, and every cursorInterval otherwise. Cursors are not
// sent when the position changes, because their timing would reveal hidden events.
const (
	cursorDelay    = time.Second
	cursorInterval = 30 * time.Second
)

// resumeState is the additional state of a resumable subscription.
type resumeState struct {
	// Set before the subscription's job starts.
	codec *cursor.Codec
	from  *commonv1.Position // where to continue; nil for a new subscription

	// Guarded by subscription.mu.
	timer *time.Timer // calls refreshCursor; nil until the first cursor is sent
	due   bool        // timer is set to cursorDelay
}

// newResumeState validates the cursor of a REQ.
func (s *Socket) newResumeState(ctx context.Context, plan *query.Plan, text string) (*resumeState, error) {
	if len(plan.Topics) == 0 {
		return nil, fault.New(fault.Invalid, "a search cannot have a cursor")
	}
	codec, err := s.srv.Cursors.Codec(ctx, s.community.ID, plan.Topics)
	r := &resumeState{codec: codec}
	if err == nil && text != "" {
		r.from, err = codec.Open(text, time.Now())
		s.srv.Metrics.CursorPresented(ctx, err == nil)
	}
	return r, err
}

// resumed reports whether the subscription continues from a cursor.
func (sub *subscription) resumed() bool { return sub.resume != nil && sub.resume.from != nil }

// sendMissed sends EOSE and then the events after the subscription's cursor, as fast as the client
// reads them and its rate allows. It returns the last page's result.
func (s *Socket) sendMissed(
	ctx context.Context, sub *subscription, plan *query.Plan, p *commonv1.Principal,
) (query.Result, error) {
	sub.sendEOSE()
	page := query.Result{Position: sub.resume.from, More: true}
	for page.More {
		var err error
		page, err = s.sendHistory(ctx, sub, plan, p, page.Position)
		if fault.ReasonOf(err) == fault.NotFound {
			return page, cursor.ErrExpired
		}
		if err != nil {
			return page, err
		}
		if page.More && !lifecycle.Sleep(ctx, s.client.ChargeResumePage(s.sender(p), time.Now())) {
			return page, context.Cause(ctx)
		}
	}
	return page, nil
}

// sendCursorLocked sends a cursor and schedules the next one. Every event up to position must be in
// the send queue.
func (sub *subscription) sendCursorLocked(position *commonv1.Position) {
	r := sub.resume
	text := r.codec.Seal(position, time.Now())
	sub.s.conn.SendHistory(wsframe.Build(len(sub.id)+len(text)+16, func(b []byte) []byte {
		return wire.AppendCursor(b, sub.id, text)
	}))
	if r.timer == nil {
		r.timer = time.AfterFunc(cursorInterval, sub.refreshCursor)
	} else if !r.due {
		r.timer.Reset(cursorInterval)
	}
}

// scheduleCursorLocked makes a cursor follow an event soon.
func (sub *subscription) scheduleCursorLocked() {
	if r := sub.resume; r != nil && !r.due {
		r.hurry()
	}
}

// hurry sets the timer to cursorDelay.
func (r *resumeState) hurry() {
	r.due = true
	r.timer.Reset(cursorDelay)
}

func (sub *subscription) refreshCursor() {
	defer sub.s.recoverPanic()
	sub.mu.Lock()
	registration := sub.registration
	sub.resume.due = false
	sub.mu.Unlock()
	if registration == nil {
		return
	}
	position := sub.s.srv.Live.Position(registration)

	sub.mu.Lock()
	defer sub.mu.Unlock()
	switch {
	case sub.closed: // position may have passed an event that did not fit in the queue
	case sub.s.conn.Writable():
		sub.sendCursorLocked(position)
	default:
		sub.resume.hurry()
	}
}
