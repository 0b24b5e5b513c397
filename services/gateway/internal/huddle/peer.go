package huddle

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/conn"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

// peer is one audio socket. It implements conn.Handler, hub.Member and revalidate.Client.
type peer struct {
	srv       *Server
	conn      *conn.Conn
	ctx       context.Context // has the connection's values, but is never canceled
	client    *ratelimit.Client
	community *authz.Community
	channel   string
	challenge string
	admission uuid.UUID
	authTimer *time.Timer
	hosts     atomic.Pointer[[]string]
	principal atomic.Pointer[commonv1.Principal]
	session   atomic.Pointer[authz.Credential]
	closing   atomic.Bool

	// The read loop sets these. The room reads them only after add.
	answered bool
	person   limit.QuotaOwner
	protocol int
	joinedAt uint64 // the roster revision of the admission
	room     *room
	frames   *limit.Bucket

	greeted bool          // the client has its joined message; guarded by room.mu
	ready   chan struct{} // closed when greeted is set
}

// Starter returns the function that serves a socket for a backing channel.
func (s *Server) Starter(channel string) edge.Starter {
	return func(
		c *conn.Conn, client *ratelimit.Client, community *authz.Community, join func(hub.Member) bool,
		onClose func(hub.Member),
	) {
		p := &peer{
			srv: s, conn: c, ctx: context.WithoutCancel(c.Context()), client: client, community: community,
			channel: channel, challenge: rand.Text(), admission: uuid.New(), ready: make(chan struct{}),
			frames: limit.NewBucket(frameRate, frameBurst),
		}
		p.SetHosts(community.Hosts)
		p.authTimer = time.AfterFunc(authTimeout, func() {
			p.close(websocket.StatusPolicyViolation, "authentication timed out", metrics.OutcomeAuth)
		})
		c.SendControl(textFrame(map[string]string{"type": "challenge", "challenge": p.challenge}))
		if !join(p) {
			p.Restart(time.Time{})
		}
		c.Start(p, func() {
			p.cleanup()
			onClose(p)
		})
	}
}

func (*peer) OnTooBig([]byte) func([]byte) bool { return nil }
func (*peer) AwaitReplies()                     {}
func (*peer) OnWritable()                       {}

func (p *peer) Community() authz.Community     { return *p.community }
func (p *peer) Addr() netip.Addr               { return p.client.Addr() }
func (p *peer) Principal() *commonv1.Principal { return p.principal.Load() }
func (p *peer) SetHosts(hosts []string)        { p.hosts.Store(&hosts) }
func (p *peer) Kill()                          { p.conn.Kill() }
func (p *peer) Revoke(err error)               { p.eject(uncoded("revoked", fault.Frame(err))) }

func (p *peer) Restart(time.Time) {
	p.close(websocket.StatusServiceRestart, "service restart", metrics.OutcomeRestart)
}

func (p *peer) RevalidateIfChanged(mark uint64) {
	if p.srv.Revocations.ChangedSince(p.community.ID, mark) {
		p.srv.Revalidator.Schedule(p)
	}
}

// close stops the audio in both directions at once, and starts the closing handshake.
func (p *peer) close(status websocket.StatusCode, reason, cause string) {
	p.closing.Store(true)
	p.conn.Close(status, reason, cause)
}

// refuse sends an error message and closes the connection. It reports whether that was still open.
func (p *peer) refuse(r *refusal) bool {
	if p.closing.Swap(true) {
		return false
	}
	sent := *r
	if p.conn.WantsCodes() {
		sent.Code = cmp.Or(r.Code, r.outcome)
	}
	p.conn.SendControl(textFrame(&sent))
	status := websocket.StatusPolicyViolation
	if r.Code == codeRetry {
		status = websocket.StatusTryAgainLater
	}
	p.conn.Close(status, r.Code, metrics.OutcomePolicy)
	return true
}

func (p *peer) eject(r *refusal) {
	if p.refuse(r) {
		count(p.ctx, p.srv.metrics.ejections, 1, outcome(r.outcome))
	}
}

// dropOut closes a socket that the roster has lost, without an error message, so that its client
// reconnects.
func (p *peer) dropOut() {
	if !p.closing.Swap(true) {
		count(p.ctx, p.srv.metrics.ejections, 1, outcome("lease_lost"))
		p.conn.Close(websocket.StatusTryAgainLater, "admission expired", metrics.OutcomeRestart)
	}
}

func (p *peer) OnMessage(text bool, msg []byte) {
	if !text {
		p.forward(msg)
		return
	}
	switch req := parseRequest(msg); {
	case req.Type == "auth" && !p.answered:
		p.answered = true
		p.authTimer.Stop()
		if r := p.admit(&req); r != nil {
			count(p.ctx, p.srv.metrics.joins, 1, outcome(r.outcome))
			p.refuse(r)
			return
		}
		count(p.ctx, p.srv.metrics.joins, 1, outcome(metrics.OutcomeAccepted))
	case req.Type == "leave" && p.answered:
		p.close(websocket.StatusNormalClosure, "", metrics.OutcomePeer)
	}
}

