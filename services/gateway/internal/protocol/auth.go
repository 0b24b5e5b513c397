package protocol

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

// Messages for requests on a connection without a principal.
const (
	notAuthenticated = "not authenticated"
	alreadyFailed    = "authentication already failed; reconnect to try again"
)

// maxFailures limits failed AUTH attempts on a connection that already has an authenticated key. On
// other connections, the first failure is final.
const maxFailures = 8

// authState is a socket's NIP-42 state. principal and agents are copy-on-write and are stored with
// Socket.mu held.
type authState struct {
	challenge string
	principal atomic.Pointer[commonv1.Principal]
	agents    atomic.Pointer[map[nostr.PubKey]nostr.PubKey] // agent to owner; nil if there are none
	// credential is the session that authenticated the connection, if one did.
	credential atomic.Pointer[authz.Credential]

	nonMembers      []nostr.PubKey // guarded by Socket.mu
	timer           *time.Timer    // enforces Config.AuthTimeout; guarded by Socket.mu
	nonMemberChecks int            // read loop only
	failures        atomic.Int32   // failed AUTH attempts
	checking        atomic.Bool    // an access check is in progress
}

// newChallenge returns 32 random bytes in hexadecimal.
func newChallenge() string {
	var b [32]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never returns an error
	return hex.EncodeToString(b[:])
}

func (s *Socket) startAuthTimer() {
	if s.srv.cfg.AuthTimeout <= 0 || s.community.Public {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.auth.timer = time.AfterFunc(s.srv.cfg.AuthTimeout, s.onAuthTimeout)
}

// authTimeoutExtension is added to an expired auth timer while an access check is in progress.
const authTimeoutExtension = 200 * time.Millisecond

// onAuthTimeout closes an unauthenticated connection. A client that responded in time is not
// penalized for a slow access check.
func (s *Socket) onAuthTimeout() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.auth.timer == nil || len(s.auth.nonMembers) > 0:
	case s.auth.checking.Load():
		s.auth.timer.Reset(authTimeoutExtension)
	case s.auth.failures.Load() > 0:
		s.closeGracefully(DrainTimeout, websocket.StatusPolicyViolation, fault.FrameText(fault.Restricted, alreadyFailed),
			metrics.OutcomeAuth)
	default:
		s.closeGracefully(DrainTimeout, websocket.StatusPolicyViolation, "auth-required: authentication timed out",
			metrics.OutcomeAuth)
	}
}

func (s *Socket) stopAuthTimerLocked() {
	if s.auth.timer != nil {
		s.auth.timer.Stop()
		s.auth.timer = nil
	}
}

