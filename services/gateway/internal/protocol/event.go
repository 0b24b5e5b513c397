package protocol

import (
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

// probationEvents is the maximum number of in-flight EVENTs until a connection's first event is
// accepted, and again after an invalid one. It limits the verification work that forged events
// cause.
const probationEvents = 16

// handleEvent authorizes an EVENT, has it signed if the connection has a session, and submits it to
// ingest. The client gets its OK when ingest's verdict arrives.
func (s *Socket) handleEvent(f *wire.Frame, start time.Time) {
	summary := s.summarize(f)
	principal, onAccept, err := s.authorizeEvent(f, start)
	if err != nil {
		s.respond(summary, submit.Rejection(err), start)
		return
	}
	indicator := s.decodeIndicator(f)
	if s.answerIndicator(indicator, summary, start) {
		return
	}
	raw, selfSigned, err := s.signed(f)
	if err != nil {
		s.respond(summary, submit.Rejection(err), start)
		return
	}
	ev := submit.Event{
		Community: s.community.ID, Principal: principal, Person: s.sender(principal).Person(), ID: f.EventID, Raw: raw,
		SelfSigned: selfSigned, Batched: s.batchesTyping(indicator, start),
	}
	s.submitEvent(ev, func(v submit.Verdict) {
		if onAccept != nil && fault.Succeeded(v.Reason) {
			onAccept()
		}
		s.repeatDisconnect()
		s.updateTrust(v.Reason)
		s.respond(summary, v, start)
	})
}

// submitEvent sends ev to ingest with the origin of the connection's credential. Unless the connection
// closes first, another goroutine calls done with the verdict. submitEvent blocks while the connection
// or the process has too much in flight, which applies TCP backpressure to the client.
func (s *Socket) submitEvent(ev submit.Event, done func(submit.Verdict)) {
	release, ok := s.acquireEventSlot()
	if !ok {
		return
	}
	s.inFlight.add()
	finish := func() {
		release()
		s.inFlight.done()
	}
	s.srv.Live.Expedite(s.community.ID)
	if credential := s.auth.credential.Load(); credential != nil {
		ev.Origin = credential.Origin
	}
	err := s.srv.Publisher.PublishAsync(s.ctx, s.id, ev, func(v submit.Verdict) {
		defer finish()
		defer s.recoverPanic()
		done(v)
	})
	if err != nil {
		finish() // the connection has closed
	}
}

// summarize returns what respond needs of an EVENT or AUTH. The result outlives f's buffer.
func (s *Socket) summarize(f *wire.Frame) submit.Summary {
	summary := submit.Summarize(s.ctx, s.srv.Log, f.RawEvent)
	summary.ID = f.EventID
	return summary
}

// signed returns the JSON of f's event, which the relay signs if it has no signature and the connection has a
// session. It blocks the read loop, which keeps the connection's events in order.
func (s *Socket) signed(f *wire.Frame) (raw []byte, selfSigned bool, err error) {
	credential := s.auth.credential.Load()
	if credential == nil {
		return f.RawEvent, true, nil
	}
	ev, _ := s.decodeEvent(f)
	if ev == nil || ev.Sig != (nostr.Sig{}) {
		return f.RawEvent, true, nil // ingest rejects malformed events
	}
	raw, err = s.srv.Authz.Sign(s.ctx, s.community.ID, credential, f.RawEvent)
	return raw, false, err
}

// repeatDisconnect reports a closed socket's keys as disconnected again. A status that was still
// in flight may have recreated their presence records after the first report.
func (s *Socket) repeatDisconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		return
	}
	for _, key := range s.Principal().GetPubkeys() {
		s.srv.Roster.Join(s.community.ID, nostr.PubKey(key))
		s.srv.Roster.Leave(s.community.ID, nostr.PubKey(key))
	}
}

// authorizeEvent returns the principal to submit an event as. For a non-member's join request, it
// also returns a function to call if ingest accepts the event.
//
// Only connections with non-members or agents need the event's fields. They decode it once, here.
func (s *Socket) authorizeEvent(f *wire.Frame, now time.Time) (p *commonv1.Principal, onAccept func(), err error) {
	nonMembers := s.nonMembers()
	var ev *nostr.Event
	if len(nonMembers) > 0 || s.auth.agents.Load() != nil {
		ev, _ = s.decodeEvent(f) // ingest rejects malformed events
	}
	if ev != nil && ev.Kind == nostr.KindRelayJoinRequest && slices.Contains(nonMembers, ev.PubKey) {
		return s.authorizeJoin(ev.PubKey, now)
	}
	if p = s.requestPrincipal(); p == nil {
		return nil, nil, s.unauthorizedError()
	}
	if ev != nil {
		err = s.checkAgentQuota(p, ev, now)
	}
	return p, nil, err
}

// checkAgentQuota charges ev to its author if the author is an agent. NIP-59 gift wraps are signed
// by throwaway keys, so they are charged to the connection's first key.
func (s *Socket) checkAgentQuota(p *commonv1.Principal, ev *nostr.Event, now time.Time) error {
	agents := s.auth.agents.Load()
	if agents == nil {
		return nil
	}
	key := ev.PubKey
	if ev.Kind.IsGiftWrap() {
		key = nostr.PubKey(p.GetPubkeys()[0])
	}
	owner, isAgent := (*agents)[key]
	if !isAgent {
		return nil
	}
	agent := ratelimit.Agent{Community: s.community.ID, Key: key, Owner: owner}
	return s.client.CheckAgentEvent(agent, ev.Kind, now)
}

// acquireEventSlot blocks until another EVENT may be in flight. It returns false if the connection
// closes first. Only the read loop may call it.
func (s *Socket) acquireEventSlot() (release func(), ok bool) {
	if s.eventSlots == nil {
		s.eventSlots = make(chan struct{}, s.srv.cfg.MaxPendingEvents)
		s.probationSlots = make(chan struct{}, probationEvents)
	}
	sems := []chan struct{}{s.eventSlots}
	if !s.trusted.Load() {
		sems = append(sems, s.probationSlots)
	}
	for i, sem := range sems {
		select {
		case sem <- struct{}{}:
		case <-s.ctx.Done():
			for _, taken := range sems[:i] {
				<-taken
			}
			return nil, false
		}
	}
	return func() {
		for _, sem := range sems {
			<-sem
		}
	}, true
}

// updateTrust ends or restarts the connection's probation based on a verdict.
func (s *Socket) updateTrust(reason fault.Reason) {
	switch {
	case fault.Succeeded(reason):
		s.trusted.Store(true)
	case reason == fault.Invalid:
		s.trusted.Store(false)
		s.client.RecordViolation(time.Now())
	}
}