// forward publishes a frame to the room.
func (p *peer) forward(frame []byte) {
	if p.room == nil || p.closing.Load() {
		return
	}
	result := frameForwarded
	switch {
	case !validFrame(p.protocol, frame):
		result = frameInvalid
	case !p.allowFrame(len(frame), time.Now()):
		result = frameRateLimited
	case p.srv.Bus.Notify(p.ctx, p.room.audioSubject, append(p.admission[:], frame...)) != nil:
		result = frameUnavailable
	}
	count(p.ctx, p.srv.metrics.received, 1, result)
}

// allowFrame charges a frame of size bytes to the socket, and then to its person.
func (p *peer) allowFrame(size int, now time.Time) bool {
	tokens := (size + frameUnit - 1) / frameUnit
	_, ok := p.frames.Allow(tokens, now)
	return ok && p.srv.frames.Charge(p.person, tokens, now) == nil
}

// admit processes the answer to the challenge. It returns nil once the client has its joined message.
func (p *peer) admit(req *request) *refusal {
	// The call to ingest outlives the connection, so that cleanup learns which room to leave.
	ctx, cancel := context.WithTimeoutCause(p.ctx, p.srv.cfg.RPCTimeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	key, owner, r := p.authenticate(ctx, req.Event)
	switch {
	case r != nil:
		return r
	case p.srv.cfg.Disabled:
		return disabled
	case req.Protocol < 1 || req.Protocol > currentProtocol:
		return unsupportedProtocol(req.Protocol)
	}
	p.person = limit.QuotaOwner{Community: p.community.ID, Person: cmp.Or(owner, key)}
	if p.srv.joins.Charge(p.person, 1, time.Now()) != nil {
		return tooFrequent
	}
	resp, err := p.srv.Ingest.JoinHuddle(ctx, &ingestv1.JoinHuddleRequest{
		Community: int64(p.community.ID), Channel: p.channel, Parent: req.Parent, Pubkey: key[:],
		Admission: p.admission.String(), Protocol: uint32(req.Protocol),
	})
	if err != nil {
		p.srv.Log.LogAttrs(ctx, slog.LevelWarn, "failed to join huddle", slog.Any(telemetry.KeyError, err))
		return unavailable
	}
	if r := refusalOf(resp, req.Protocol); r != nil {
		return r
	}
	p.protocol = req.Protocol
	p.joinedAt = resp.GetRoster().GetRevision()
	p.client.AllowAudio()
	p.room = p.srv.attach(p, resp.GetRoster().GetRoom())
	p.room.apply(resp.GetRoster())
	select {
	case <-p.ready:
		return nil
	case <-p.conn.Context().Done():
	case <-ctx.Done():
	}
	return unavailable
}

// authenticate checks a NIP-42 event and the community access of its key. owner is zero unless the key
// is an agent.
func (p *peer) authenticate(ctx context.Context, raw []byte) (key, owner nostr.PubKey, _ *refusal) {
	now := time.Now()
	ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	mark := p.srv.Revocations.Mark()
	if err == nil {
		var session *authz.Credential
		quotaOwner := limit.QuotaOwner{Community: p.community.ID, Network: p.client.Network()}
		session, err = p.srv.Authz.Authenticate(ctx, quotaOwner, ev,
			authz.Challenge{Text: p.challenge, Hosts: *p.hosts.Load(), Window: p.srv.cfg.AuthWindow})
		p.session.Store(session)
	}
	if authz.IsOutage(err) {
		return key, owner, unavailable
	}
	if err != nil {
		p.client.RecordViolation(now)
		p.srv.AccessLog.WebSocket(p.community.ID, key, p.Addr(), fault.AuthRequired)
		return key, owner, authFailed
	}
	var attestation *auth.Attestation
	if a, err := auth.AttestationOf(ev); err == nil && a.Covers(ev.CreatedAt) {
		attestation = &a
	}
	owner, err = p.srv.Authz.Authorize(ctx, *p.community, p.client, ev.PubKey, attestation, nil)
	if err == nil {
		err = p.client.CountInQuota(p.community.ID)
	}
	p.srv.AccessLog.WebSocket(p.community.ID, ev.PubKey, p.Addr(), fault.ReasonOf(err))
	if err != nil {
		return key, owner, denial(err)
	}
	p.client.ReleaseUnauthenticated()
	p.principal.Store(&commonv1.Principal{Pubkeys: [][]byte{ev.PubKey[:]}})
	p.RevalidateIfChanged(mark)
	return ev.PubKey, owner, nil
}

// SessionID returns the ID of the credential that authenticated the peer, or "".
func (p *peer) SessionID() string {
	if c := p.session.Load(); c != nil {
		return c.ID
	}
	return ""
}

// cleanup leaves the room. It runs after the read loop has ended.
func (p *peer) cleanup() {
	p.authTimer.Stop()
	p.closing.Store(true)
	if p.room == nil {
		return
	}
	p.srv.detach(p, p.room)
	ctx, cancel := context.WithTimeout(p.ctx, rosterTimeout)
	defer cancel()
	_, err := p.srv.Ingest.LeaveHuddle(ctx, &ingestv1.LeaveHuddleRequest{
		Community: int64(p.community.ID), Room: p.room.id, Admission: p.admission.String(),
	})
	if err != nil {
		p.srv.Log.LogAttrs(ctx, slog.LevelWarn, "failed to leave huddle, waiting for the lease to expire",
			slog.Any(telemetry.KeyError, err))
	}
}