// handleAuth processes a NIP-42 AUTH. A connection may authenticate several keys. A non-member of a
// closed community gets OK but no access, and may authenticate again after joining.
func (s *Socket) handleAuth(f *wire.Frame) {
	start := time.Now()
	summary := s.summarize(f)
	reject := func(err error) { s.respond(summary, submit.Rejection(err), start) }
	switch anonymous := s.Principal() == nil && len(s.nonMembers()) == 0; {
	case anonymous && s.auth.failures.Load() > 0:
		reject(fault.New(fault.Restricted, alreadyFailed))
		return
	case s.auth.failures.Load() >= maxFailures:
		reject(fault.New(fault.Restricted,
			fmt.Sprintf("too many failed attempts on this connection (maximum %d)", maxFailures)))
		return
	}
	ev, err := s.decodeEvent(f)
	if s.ctx.Err() != nil {
		return
	}
	ctx, span := s.startTrace("gateway.auth", start)
	defer func() { s.endTrace(span, err) }()
	mark := s.srv.Revocations.Mark()
	s.auth.checking.Store(true)
	defer s.auth.checking.Store(false)
	authenticate := sync.OnceValues(func() (*authz.Credential, error) { return s.authenticate(ctx, ev) })
	if err == nil && ev.Tags.Count(api.CredentialTag) > 0 {
		_, err = authenticate() // a session can take long to look up, so it must not count as busy meanwhile
		if authz.IsOutage(err) {
			reject(err)
			return
		}
	}
	var attestation *auth.Attestation
	if err == nil {
		attestation = validAttestation(ev)
	}
	isApp := err == nil && s.mustQueue(attestation != nil)
	if isApp {
		done, ok := s.waitInQueue(ev.PubKey, func() bool {
			_, err := authenticate()
			return err == nil
		})
		if !ok {
			return
		}
		defer done()
	}
	var credential *authz.Credential
	if err == nil {
		credential, err = authenticate()
	}
	if errors.Is(err, auth.ErrRelay) {
		err = fmt.Errorf("%w (expected wss://%s or ws://%[2]s)", err, s.community.Host)
	}
	if err != nil {
		s.auth.failures.Add(1)
		s.client.RecordViolation(start)
		s.srv.Log.LogAttrs(s.ctx, slog.LevelDebug, "authentication failed",
			slog.Uint64(telemetry.KeyConn, s.id), slog.Any(telemetry.KeyError, err))
		s.recordAccess(nostr.PubKey{}, fault.AuthRequired)
		reject(verificationError(err))
		return
	}
	// The connection closes when its session ends. A second one would be left unchecked.
	if credential != nil && !s.auth.credential.CompareAndSwap(nil, credential) && s.SessionID() != credential.ID {
		reject(fault.New(fault.Restricted, "this connection already has a session"))
		return
	}
	keys := s.Principal().GetPubkeys()
	known := slices.ContainsFunc(keys, func(k []byte) bool { return string(k) == string(ev.PubKey[:]) })
	switch {
	case known:
		s.respond(summary, submit.Verdict{}, start)
		return
	case len(keys)+len(s.nonMembers()) >= s.srv.cfg.MaxKeys && !slices.Contains(s.nonMembers(), ev.PubKey),
		s.auth.nonMemberChecks >= maxNonMemberChecks:
		reject(fault.New(fault.Restricted, fmt.Sprintf("too many keys on this connection (maximum %d)", s.srv.cfg.MaxKeys)))
		return
	}
	timeout := s.srv.cfg.RPCTimeout
	if isApp {
		timeout = min(timeout, max(loginTimeout-time.Since(start), minCheckTimeout))
	}
	owner, err := s.authorize(ctx, ev.PubKey, attestation, timeout)
	if err == nil {
		err = s.client.CountInQuota(s.community.ID)
	}
	if reason := fault.ReasonOf(err); reason != fault.RateLimited { // sendOK records rate limiting
		s.recordAccess(ev.PubKey, reason)
	}
	if err != nil {
		if attestation == nil && s.community.MayRequestJoin(err) { // agents get access through their owner
			s.auth.nonMemberChecks++
			s.addNonMember(ev.PubKey)
			s.sendOK(f.EventID, submit.Verdict{})
			return
		}
		s.refuseKey(summary, err, attestation != nil, start)
		return
	}
	s.addKey(ev.PubKey, owner)
	s.RevalidateIfChanged(mark)
	if isApp {
		s.srv.LoginQueue.LoggedIn(s.ctx, s.user(ev.PubKey))
	}
	s.sendOK(f.EventID, submit.Verdict{})
}

// authenticate verifies the signature or the session of an AUTH.
func (s *Socket) authenticate(ctx context.Context, ev *nostr.Event) (*authz.Credential, error) {
	quotaOwner := limit.QuotaOwner{Community: s.community.ID, Network: s.client.Network()}
	return s.srv.Authz.Authenticate(context.WithoutCancel(ctx), quotaOwner, ev,
		authz.Challenge{Text: s.auth.challenge, Hosts: *s.hosts.Load(), Window: s.srv.cfg.AuthWindow})
}

// refuseKey answers an AUTH whose access check failed. A backend outage does not count as a failed attempt. It
// ends an app's first login with status 1013, for the reason given at waitInQueue.
func (s *Socket) refuseKey(login submit.Summary, err error, agent bool, start time.Time) {
	reason := fault.ReasonOf(err)
	outage := fault.HTTPStatus(reason) >= http.StatusInternalServerError
	if outage && s.Principal() == nil && !agent && !s.conn.IsProgram() {
		login.Log(s.ctx, s.srv.Log, submit.Rejection(err))
		s.srv.Metrics.OK(s.ctx, reason, time.Since(start).Seconds())
		s.closeGracefully(DrainTimeout, websocket.StatusTryAgainLater, fault.Frame(err), metrics.OutcomeOverloaded)
		return
	}
	if reason == fault.Restricted || reason == fault.Blocked {
		s.auth.failures.Add(1)
	}
	s.respond(login, submit.Rejection(err), start)
	if reason == fault.Blocked && s.Principal() == nil {
		s.closeGracefully(DrainTimeout, websocket.StatusPolicyViolation, fault.Frame(err), metrics.OutcomeAuth)
	}
}

// recordAccess counts a result for the audit log. key is zero if the client is unauthenticated.
func (s *Socket) recordAccess(key nostr.PubKey, reason fault.Reason) {
	s.srv.AccessLog.WebSocket(s.community.ID, key, s.Addr(), reason)
}

