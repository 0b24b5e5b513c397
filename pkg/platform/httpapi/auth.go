package httpapi

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

const (
	// maxReaders limits the bodies being read plus the large bodies waiting for a request slot.
	maxReaders = 256
	// smallBody is the size up to which the server's connection limit bounds memory well enough, as it
	// does for headers.
	smallBody = 32 << 10
	// preemptGrace is how long a preempted request may take to write its response.
	preemptGrace = time.Second
	// readTimeout is how long a client may take to send a body.
	readTimeout = 10 * time.Second
	// clockMargin extends a used token's retention to allow for clock skew with the database.
	clockMargin = time.Minute
	// attestationHeader carries a NIP-OA tag, as a JSON array, for tokens that have none. The token's
	// signature does not cover it, so an attacker can add it to a leaked token.
	attestationHeader = "X-Auth-Tag"
)

// ErrSignatureRequired is the error for an API token on a route that has no scopes.
var ErrSignatureRequired = fault.New(fault.AuthRequired,
	"this endpoint does not accept API tokens; sign the request (NIP-98)")

// ErrCredentialEnded means that a credential is unknown, has expired or was revoked.
var ErrCredentialEnded = fault.New(fault.AuthRequired, "the session or API token is invalid, expired or revoked").
	WithCode(errcode.CredentialEnded)

// ErrReplayed is the error for a NIP-98 token that another request has used.
var ErrReplayed = fault.New(fault.AuthRequired, "replay detected: this authentication event was used before")

// TokenStore records used tokens. Ingest's TokenServiceClient implements it.
type TokenStore interface {
	ConsumeToken(context.Context, *ingestv1.ConsumeTokenRequest, ...grpc.CallOption) (
		*ingestv1.ConsumeTokenResponse, error)
}

// Policy holds a route's requirements.
type Policy struct {
	// MaxBody is the maximum body size in bytes. The body is buffered to verify its hash.
	MaxBody int
	// Anonymous skips the token checks and applies only the size and concurrency limits.
	Anonymous bool
	// CheckKey, if set, can reject a key before the body is read. It must not block.
	CheckKey func(nostr.PubKey) error
	// Enter, if set, can delay or reject the request before it takes a slot or starts its timeout.
	Enter EnterFunc
	// Authorize, if set, can reject the request before its token is consumed. It may set Owner.
	Authorize func(context.Context, *Request) error
	// Claim, if set, checks for a replay without a commit. The route must have no effect, because its
	// handler runs before the check is complete.
	Claim ClaimFunc
}

// ClaimFunc starts the replay check of a token without blocking. Unless it returns an error, confirm
// must be called once to complete the check. If confirm returns false, ingest must record the token too.
// Both return ErrReplayed for a used token.
type ClaimFunc func(tenant.ID, *nostr.Event) (confirm func(context.Context) (bool, error), err error)

// EnterFunc blocks until a request may proceed. done is called when the request has finished.
type EnterFunc func(context.Context, *Request) (done func(), err error)

// Request is a request whose token and body have been verified.
type Request struct {
	Caller
	// Token is the kind 27235 event. It is nil under an anonymous policy or with an API token.
	Token *nostr.Event
	// Attestation is the valid NIP-OA attestation sent with the request, or nil.
	Attestation *auth.Attestation
	// Body is the complete request body.
	Body []byte
	// Consume runs the replay check, once. A policy must call it before it records Attestation.
	Consume func() error
}

// Authenticator verifies requests that are signed with a Nostr key (NIP-98), and limits their concurrency.
// It is safe for concurrent use. A request passes these checks in order:
//
//  1. The token's signature, URL, method and time. The body is not read until they pass.
//  2. The body's size and hash.
//  3. The route's authorization policy.
//  4. Replay protection: ingest records the token as used for the whole cluster, or see Policy.Claim.
//
// A request is rejected if any check cannot be completed. If the gateway has accepted an API token
// for the route (see Caller.Grant), only the size limit and the policy apply.
type Authenticator struct {
	// Observe, if set before first use, receives the result of every request that requires a token.
	// The Caller has a PubKey only if the token's signature was valid. It must not block.
	Observe func(Caller, error)

	tokens  TokenStore
	timeout time.Duration
	// Keys are free, so these limits are shared by community and IP address. Clients control how long
	// reads take, so those can be preempted.
	slots   *limit.Shares
	readers *limit.PreemptivePool
}

