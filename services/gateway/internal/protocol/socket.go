package protocol

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// Socket is the protocol state of one connection. It implements conn.Handler.
type Socket struct {
	srv            *Server
	conn           *conn.Conn
	ctx            context.Context // canceled when the connection closes
	id             uint64
	opened         time.Time
	community      *authz.Community
	hosts          atomic.Pointer[[]string] // hosts that an AUTH event may name
	client         *ratelimit.Client
	auth           authState
	started        bool          // the connection has passed the login queue; read loop only
	indicators     indicators    // read loop only
	eventSlots     chan struct{} // semaphore for in-flight EVENTs; allocated on first use
	probationSlots chan struct{} // additional, smaller semaphore used while trusted is false
	trusted        atomic.Bool   // set by an accepted event, cleared by an invalid one
	marking        atomic.Bool   // a READ awaits its response
	inFlight       requestTracker
	workers        workerPool
	subsCost       atomic.Int64        // total cost of open subscriptions
	overflowBytes  atomic.Int64        // this socket's use of Server.overflow
	queries        *semaphore.Weighted // enforces Config.MaxQueriesPerConn

	mu              sync.Mutex
	subs            map[string]*subscription
	lagged          []*subscription            // awaiting CLOSED until the send queue has capacity
	reconciliations map[string]*reconciliation // allocated on first use
	syncBytes       int                        // see maxSyncBytes
	roundBytes      int
	pendingCounts   int
	closing         bool            // the connection has closed or its access was revoked
	revoked         error           // the argument of Revoke
	denied          []*subscription // have lost access, and await CLOSED until the cause is known
}

// Start sends the AUTH challenge and starts serving c. join registers the socket; if it returns
// false, the gateway is draining and the connection is closed. onClose is called after the
// connection has closed and its workers have exited.
func (srv *Server) Start(
	c *conn.Conn, client *ratelimit.Client, community *authz.Community, join func(hub.Member) bool,
	onClose func(hub.Member),
) {
	s := &Socket{
		srv: srv, conn: c, ctx: c.Context(), id: srv.lastID.Add(1), community: community, client: client,
		opened:  time.Now(),
		queries: semaphore.NewWeighted(srv.cfg.MaxQueriesPerConn),
		subs:    make(map[string]*subscription),
	}
	s.workers.init(srv.cfg.Workers, max(srv.cfg.MaxSubs, srv.cfg.Workers)+srv.cfg.MaxCounts)
	s.SetHosts(community.Hosts)
	s.auth.challenge = newChallenge()
	s.conn.SendControl(wsframe.Build(80, func(b []byte) []byte { return wire.AppendAuth(b, s.auth.challenge) }))
	s.startAuthTimer()
	if !join(s) {
		s.Restart(time.Time{})
	}
	s.conn.Start(s, func() {
		s.cleanup()
		onClose(s)
	})
}

// cleanup releases the socket's resources and waits for its workers.
func (s *Socket) cleanup() {
	s.unsubscribeAll()
	s.deactivate()
	s.workers.wait()
	s.srv.Log.LogAttrs(s.ctx, slog.LevelDebug, "connection closed",
		slog.Uint64(telemetry.KeyConn, s.id), slog.String("cause", s.conn.Cause()))
}

// deactivate marks the socket as closing and reports its keys as disconnected. It is idempotent.
func (s *Socket) deactivate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deactivateLocked()
}

func (s *Socket) deactivateLocked() {
	if s.closing {
		return
	}
	s.closing = true
	s.stopAuthTimerLocked()
	for id := range s.reconciliations {
		s.closeReconciliationLocked(id)
	}
	for _, key := range s.Principal().GetPubkeys() {
		s.srv.Roster.Leave(s.community.ID, nostr.PubKey(key))
	}
}

// Community returns the socket's community as it was when the client connected.
func (s *Socket) Community() authz.Community { return *s.community }

// SetHosts updates the hosts that an AUTH event may name. A removed host must stop working, because
// its next owner could relay AUTH events signed for it.
func (s *Socket) SetHosts(hosts []string) { s.hosts.Store(&hosts) }

// Principal returns the authenticated and authorized keys, or nil. The caller must not modify it.
func (s *Socket) Principal() *commonv1.Principal { return s.auth.principal.Load() }

// Restart closes the connection with status 1012 once in-flight requests finish. It allows them
// DrainTimeout or until deadline, whichever is sooner; a zero deadline is ignored. It does not
// block.
func (s *Socket) Restart(deadline time.Time) {
	timeout := DrainTimeout
	if !deadline.IsZero() {
		timeout = min(timeout, time.Until(deadline))
	}
	s.closeGracefully(timeout, websocket.StatusServiceRestart, "service restart", metrics.OutcomeRestart)
}

// Kill closes the connection immediately.
func (s *Socket) Kill() { s.conn.Kill() }