// recordRateLimit attributes a rate-limited frame to the connection's first key. It logs the limit,
// which the client's frame cannot name.
func (s *Socket) recordRateLimit(err error) {
	var key nostr.PubKey
	if keys := s.Principal().GetPubkeys(); len(keys) > 0 {
		key = nostr.PubKey(keys[0])
	}
	s.recordAccess(key, fault.RateLimited)
	s.srv.Log.LogAttrs(s.ctx, slog.LevelDebug, "rate limit exceeded", slog.Uint64(telemetry.KeyConn, s.id),
		slog.Any("pubkey", key), slog.String("limit", fault.Message(err)))
}

// authorize checks the access of key within timeout. Like serveReq, it detaches from s.ctx
// to save memory on idle connections.
func (s *Socket) authorize(
	ctx context.Context, key nostr.PubKey, attestation *auth.Attestation, timeout time.Duration,
) (owner nostr.PubKey, err error) {
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), timeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	return s.srv.Authz.Authorize(ctx, *s.community, s.client, key, attestation, nil)
}

// RevalidateIfChanged schedules a new access check if the community may have had a revocation after
// mark. See authz.RevocationLog.
func (s *Socket) RevalidateIfChanged(mark uint64) {
	if s.srv.Revocations.ChangedSince(s.community.ID, mark) {
		s.srv.Revalidate(s)
	}
}

// verificationError returns the client's error for a failed AUTH. The errors of packages wire and auth
// contain no internal details.
func verificationError(err error) error {
	if refusal, ok := errors.AsType[*fault.Error](err); ok && refusal.Reason == fault.AuthRequired {
		return refusal
	}
	message := err.Error()
	if malformed, ok := errors.AsType[*wire.DecodeError](err); ok {
		message = malformed.Msg
	}
	return fault.New(fault.AuthRequired, "verification failed: "+message).WithCode(auth.CodeOf(err))
}

// SessionID returns the ID of the credential that authenticated the connection, or "".
func (s *Socket) SessionID() string {
	if c := s.auth.credential.Load(); c != nil {
		return c.ID
	}
	return ""
}

// addKey adds an authorized key to the principal. owner is zero unless the key is an agent.
// Existing subscriptions keep the principal they were opened with.
func (s *Socket) addKey(key, owner nostr.PubKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recordAgentLocked(key, owner)
	s.auth.nonMembers = slices.DeleteFunc(s.auth.nonMembers, func(k nostr.PubKey) bool { return k == key })
	keys := s.Principal().GetPubkeys()
	s.stopAuthTimerLocked()
	s.client.ReleaseUnauthenticated()
	if !slices.ContainsFunc(keys, func(k []byte) bool { return string(k) == string(key[:]) }) {
		// Clip forces a copy, because other goroutines read the old principal.
		s.auth.principal.Store(&commonv1.Principal{Pubkeys: append(slices.Clip(keys), bytes.Clone(key[:]))})
		if !s.closing {
			s.srv.Roster.Join(s.community.ID, key)
		}
	}
}

// anonymousPrincipal is the principal of unauthenticated clients. The zero key is not a valid
// public key, so no client can authenticate with it.
var anonymousPrincipal = &commonv1.Principal{Pubkeys: [][]byte{make([]byte, len(nostr.PubKey{}))}}

// requestPrincipal returns the principal that a new request runs as, or nil if the client must
// authenticate first.
func (s *Socket) requestPrincipal() *commonv1.Principal {
	if p := s.Principal(); p != nil || !s.community.Public {
		return p
	}
	return anonymousPrincipal
}

// unauthorizedError returns the error for a request on a connection without a principal.
func (s *Socket) unauthorizedError() *fault.Error {
	if len(s.nonMembers()) > 0 {
		return authz.ErrNotMember
	}
	if s.auth.failures.Load() > 0 {
		return fault.New(fault.Restricted, alreadyFailed)
	}
	return fault.New(fault.AuthRequired, notAuthenticated)
}

// validAttestation returns the NIP-OA attestation in an AUTH event, or nil. As the NIP requires, an
// invalid or expired attestation is treated as absent.
func validAttestation(ev *nostr.Event) *auth.Attestation {
	a, err := auth.AttestationOf(ev)
	if err != nil || !a.Covers(ev.CreatedAt) {
		return nil
	}
	return &a
}

// recordAgentLocked records the owner of an agent key. It ignores a zero owner.
func (s *Socket) recordAgentLocked(agent, owner nostr.PubKey) {
	if owner.IsZero() {
		return
	}
	agents := map[nostr.PubKey]nostr.PubKey{agent: owner}
	if old := s.auth.agents.Load(); old != nil {
		maps.Copy(agents, *old)
	}
	s.auth.agents.Store(&agents)
}