// NewAuthenticator returns an Authenticator that processes up to maxRequests requests concurrently, each for up
// to timeout. Further requests wait in a fair queue for up to half of their timeout. Neither limit
// applies while a body is being read, so slow clients cannot block other requests.
// meter may be nil.
func NewAuthenticator(tokens TokenStore, maxRequests int, timeout time.Duration, meter metric.Meter) *Authenticator {
	return &Authenticator{
		tokens: tokens, timeout: timeout,
		slots:   limit.NewShares(meter, "gateway.http-requests", limit.FairQueue(maxRequests)),
		readers: limit.NewPreemptivePool(meter, "gateway.http-bodies", maxReaders),
	}
}

// Do authenticates r, whose context must carry a [Caller], and calls fn within the concurrency
// limit and timeout. Neither Do nor fn writes a response. In addition to errors from the policy and
// fn, it returns fault.AuthRequired for a bad or replayed token, fault.Invalid for an oversized or
// unreadable body, and fault.Overloaded if a limit is reached or ingest is unavailable.
func (a *Authenticator) Do(
	w http.ResponseWriter, r *http.Request, p Policy, fn func(context.Context, *Request) error,
) (err error) {
	req := &Request{Caller: CallerFrom(r.Context())}
	if !p.Anonymous && a.Observe != nil {
		defer func() { a.Observe(req.Caller, err) }()
	}
	signed := !p.Anonymous && req.Grant == nil
	if signed {
		if err := req.verifyToken(r); err != nil {
			return err
		}
	}
	if p.CheckKey != nil {
		if err := p.CheckKey(req.PubKey); err != nil {
			return err
		}
	}
	if req.Body, err = a.readBody(w, r, req.Caller, p.MaxBody); err != nil {
		return err
	}
	if signed {
		if len(req.Body) > 0 && !auth.SignsBody(req.Token) { // a chunked body's length is known only now
			return unauthorized(auth.ErrPayload)
		}
		sum := sha256.Sum256(req.Body)
		if err := auth.CheckPayload(req.Token, sum[:]); err != nil {
			return unauthorized(err)
		}
	}
	done := func() {}
	if p.Enter != nil {
		if err := a.wait(r.Context(), req, func(ctx context.Context) (err error) {
			done, err = p.Enter(ctx, req)
			return err
		}); err != nil {
			return err
		}
		done = sync.OnceFunc(done)
		defer done()
	}
	return a.serve(r.Context(), req, p, done, fn)
}

// serve authorizes a verified request and calls fn, within the concurrency limit and timeout. leave
// undoes Policy.Enter.
func (a *Authenticator) serve(
	ctx context.Context, req *Request, p Policy, leave func(), fn func(context.Context, *Request) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	slot, err := a.acquireSlot(ctx, req)
	if err != nil {
		return err
	}
	release := sync.OnceFunc(slot.Release)
	defer release()
	if len(req.Body) <= smallBody {
		ctx = context.WithValue(ctx, yieldKey{}, func() {
			release()
			leave()
		})
	}
	consumed := false
	req.Consume = sync.OnceValue(func() error {
		consumed = true
		return a.consume(ctx, req, p.Claim)
	})
	if p.Authorize != nil {
		if err := p.Authorize(ctx, req); err != nil {
			return err
		}
	}
	if p.Claim != nil && req.Token != nil && !consumed {
		return a.serveRead(ctx, req, p.Claim, fn)
	}
	if err := req.Consume(); err != nil {
		return err
	}
	return fn(ctx, req)
}

