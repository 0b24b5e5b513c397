package protocol

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/live"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// handleReq opens a subscription, replacing any with the same ID.
func (s *Socket) handleReq(f *wire.Frame, start time.Time) {
	p := s.requestPrincipal()
	if p == nil {
		s.sendClosed(f.SubID, s.unauthorizedError())
		return
	}
	if p == anonymousPrincipal && !s.queueAnonymous() {
		return
	}
	plan, err := s.srv.Queries.PlanSubscription(p, f.Filters)
	if err == nil && f.Status {
		err = plan.AskForStatus()
	}
	if err != nil {
		s.rejectReq(f.SubID, err)
		return
	}
	if plan.Empty() {
		s.unsubscribe(f.SubID)
		s.sendEOSE(f.SubID, wire.HintFinish)
		return
	}
	sub := newSubscription(s, f.SubID, plan)
	if f.Cursor != nil {
		if sub.resume, err = s.newResumeState(s.ctx, plan, *f.Cursor); err != nil {
			s.rejectReq(f.SubID, err)
			return
		}
	}
	if err := s.register(sub); err != nil {
		s.sendClosed(f.SubID, err)
		return
	}
	// The job may stay queued for a long time. It does not capture the plan, so closing the
	// subscription frees the filters.
	s.enqueue(func() {
		ctx, span := s.startTrace("gateway.req", start)
		ctx, endRead := s.srv.Metrics.BeginRead(ctx)
		err := s.serveReq(ctx, sub, p)
		endRead(fault.HTTPStatus(fault.ReasonOf(err)))
		if err != nil {
			sub.fail(err)
		}
		s.endTrace(span, err)
		s.srv.Metrics.Req(s.ctx, time.Since(start).Seconds())
	})
}

// rejectReq sends CLOSED for a REQ. It also closes any subscription with that ID, which the client
// considers replaced.
func (s *Socket) rejectReq(subID string, err error) {
	s.unsubscribe(subID)
	s.sendClosed(subID, err)
}

// register adds sub to the socket. It first ends any subscription with the same ID, so that old
// frames cannot follow new ones.
func (s *Socket) register(sub *subscription) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		return fault.New(fault.Overloaded, "connection is closing")
	}
	old := s.subs[sub.id]
	if old == nil && s.srv.cfg.MaxSubs > 0 && len(s.subs) >= s.srv.cfg.MaxSubs {
		return fault.New(fault.Overloaded, fmt.Sprintf("too many subscriptions (maximum %d)", s.srv.cfg.MaxSubs))
	}
	if old != nil {
		delete(s.subs, sub.id)
		old.end()
	}
	if maxCost := s.srv.cfg.MaxSubValues; maxCost > 0 && s.subsCost.Load()+sub.cost > maxCost {
		return fault.New(fault.Overloaded,
			fmt.Sprintf("too many filter values across all subscriptions (maximum %d)", maxCost))
	}
	s.subsCost.Add(sub.cost)
	s.subs[sub.id] = sub
	s.srv.Metrics.Subscribed(s.ctx, 1)
	return nil
}

// unsubscribe ends a subscription without sending CLOSED.
func (s *Socket) unsubscribe(subID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub := s.subs[subID]; sub != nil {
		delete(s.subs, subID)
		sub.end()
	}
}

func (s *Socket) unsubscribeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.subs {
		sub.end()
	}
	clear(s.subs)
}

// errEnded is the cancellation cause of a job whose subscription has ended.
var errEnded = fault.New(fault.Canceled, "")

// serveReq sends a subscription's stored events and registers it for the later ones. The query
// returns the position at which it ended, so no event falls between the two and none is in both.
func (s *Socket) serveReq(ctx context.Context, sub *subscription, p *commonv1.Principal) error {
	// Closing the connection ends the subscription, which cancels ctx. Deriving directly from s.ctx
	// would allocate a child map that lives as long as the connection.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	plan, ok := sub.startJob(func() { cancel(errEnded) })
	if !ok {
		return nil
	}
	defer sub.finishJob()

	result, err := s.sendStored(ctx, sub, plan, p)
	if err != nil {
		return err
	}
	if plan.WantsStatus() && !sub.resumed() {
		if err := sub.sendStatus(result); err != nil {
			return err
		}
	}
	if len(plan.Topics) == 0 { // a search has no live events
		sub.sendEOSE()
		return nil
	}
	registration := sub.newRegistration(plan, p, result)
	switch {
	case registration == nil:
		return nil
	case sub.resume == nil && sub.cost < costPerAttachSlot && !plan.ExpectsLiveEvents(result):
		sub.sendEOSE()
		s.srv.Live.RegisterLater(registration)
		return nil
	default:
		return s.attach(ctx, sub, registration, p)
	}
}