// Addr returns the client's IP address, or the zero Addr if it is unknown.
func (s *Socket) Addr() netip.Addr { return s.client.Addr() }

// Revoke reports err in a CLOSED for each subscription and in a NOTICE, then closes the connection
// with status 1008. The socket's keys go offline immediately.
func (s *Socket) Revoke(err error) {
	s.mu.Lock()
	if s.closing {
		s.mu.Unlock()
		return
	}
	s.deactivateLocked()
	s.revoked = err
	for id, sub := range s.subs {
		sub.end()
		s.sendClosed(id, err)
	}
	clear(s.subs)
	s.mu.Unlock()
	reason := fault.Frame(err)
	s.sendNotice(reason)
	s.closeGracefully(DrainTimeout, websocket.StatusPolicyViolation, reason, metrics.OutcomePolicy)
}

// OnMessage handles one frame. It implements conn.Handler.
func (s *Socket) OnMessage(text bool, msg []byte) {
	defer s.recoverPanic()
	if !s.inFlight.tryAdd() {
		return // draining
	}
	defer s.inFlight.done()
	start := time.Now()
	f, err := s.decodeFrame(msg)
	if err != nil && s.ctx.Err() != nil {
		return
	}
	s.srv.Metrics.FrameIn(s.ctx, f.Label)
	if err == nil && !text {
		err = &wire.DecodeError{
			Label: f.Label, SubID: f.SubID, EventID: f.EventID, HaveID: f.HaveID, Msg: "binary frames are not accepted",
		}
	}
	if err != nil {
		s.rejectMalformed(err, start)
		return
	}
	if s.rejectIfRateLimited(&f, start) {
		return
	}
	switch f.Label {
	case wire.LabelEvent:
		s.handleEvent(&f, start)
	case wire.LabelReq:
		s.handleReq(&f, start)
	case wire.LabelCount:
		s.handleCount(&f, start)
	case wire.LabelRead:
		s.handleRead(&f, start)
	case wire.LabelClose:
		s.unsubscribe(f.SubID)
	case wire.LabelNegOpen, wire.LabelNegMsg:
		s.handleNegentropy(&f, len(msg), start)
	case wire.LabelNegClose:
		s.closeReconciliation(f.SubID)
	case wire.LabelAuth:
		s.handleAuth(&f)
	default:
		s.sendNotice(fault.FrameText(fault.Invalid, "unknown message type"))
	}
}

// rejectIfRateLimited rejects f if it exceeds the connection's rate limit, and reports whether it
// did.
func (s *Socket) rejectIfRateLimited(f *wire.Frame, now time.Time) bool {
	switch f.Label {
	case wire.LabelEvent:
		err := s.checkEventRate(len(f.RawEvent), now)
		if err != nil {
			s.respond(s.summarize(f), submit.Rejection(err), now)
		}
		return err != nil
	case wire.LabelReq:
		err := s.checkRequestRate(now)
		if err != nil {
			s.recordRateLimit(err)
			s.rejectReq(f.SubID, err)
		}
		return err != nil
	case wire.LabelCount, wire.LabelRead:
		err := s.checkRequestRate(now)
		if err != nil {
			s.recordRateLimit(err)
			s.sendClosed(f.SubID, err)
		}
		return err != nil
	default:
		return false
	}
}