// serveRead calls fn during the replay check, so that reads that end together share its messages.
func (a *Authenticator) serveRead(
	ctx context.Context, req *Request, claim ClaimFunc, fn func(context.Context, *Request) error,
) (err error) {
	confirm, err := claim(req.Community, req.Token)
	if err != nil {
		return err
	}
	defer func() {
		sufficient, denial := confirm(ctx)
		if denial == nil && !sufficient {
			denial = a.record(ctx, req)
		}
		if denial != nil && (err == nil || ctx.Err() == nil) {
			err = denial
		}
	}()
	return fn(ctx, req)
}

type yieldKey struct{}

// Yield stops counting ctx's request toward the Authenticator's concurrency limit and Policy.Enter. A
// handler calls it before it waits for work that has its own limit, if little else remains to be done.
// It does nothing for a request with a large body.
func Yield(ctx context.Context) {
	if yield, ok := ctx.Value(yieldKey{}).(func()); ok {
		yield()
	}
}

func (a *Authenticator) acquireSlot(ctx context.Context, req *Request) (slot *limit.Permit, err error) {
	// Under sustained overload, a request that started just before its deadline would be wasted work.
	ctx, cancel := context.WithTimeoutCause(ctx, a.timeout/2, fault.New(fault.Overloaded, ""))
	defer cancel()
	quotaOwner := req.QuotaOwner()
	quotaOwner.FreeKeys = true // the key is not authorized yet
	err = a.wait(ctx, req, func(ctx context.Context) (err error) {
		slot, err = a.slots.Acquire(ctx, quotaOwner, 1)
		return err
	})
	return slot, err
}

