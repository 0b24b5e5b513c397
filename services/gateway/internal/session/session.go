package session

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/admit"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// Session is one connection's state.
type Session struct {
	srv       *Server
	conn      *conn.Conn
	ctx       context.Context // the connection's root; ends with it
	id        uint64
	community *Community
	hosts     atomic.Pointer[[]string] // of the community as is known now, which an AUTH event may name
	client    *admit.Client
	began     time.Time
	auth      authState
	slots     chan struct{} // a place for each EVENT in flight; made with the first one, as most connections only listen
	trial     chan struct{} // another one for each of a client that is not trusted; likewise
	trusted   atomic.Bool   // the last event judged was not invalid
	hand      hand
	jobs      jobs
	values    atomic.Int64        // cost of the subscriptions that have not ended
	parked    atomic.Int64        // bytes of stored events that the client has not taken
	queries   *semaphore.Weighted // its share of the process's stored queries

	mu     sync.Mutex
	subs   map[string]*subscription
	lagged []*subscription // to be closed when there is room
	counts int
	left   bool // the connection has ended, or must
}

// Start begins a session on c. join is called once frames may be sent; when it reports false the
// process is draining and the session ends at once. ended is called when the connection has ended
// and nothing of the session is left.
func (srv *Server) Start(
	c *conn.Conn, client *admit.Client, community *Community, join func(hub.Member) bool, ended func(*Session),
) {
	s := &Session{
		srv: srv, conn: c, ctx: c.Context(), id: srv.lastID.Add(1), community: community, client: client,
		began:   time.Now(),
		queries: semaphore.NewWeighted(srv.cfg.ConnQueries),
		subs:    make(map[string]*subscription),
	}
	s.jobs.init(srv.cfg.Workers, max(srv.cfg.MaxSubs, srv.cfg.Workers)+srv.cfg.MaxCounts)
	s.Rehost(community.Hosts)
	s.auth.challenge = newChallenge()
	s.conn.Control(wsframe.Build(80, func(b []byte) []byte { return wire.AppendAuth(b, s.auth.challenge) }))
	s.startAuthTimer()
	if !join(s) {
		s.Restart(time.Time{})
	}
	s.conn.Start(s, func() {
		s.end()
		ended(s)
	})
}

// end ends what the session has under way, and waits for it.
func (s *Session) end() {
	s.closeAll()
	s.leave()
	s.jobs.wait()
	s.srv.Log.LogAttrs(s.ctx, slog.LevelDebug, "connection closed",
		slog.Uint64(telemetry.KeyConn, s.id), slog.String("cause", s.conn.Cause()))
}

// leave takes the session's keys off the roster, and those that are admitted later are not put on
// it.
func (s *Session) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaveLocked()
}

// leaveLocked is leave, once. Called with mu held.
func (s *Session) leaveLocked() {
	if s.left {
		return
	}
	s.left = true
	s.stopAuthTimer()
	for _, key := range s.Principal().GetPubkeys() {
		s.srv.Roster.Leave(s.community.ID, nostr.PubKey(key))
	}
}

// Community returns the surrogate key of the session's tenant and whether it was closed at
// connection.
func (s *Session) Community() Community { return *s.community }

// Rehost sets which hosts an AUTH event may name from now on: those of the community change, and
// whoever gets a host that it had could show what is signed there.
func (s *Session) Rehost(hosts []string) { s.hosts.Store(&hosts) }

// Principal returns the authenticated keys, nil if there are none. It must not be changed.
func (s *Session) Principal() *commonv1.Principal { return s.auth.principal.Load() }

// Restart closes the connection with 1012 after what it has in hand is answered, but by a time,
// which is SettleTime from now if it is zero or later.
func (s *Session) Restart(by time.Time) {
	within := SettleTime
	if !by.IsZero() {
		within = min(within, time.Until(by))
	}
	s.depart(within, websocket.StatusServiceRestart, "service restart", metrics.OutcomeRestart)
}

// Kill ends the connection at once.
func (s *Session) Kill() { s.conn.Kill() }

// Addr returns the client's address, which is not valid if it could not be told.
func (s *Session) Addr() netip.Addr { return s.client.Addr() }

// Revoke closes the connection because its client may not use the community any more, and its
// subscriptions first, so that the client knows what it will not get. Its keys are not present any
// more, however long the client takes to go.
func (s *Session) Revoke(reason string) {
	s.mu.Lock()
	if s.left {
		s.mu.Unlock()
		return // it is closed already, or about to be
	}
	s.leaveLocked()
	for id, sub := range s.subs {
		sub.end()
		s.closed(id, reason)
	}
	clear(s.subs)
	s.mu.Unlock()
	s.conn.Control(wsframe.Build(64, func(b []byte) []byte { return wire.AppendNotice(b, reason) }))
	s.depart(SettleTime, websocket.StatusPolicyViolation, reason, metrics.OutcomePolicy)
}

// Message handles one frame. It implements conn.Handler.
func (s *Session) Message(text bool, msg []byte) {
	if !s.hand.take() {
		return // the connection is about to be closed
	}
	defer s.hand.release()
	start := time.Now()
	decoded, ok := s.srv.mayDecode(s.ctx, len(msg))
	if !ok {
		return // nobody is left to answer
	}
	f, err := wire.Decode(msg, s.srv.cfg.Wire)
	decoded()
	s.srv.Metrics.FrameIn(s.ctx, f.Label)
	if err == nil && !text {
		err = &wire.DecodeError{
			Label: f.Label, SubID: f.SubID, EventID: f.EventID, HaveID: f.HaveID, Msg: "binary frames are not accepted",
		}
	}
	if err != nil {
		s.malformed(err, start)
		return
	}
	if s.exceeds(&f, start) {
		return
	}
	switch f.Label {
	case wire.LabelEvent:
		s.event(&f, start)
	case wire.LabelReq:
		s.req(&f, start)
	case wire.LabelCount:
		s.count(&f, start)
	case wire.LabelClose:
		s.close(f.SubID)
	case wire.LabelAuth:
		s.authenticate(&f)
	default:
		s.notice(fault.FrameText(fault.Invalid, "unknown message type"))
	}
}