// sendStatus sends a STATUS frame.
func (sub *subscription) sendStatus(result query.Result) error {
	body, err := result.EncodeStatus()
	if err != nil {
		return fmt.Errorf("encode channel status: %w", err)
	}
	if !sub.send(wsframe.Build(len(sub.id)+len(body)+16, func(b []byte) []byte {
		return wire.AppendStatus(b, sub.id, body)
	})) {
		return errEnded
	}
	return nil
}

// sendStored sends the events that precede live delivery.
func (s *Socket) sendStored(
	ctx context.Context, sub *subscription, plan *query.Plan, p *commonv1.Principal,
) (query.Result, error) {
	if sub.resumed() {
		return s.sendMissed(ctx, sub, plan, p)
	}
	if len(plan.Invites) > 0 && p != anonymousPrincipal {
		if err := s.sendInvite(ctx, sub, plan.Invites, p); err != nil {
			return query.Result{}, err
		}
	}
	return s.sendHistory(ctx, sub, plan, p, nil)
}

// Fanout indexes new subscriptions serially, and a huge filter takes about a thousand times as long
// as a typical one. To protect other clients, a subscription holds one of attachSlots slots for
// every costPerAttachSlot filter values while it attaches. Small subscriptions need no slot.
const (
	costPerAttachSlot = 512
	attachSlots       = 16
)

// attach registers sub and blocks until fanout has confirmed it. Only then is EOSE sent, because a
// client that has seen EOSE expects the ephemeral events that are published afterward.
func (s *Socket) attach(
	ctx context.Context, sub *subscription, registration *live.Registration, p *commonv1.Principal,
) error {
	ctx, cancel := context.WithTimeoutCause(ctx, s.srv.cfg.AttachTimeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	if n := sub.cost / costPerAttachSlot; n > 0 {
		slots, err := s.srv.attaching.Acquire(ctx, s.caller(p).QuotaOwner(), n)
		if err != nil {
			return err
		}
		defer slots.Release()
	}
	s.srv.Live.Register(registration)
	// Logins must not outrun fanout, or their subscriptions would time out. Its outage must not stop them.
	if s.srv.Live.HasReplicas() {
		done := s.busy()
		defer done()
	}
	select {
	case <-sub.attached:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// handleCount serves a NIP-45 COUNT.
func (s *Socket) handleCount(f *wire.Frame, start time.Time) {
	p := s.requestPrincipal()
	if p == nil {
		s.sendClosed(f.SubID, s.unauthorizedError())
		return
	}
	plan, err := s.srv.Queries.Plan(p, f.Filters)
	if err != nil {
		s.sendClosed(f.SubID, err)
		return
	}
	if plan.Empty() {
		s.sendCount(f.SubID, 0, nil)
		return
	}
	s.mu.Lock()
	full := s.pendingCounts >= s.srv.cfg.MaxCounts
	if !full {
		s.pendingCounts++
	}
	s.mu.Unlock()
	if full {
		err := fault.New(fault.RateLimited,
			fmt.Sprintf("too many concurrent COUNT requests (maximum %d)", s.srv.cfg.MaxCounts))
		s.recordRateLimit(err)
		s.sendClosed(f.SubID, err)
		return
	}
	id := f.SubID
	s.enqueue(func() {
		var n uint64
		var hll []byte
		ctx, span := s.startTrace("gateway.count", start)
		ctx, endRead := s.srv.Metrics.BeginRead(ctx)
		err := s.withQuerySlot(ctx, func() (err error) {
			n, hll, err = s.srv.Queries.RunCount(ctx, s.caller(p), plan)
			return err
		})
		endRead(fault.HTTPStatus(fault.ReasonOf(err)))
		s.endTrace(span, err)
		s.mu.Lock()
		s.pendingCounts--
		if err == nil && s.closing {
			err = cmp.Or[error](s.revoked, authz.ErrAccessLost) // access was revoked while counting
		}
		s.mu.Unlock()
		if err != nil {
			s.sendClosed(id, err)
		} else {
			s.sendCount(id, n, hll)
		}
		s.srv.Metrics.Count(s.ctx, time.Since(start).Seconds())
	})
}

func (s *Socket) caller(p *commonv1.Principal) query.Caller {
	return query.Caller{
		Community: s.community.ID, Closed: s.community.Closed, Network: s.client.Network(),
		Principal: p, Person: s.sender(p).Person(),
	}
}

func (s *Socket) sendEOSE(subID string, hint wire.Hint) {
	s.conn.SendControl(wsframe.Build(len(subID)+32, func(b []byte) []byte { return wire.AppendEOSEHint(b, subID, hint) }))
}

func (s *Socket) sendCount(subID string, n uint64, hll []byte) {
	s.conn.SendControl(wsframe.Build(len(subID)+2*len(hll)+48, func(b []byte) []byte {
		return wire.AppendCountHLL(b, subID, n, hll)
	}))
}