// wait calls block, and meanwhile counts a large body toward maxReaders.
func (a *Authenticator) wait(ctx context.Context, req *Request, block func(context.Context) error) error {
	if len(req.Body) <= smallBody {
		return block(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return withSlot(a.readers, req.Caller, cancel, func() error { return block(ctx) })
}

// withSlot runs fn while holding a slot of pool. If a lighter user preempts it, abort is called and
// an error from fn becomes fault.Overloaded.
func withSlot(pool *limit.PreemptivePool, c Caller, abort func(), fn func() error) error {
	var preempted atomic.Bool
	release, ok := pool.Acquire(c.QuotaOwner(), func() {
		preempted.Store(true)
		abort()
	})
	if !ok {
		return fault.New(fault.Overloaded, "")
	}
	defer release()
	err := fn()
	if err != nil && preempted.Load() {
		return fault.New(fault.Overloaded, "")
	}
	return err
}

// verifyToken runs the checks that need only r's headers and records the results in req.
func (req *Request) verifyToken(r *http.Request) error {
	header := r.Header.Get("Authorization")
	if header == "" {
		return fault.New(fault.AuthRequired, "missing Authorization header (NIP-98)")
	}
	if _, ok := api.TokenSecret(r); ok {
		return ErrSignatureRequired
	}
	token, err := auth.CheckHTTPToken(header, r.Method, req.PathPrefix+r.URL.RequestURI(), req.Hosts, time.Now())
	if errors.Is(err, auth.ErrURL) && req.PathPrefix != "" && r.URL.RequestURI() == "/" {
		// The relay's own URL is valid with or without a trailing slash.
		token, err = auth.CheckHTTPToken(header, r.Method, req.PathPrefix, req.Hosts, time.Now())
	}
	if errors.Is(err, auth.ErrURL) {
		err = fmt.Errorf("%w (expected %s%s)", err, req.BaseURL(), r.URL.RequestURI())
	}
	if err != nil {
		return unauthorized(err)
	}
	// NIP-98 makes the payload tag optional. Without it, an intercepted token would fit any body.
	if r.ContentLength > 0 && !auth.SignsBody(token) {
		return unauthorized(auth.ErrPayload)
	}
	req.Token = token
	req.PubKey = token.PubKey
	req.Attestation = Attestation(r, token)
	return nil
}

// Attestation returns the NIP-OA attestation in the verified token or in r's X-Auth-Tag header. It
// returns nil if there is no valid one. One from the header is provisional.
func Attestation(r *http.Request, token *nostr.Event) *auth.Attestation {
	attestation, err := auth.AttestationOf(token)
	if tags := r.Header.Values(attestationHeader); len(tags) == 1 && token.Tags.Count(auth.AttestationTag) == 0 {
		attestation, err = auth.DecodeAttestation(tags[0], token.PubKey)
		attestation.Provisional = true
	}
	if err == nil && attestation.Covers(token.CreatedAt) {
		return &attestation
	}
	return nil
}

// unauthorized wraps an error from package auth or wire, whose messages are safe to show to
// clients.
func unauthorized(err error) error {
	if e, ok := errors.AsType[*wire.DecodeError](err); ok {
		return fault.Wrap(fault.AuthRequired, e.Msg, err)
	}
	return fault.Wrap(fault.AuthRequired, err.Error(), err).WithCode(auth.CodeOf(err))
}

// Prefetch reads a body of up to maxBytes into memory, if it is small and its length is known. r.Body can then
// be read again. Prefetch reports whether the whole request has arrived, so that a check that follows cannot be
// outdated by a slow client. It leaves alone a client that waits for 100 Continue, and fails as [Authenticator.Do]
// does for an unreadable body.
func (a *Authenticator) Prefetch(w http.ResponseWriter, r *http.Request, maxBytes int) (arrived bool, err error) {
	size := r.ContentLength
	if size <= 0 || size > int64(min(maxBytes, smallBody)) || r.Header.Get("Expect") != "" {
		return size == 0, nil
	}
	body, err := a.readBody(w, r, CallerFrom(r.Context()), maxBytes)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return err == nil, err
}

func (a *Authenticator) readBody(w http.ResponseWriter, r *http.Request, c Caller, maxBytes int) ([]byte, error) {
	if r.ContentLength == 0 {
		return nil, nil
	}
	// Setting a deadline fails only if the connection is closed, which the read reports.
	rc := http.NewResponseController(w)
	_ = rc.SetReadDeadline(time.Now().Add(readTimeout))
	var body []byte
	err := withSlot(a.readers, c, func() { _ = rc.SetReadDeadline(time.Now()) }, func() (err error) {
		body, err = ReadBody(w, r, maxBytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	_ = rc.SetReadDeadline(time.Time{}) // an expired deadline would cancel the request's context
	w.Header().Del("Connection")        // the gateway sets "close" until the body has been read
	return body, nil
}

// consume marks the token of a request with an effect as used, and fails if it already was. claim is not
// nil if the route is a read, which an unsigned attestation can give an effect. The token is then checked
// in both places, because it is valid with and without that attestation.
func (a *Authenticator) consume(ctx context.Context, req *Request, claim ClaimFunc) error {
	if req.Token == nil {
		return nil
	}
	if claim != nil {
		confirm, err := claim(req.Community, req.Token)
		if err != nil {
			return err
		}
		if _, err := confirm(ctx); err != nil {
			return err
		}
	}
	return a.record(ctx, req)
}

// record stores the token in Postgres, and fails if it already was there.
func (a *Authenticator) record(ctx context.Context, req *Request) error {
	expires := time.Unix(req.Token.CreatedAt, 0).Add(auth.HTTPWindow + clockMargin)
	_, err := a.tokens.ConsumeToken(ctx, &ingestv1.ConsumeTokenRequest{
		Community: int64(req.Community), EventId: req.Token.ID[:], ExpiresAt: timestamppb.New(expires),
		RequestId: rand.Text(), // the connection retries a call whose response was lost
	})
	switch fault.ReasonOf(err) {
	case fault.Accepted, fault.Canceled:
		return err
	case fault.Restricted:
		return ErrReplayed
	default:
		return fault.Wrap(fault.Overloaded, "", err) // fail closed: the token may be a replay
	}
}