// decodeEvent decodes the event of a frame that has been decoded. The error is about the event, or
// the cause of the connection's end.
func (s *Session) decodeEvent(f *wire.Frame) (*nostr.Event, error) {
	decoded, ok := s.srv.mayDecode(s.ctx, len(f.RawEvent))
	if !ok {
		return nil, context.Cause(s.ctx)
	}
	defer decoded()
	return wire.DecodeEvent(f.RawEvent, s.srv.cfg.Wire)
}

// TooBig answers a frame that exceeds the limit, as far as its beginning, or for an event the rest
// of it, says to whom the answer goes. It implements conn.Handler; the connection is closed after
// it.
func (s *Session) TooBig(begin []byte) (rest func(piece []byte) (done bool)) {
	if !s.hand.take() {
		return nil // the connection is about to be closed
	}
	defer s.hand.release()
	decoded, ok := s.srv.mayDecode(s.ctx, len(begin))
	if !ok {
		return nil // nobody is left to answer
	}
	defer decoded()
	_, err := wire.Decode(begin, s.srv.cfg.Wire)
	var de *wire.DecodeError
	if !errors.As(err, &de) || de.HaveID || (de.Label != wire.LabelEvent && de.Label != wire.LabelAuth) {
		s.tooBig(err)
		return nil
	}
	// Many clients write the id behind the content.
	var salvager wire.Salvager
	salvager.Feed(begin)
	return func(piece []byte) (done bool) {
		if len(piece) > 0 && !salvager.Feed(piece) {
			return false
		}
		de.EventID, de.HaveID = salvager.ID()
		s.tooBig(de)
		return true
	}
}

// tooBig answers a frame that exceeds the limit.
func (s *Session) tooBig(err error) {
	var de *wire.DecodeError
	if !errors.As(err, &de) || (!de.HaveID && de.SubID == "") {
		s.client.Offend(time.Now())
		s.notice(fault.FrameText(fault.Invalid, "frame too large"))
		return
	}
	s.malformed(err, time.Now())
}

// malformed answers a frame that could not be decoded: to the event or the subscription if it could
// be read, else as a NOTICE.
func (s *Session) malformed(err error, start time.Time) {
	reason, de := fault.Invalid, new(wire.DecodeError)
	if !errors.As(err, &de) || !de.Unsupported {
		s.client.Offend(start)
	}
	if !errors.As(err, &de) {
		s.notice(fault.FrameText(fault.Invalid, ""))
		return
	}
	if de.Unsupported {
		reason = fault.Unsupported
	}
	switch {
	case de.HaveID && (de.Label == wire.LabelEvent || de.Label == wire.LabelAuth):
		s.answer(de.EventID, reason, de.Msg, start)
	case de.SubID != "" && de.Label == wire.LabelReq:
		s.refuse(de.SubID, fault.FrameText(reason, de.Msg))
	case de.SubID != "" && de.Label == wire.LabelCount:
		s.closed(de.SubID, fault.FrameText(reason, de.Msg))
	default:
		s.notice(fault.FrameText(reason, de.Msg))
	}
}

// Room closes the subscriptions that lagged, now that the client has read. It implements
// conn.Handler.
func (s *Session) Room() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.lagged {
		if s.subs[sub.id] == sub { // else the client has closed or replaced it
			delete(s.subs, sub.id)
			s.closed(sub.id, lagged)
		}
	}
	s.lagged = nil
}

func (s *Session) notice(text string) {
	s.conn.Control(wsframe.Build(len(text)+16, func(b []byte) []byte { return wire.AppendNotice(b, text) }))
}

func (s *Session) closed(subID, text string) {
	s.conn.Control(wsframe.Build(len(subID)+len(text)+16, func(b []byte) []byte {
		return wire.AppendClosed(b, subID, text)
	}))
}

// answer sends the OK of an EVENT or AUTH.
func (s *Session) answer(id nostr.ID, reason fault.Reason, msg string, start time.Time) {
	s.ok(id, reason, msg)
	s.srv.Metrics.OK(s.ctx, reason, time.Since(start).Seconds())
}

func (s *Session) ok(id nostr.ID, reason fault.Reason, msg string) {
	text := fault.FrameText(reason, msg)
	s.conn.Control(wsframe.Build(len(text)+88, func(b []byte) []byte {
		return wire.AppendOK(b, id, fault.Succeeded(reason), text)
	}))
}

// authState is who has authenticated. principal is replaced, never changed.
type authState struct {
	challenge string
	principal atomic.Pointer[commonv1.Principal] // stored with Session.mu held
	// agents are the keys of the principal that are agents, with their owners; nil without any. It is
	// replaced, never changed, with Session.mu held.
	agents atomic.Pointer[map[nostr.PubKey]nostr.PubKey]
	guests []nostr.PubKey // guarded by Session.mu
	timer  *time.Timer    // guarded by Session.mu; of the first authentication, nil without one or after it
	asked  int            // how often a guest was asked about; only the read loop touches it
	failed atomic.Int32   // attempts that have failed; written by the read loop
	asking atomic.Bool    // an attempt waits for search
}