// recoverPanic logs a panic and closes the connection with status 1011. Defer it directly at every
// point where a goroutine starts working on a client's request.
func (s *Socket) recoverPanic() {
	v := recover()
	if v == nil {
		return
	}
	message := fault.Frame(fault.Internal(fmt.Errorf("panic: %v", v)))
	s.srv.Log.LogAttrs(s.ctx, slog.LevelError, "a client's request panicked, closing its connection",
		slog.Uint64(telemetry.KeyConn, s.id), slog.String(telemetry.KeyError, message),
		slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
	s.inFlight.close()
	s.conn.Close(websocket.StatusInternalError, message, metrics.OutcomePanic)
}

// decodeFrame parses a frame. For EVENT and AUTH, it only checks the event's syntax and extracts
// the ID.
func (s *Socket) decodeFrame(msg []byte) (wire.Frame, error) {
	release, err := s.acquireDecodeSlot(len(msg))
	if err != nil {
		return wire.Frame{}, err
	}
	defer release()
	return wire.Decode(msg, s.srv.cfg.Wire)
}

// decodeEvent fully decodes the event in an EVENT or AUTH frame.
func (s *Socket) decodeEvent(f *wire.Frame) (*nostr.Event, error) {
	release, err := s.acquireDecodeSlot(len(f.RawEvent))
	if err != nil {
		return nil, err
	}
	defer release()
	return wire.DecodeEvent(f.RawEvent, s.srv.cfg.Wire)
}

// OnTooBig rejects an oversized frame, given its first bytes. If they lack the event ID needed for
// the OK, it returns a function that scans the remaining chunks. It implements conn.Handler.
func (s *Socket) OnTooBig(prefix []byte) (scan func(chunk []byte) (done bool)) {
	defer s.recoverPanic()
	if !s.inFlight.tryAdd() {
		return nil // draining
	}
	defer s.inFlight.done()
	release, err := s.acquireDecodeSlot(len(prefix))
	if err != nil {
		return nil
	}
	defer release()
	_, err = wire.Decode(prefix, s.srv.cfg.Wire)
	var de *wire.DecodeError
	if !errors.As(err, &de) || de.HaveID || (de.Label != wire.LabelEvent && de.Label != wire.LabelAuth) {
		s.rejectOversized(err)
		return nil
	}
	// Many clients serialize the ID after the content.
	var salvager wire.Salvager
	salvager.Feed(prefix)
	return func(chunk []byte) (done bool) {
		defer s.recoverPanic()
		if len(chunk) > 0 && !salvager.Feed(chunk) {
			return false
		}
		de.EventID, de.HaveID = salvager.ID()
		s.rejectOversized(de)
		return true
	}
}

func (s *Socket) rejectOversized(err error) {
	var de *wire.DecodeError
	if !errors.As(err, &de) || (!de.HaveID && de.SubID == "") {
		s.client.RecordViolation(time.Now())
		s.sendNotice(fault.FrameText(fault.Invalid, fmt.Sprintf("frame too large (maximum %d bytes)", s.srv.cfg.Wire.Frame)))
		return
	}
	s.rejectMalformed(err, time.Now())
}

// rejectMalformed reports a decode error with OK or CLOSED if the event or subscription ID was
// readable, and with NOTICE otherwise.
func (s *Socket) rejectMalformed(err error, start time.Time) {
	reason := fault.Invalid
	de := new(wire.DecodeError)
	if !errors.As(err, &de) || !de.Unsupported {
		s.client.RecordViolation(start)
	}
	if !errors.As(err, &de) {
		s.sendNotice(fault.FrameText(fault.Invalid, ""))
		return
	}
	if de.Unsupported {
		reason = fault.Unsupported
	}
	switch {
	case de.HaveID && (de.Label == wire.LabelEvent || de.Label == wire.LabelAuth):
		s.respond(submit.Summary{ID: de.EventID}, submit.Verdict{Reason: reason, Message: de.Msg}, start)
	case de.SubID != "" && de.Label == wire.LabelReq:
		s.rejectReq(de.SubID, fault.New(reason, de.Msg))
	case de.SubID != "" && (de.Label == wire.LabelNegOpen || de.Label == wire.LabelNegMsg):
		s.rejectNegentropy(de.SubID, fault.FrameText(reason, de.Msg))
	case de.SubID != "" && (de.Label == wire.LabelCount || de.Label == wire.LabelRead):
		s.sendClosed(de.SubID, fault.New(reason, de.Msg))
	default:
		s.sendNotice(fault.FrameText(reason, de.Msg))
	}
}

// OnWritable sends CLOSED for lagged subscriptions now that the send queue has capacity. It
// implements conn.Handler.
func (s *Socket) OnWritable() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.lagged {
		if s.subs[sub.id] == sub { // not closed or replaced by the client
			delete(s.subs, sub.id)
			s.sendClosed(sub.id, errLagged)
		}
	}
	s.lagged = nil
}

func (s *Socket) sendNotice(text string) {
	s.conn.SendControl(wsframe.Build(len(text)+16, func(b []byte) []byte { return wire.AppendNotice(b, text) }))
}

// sendClosed reports err in a CLOSED. It sends nothing for a cancellation.
func (s *Socket) sendClosed(subID string, err error) {
	text := fault.Frame(err)
	if text == "" {
		return
	}
	code := s.conn.ErrorCode(err)
	s.conn.SendControl(wsframe.Build(len(subID)+len(text)+len(code)+20, func(b []byte) []byte {
		return wire.WithCode(wire.AppendClosed(b, subID, text), code)
	}))
}

// respond sends the OK for an EVENT or AUTH, logs it and records its latency.
func (s *Socket) respond(event submit.Summary, v submit.Verdict, start time.Time) {
	event.Log(s.ctx, s.srv.Log, v, s.Principal().GetPubkeys()...)
	s.sendOK(event.ID, v)
	s.srv.Metrics.OK(s.ctx, v.Reason, time.Since(start).Seconds())
}

func (s *Socket) sendOK(id nostr.ID, v submit.Verdict) {
	if v.Reason == fault.RateLimited {
		s.recordRateLimit(v.Err())
	}
	text := v.Text()
	var code string
	if s.conn.WantsCodes() { // Err allocates
		code = s.conn.ErrorCode(v.Err())
	}
	s.conn.SendControl(wsframe.Build(len(text)+len(code)+88, func(b []byte) []byte {
		return wire.WithCode(wire.AppendOK(b, id, fault.Succeeded(v.Reason), text), code)
	}))
}
