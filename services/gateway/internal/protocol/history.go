package protocol

import (
	"cmp"
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
)

// maxSlotStall limits the total time that a query waits for a slow client while holding a slot.
const maxSlotStall = time.Second

// overflowShares limits each socket to 1/overflowShares of the overflow buffer.
const overflowShares = 8

// historySender sends a subscription's stored events in order. Events that do not fit in the send
// queue go to an overflow buffer, so that a slow client does not tie up a query slot.
type historySender struct {
	s           *Socket
	sub         *subscription
	overflow    [][]byte      // oldest first
	stallBudget time.Duration // remainder of maxSlotStall
}

// sendHistory runs the plan's query and sends the results. It waits for capacity in the send queue
// before it starts the query. If after is not nil, it sends the next page of a resume instead.
func (s *Socket) sendHistory(
	ctx context.Context, sub *subscription, plan *query.Plan, p *commonv1.Principal, after *commonv1.Position,
) (result query.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.srv.cfg.QueryTimeout)
	defer cancel()
	if after != nil || plan.HasHistory() || plan.WantsStatus() {
		if err := s.conn.WaitWritable(ctx); err != nil {
			return result, err
		}
	}
	h := &historySender{s: s, sub: sub, stallBudget: maxSlotStall}
	defer h.discard()
	err = s.withQuerySlot(ctx, func() (err error) {
		result, err = s.srv.Queries.Run(ctx, s.caller(p), plan, after, func(raw []byte) error { return h.add(ctx, raw) })
		return err
	})
	// The client continues an incomplete result from where it stopped, so it needs all events up to there.
	if err != nil && fault.CodeOf(err) != errcode.Incomplete {
		return result, cmp.Or(context.Cause(ctx), err)
	}
	for len(h.overflow) > 0 {
		if err := s.conn.WaitWritable(ctx); err != nil {
			return result, err
		}
		if err := h.sendBuffered(); err != nil {
			return result, err
		}
	}
	return result, err
}

// withQuerySlot calls f within the connection's limit on concurrent queries.
func (s *Socket) withQuerySlot(ctx context.Context, f func() error) error {
	if err := s.queries.Acquire(ctx, 1); err != nil {
		return context.Cause(ctx)
	}
	defer s.queries.Release(1)
	done := s.busy()
	defer done()
	return f()
}

// add sends or buffers one event. It blocks if both the send queue and the buffer are full.
func (h *historySender) add(ctx context.Context, raw []byte) error {
	for {
		switch writable := h.s.conn.Writable(); {
		case writable && len(h.overflow) > 0:
			if err := h.sendBuffered(); err != nil {
				return err
			}
		case writable:
			return h.send(raw)
		case h.tryBuffer(raw):
			return nil
		default:
			if err := h.waitForClient(ctx); err != nil {
				return err
			}
		}
	}
}

// waitForClient waits for capacity in the send queue and charges the time to the stall budget.
func (h *historySender) waitForClient(ctx context.Context) error {
	start := time.Now()
	h.s.srv.Queries.NoteStall(start.Add(maxSlotStall))
	ctx, cancel := context.WithTimeoutCause(ctx, h.stallBudget,
		fault.New(fault.Overloaded, "client is reading stored events too slowly"))
	defer cancel()
	err := h.s.conn.WaitWritable(ctx)
	if err != nil {
		metrics.SkipRead(ctx) // the client is at fault
	}
	h.stallBudget -= time.Since(start)
	return err
}

func (h *historySender) send(raw []byte) error {
	if !h.sub.send(hub.Stored(h.sub.prefix, raw)) {
		return errEnded
	}
	return nil
}

// tryBuffer appends an event to the overflow buffer and reports whether it fit.
func (h *historySender) tryBuffer(raw []byte) bool {
	n := int64(len(raw))
	srv := h.s.srv
	if h.s.overflowBytes.Add(n) > srv.cfg.HistoryBytes/overflowShares || !srv.overflow.TryAcquire(n) {
		h.s.overflowBytes.Add(-n)
		return false
	}
	h.overflow = append(h.overflow, raw)
	return true
}

func (h *historySender) sendBuffered() error {
	raw := h.overflow[0]
	h.overflow[0] = nil
	h.overflow = h.overflow[1:]
	h.releaseBytes(raw)
	return h.send(raw)
}

func (h *historySender) releaseBytes(raw []byte) {
	n := int64(len(raw))
	h.s.overflowBytes.Add(-n)
	h.s.srv.overflow.Release(n)
}

// discard frees the events that are still buffered.
func (h *historySender) discard() {
	for _, raw := range h.overflow {
		h.releaseBytes(raw)
	}
	h.overflow = nil
}
