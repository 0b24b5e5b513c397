package clientapi

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/felixge/httpsnoop"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

var (
	errSignInAttempts = fault.New(fault.RateLimited, "too many sign-ins from your network, try again in a minute")
	errNotOperator    = fault.New(fault.Restricted, "actor not authorized: not a relay operator").
				WithCode(errcode.OperatorRequired)
)

// Handler returns the complete handler of a route, or nil if clients cannot reach it.
func (a *API) Handler(route *api.Route) http.Handler {
	var h http.Handler
	backend := a.Backends[route.Service]
	switch {
	case route.Caller == api.Internal:
	case route.Service == api.Gateway:
		h = a.Mux.Handler(route)
	case backend != nil:
		h = a.forward(route, backend)
	}
	if h != nil && route.AcceptsSessions() {
		h = a.allowToken(h, route)
	}
	if h != nil && (route == api.CallSlack || route == api.CallSlackWithGet) {
		h = a.adaptSlack(h)
	}
	if h != nil {
		h = a.measure(route, h)
	}
	switch route {
	case api.Manage.Route:
		h = requireManagementType(h)
	case api.QueryEvents.Route:
		h = a.shedPresencePolls(h)
	case api.CallMCP:
		h = challengeBearer(h)
	}
	return h
}

// forward returns a proxy to the route's service. If the gateway has nothing to check, the body is
// streamed, and the service must limit it.
func (a *API) forward(route *api.Route, backend http.RoundTripper) http.Handler {
	proxy := httpapi.NewProxy(a.AccessLog.Transport(backend, route.Caller), a.Log)
	if isAnonymous(route.Caller) && route.MaxBody == 0 && route.RateLimit == 0 {
		return proxy
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var caller httpapi.Caller
		var body []byte
		err := a.check(w, r, route, func(ctx context.Context, verified []byte) error {
			caller = httpapi.CallerFrom(ctx)
			body = verified
			return nil
		})
		if err != nil {
			a.Metrics.HTTPRequest(r.Context(), err)
			httpapi.Fail(w, a.Mux.Public(r, err))
			return
		}
		if readsFromSearch(route) {
			client := queueClient(caller)
			client.Person = caller.Person()
			done := a.LoginQueue.Busy(client)
			defer done()
		}
		// The service has its own concurrency limit and deadline.
		r = r.WithContext(httpapi.WithCaller(r.Context(), caller))
		r.Body = io.NopCloser(bytes.NewReader(body))
		w.Header().Set("Cache-Control", "no-store") // the service may override it
		status := httpsnoop.CaptureMetrics(proxy, w, r).Code
		a.Metrics.HTTPResponse(r.Context(), reasonOf(r, status, w.Header())) //nolint:contextcheck // it is the request's
	})
}

func isAnonymous(caller api.Caller) bool {
	return slices.Contains([]api.Caller{api.Anyone, api.SecretHolder, api.BlossomClient, api.GitClient}, caller)
}

// check calls serve if the request passes. It applies the route's caller, body limit and rate limit.
func (a *API) check(
	w http.ResponseWriter, r *http.Request, route *api.Route, serve func(context.Context, []byte) error,
) error {
	policy := httpapi.Policy{MaxBody: a.maxBody(route), Anonymous: isAnonymous(route.Caller)}
	authenticator := a.members
	if httpapi.CallerFrom(r.Context()).Community == 0 { // an operator host
		authenticator = a.operators
		policy.Anonymous = false
		policy.CheckKey = a.checkOperatorKey
		policy.Authorize = func(_ context.Context, req *httpapi.Request) error {
			req.Operator = true
			return nil
		}
	} else {
		if hasNoEffect(route) {
			policy.Claim = a.Replays.Claim
		}
		policy.Authorize = func(ctx context.Context, req *httpapi.Request) error {
			owner, known := a.Authz.Recent(req.Community, req.PubKey)
			// An attestation may have to be registered before the read.
			if !known || req.Attestation != nil || admitted(ctx) != nil || !slices.Contains(selfCheckingReads, route) {
				return a.authorize(ctx, route, req)
			}
			req.Owner = owner
			serve = a.confirmAccess(serve)
			return a.chargeRead(a.newRequest(ctx, req.Caller))
		}
		if readsFromSearch(route) {
			a.countRead(r, route, &policy)
		}
	}
	return authenticator.Do(w, r, policy, func(ctx context.Context, req *httpapi.Request) error {
		if err := a.confirmCredential(ctx, r, req); err != nil {
			return err
		}
		caller := req.Caller
		caller.Host = hostWithPort(req)
		return serve(httpapi.WithCaller(ctx, caller), req.Body)
	})
}

// maxBody returns the size of the largest body that the gateway reads for a route, in bytes.
func (a *API) maxBody(route *api.Route) int {
	if route.MaxBody == api.FrameLimit {
		return a.cfg.Wire.Frame
	}
	return route.MaxBody
}

func (a *API) checkOperatorKey(key nostr.PubKey) error {
	if !a.cfg.OperatorKeys[key] {
		return errNotOperator
	}
	return nil
}

// authorize checks a request on a community's host. The route's service checks roles.
func (a *API) authorize(ctx context.Context, route *api.Route, req *httpapi.Request) (err error) {
	switch route.Caller {
	case api.Member, api.Moderator, api.Owner:
		err = a.authorizeMember(ctx, req)
	case api.Publisher:
		if err = a.authorizePublisher(ctx, req); err != nil {
			a.logVerdict(ctx, req.PubKey, req.Body, err)
		}
	case api.AnyKey, api.Anyone:
	case api.Operator, api.SecretHolder, api.BlossomClient, api.GitClient, api.Internal:
		fallthrough
	default:
		err = fmt.Errorf("the gateway cannot authorize the caller of %s", route.Pattern)
	}
	if err == nil && route == api.PostMessage.Route {
		err = a.chargeMessage(a.newRequest(ctx, req.Caller))
	}
	if err != nil {
		return err
	}
	if route.RateLimit == api.LiveEvents { // a refusal would end the lease of an agent's turn
		req.OverQuota = !a.Limiter.AllowSpare(req.Community, quota.EventRate, time.Now())
		return nil
	}
	if route.RateLimit == api.StoredEvents {
		return a.chargeEvent(a.newRequest(ctx, req.Caller), len(req.Body))
	}
	return a.checkRateLimit(route.RateLimit, req.Caller)
}

// authorizeMember gives rate-limited access to the community's users and their agents.
func (a *API) authorizeMember(ctx context.Context, signed *httpapi.Request) (err error) {
	req := a.newRequest(ctx, signed.Caller)
	if err := a.Limiter.CheckHTTPRequest(req.limitKey(), time.Now()); err != nil {
		return err
	}
	req.Owner, err = a.admit(ctx, req, signed.Attestation, signed.Consume)
	signed.Owner = req.Owner
	if err != nil {
		return err
	}
	return a.chargeMember(req)
}

// admit is [authz.Authorizer.Authorize], unless the check of the request's credential has answered that too.
func (a *API) admit(
	ctx context.Context, req request, attestation *auth.Attestation, consume func() error,
) (owner nostr.PubKey, err error) {
	if credential := admitted(ctx); credential != nil && credential.Issuer == req.PubKey && attestation == nil {
		return a.Authz.AuthorizeIssuer(req.community.ID, credential), nil
	}
	return a.Authz.Authorize(ctx, req.community, req.client, req.PubKey, attestation, consume)
}

// chargeMember applies the limits that a key shares with others, which strangers must not use up.
func (a *API) chargeMember(req request) error {
	if !req.Owner.IsZero() && !req.Grant.IsRunner() { // a harness renews each of its turns every second
		if err := a.Limiter.CheckAgentRequest(req.limitKey(), time.Now()); err != nil {
			return err
		}
	}
	if err := req.client.CheckPersonRequest(req.sender(), time.Now()); err != nil {
		return err
	}
	return a.Limiter.CheckQuota(req.community.ID, quota.ReqRate, time.Now())
}

func (a *API) checkRateLimit(name api.RateLimit, c httpapi.Caller) error {
	now := time.Now()
	client := a.Limiter.Client(c.IP, now)
	switch {
	case name == api.JoinAttempts:
		return client.CheckJoin(c.PubKey, now)
	case name == api.InviteAttempts && !client.AllowInviteAttempt(c.PubKey, now):
		return ratelimit.ErrInviteAttempts
	case name == api.PolicyAttempts && !client.AllowClaim(now):
		a.AccessLog.HTTP(c, ratelimit.ErrInviteAttempts) // the Authenticator reports only requests with credentials
		return ratelimit.ErrInviteAttempts
	case name == api.SignInAttempts && !client.AllowSignIn(now):
		return errSignInAttempts
	}
	return nil
}

// hostWithPort returns the host of an authenticated request. If a proxy has dropped the port, as nginx's $host does,
// it takes the port from the NIP-98 token, whose URL was checked against the community's hostnames.
func hostWithPort(req *httpapi.Request) string {
	if req.Token == nil {
		return req.Host
	}
	signed, _ := req.Token.Tags.First("u")
	u, err := url.Parse(signed)
	if err != nil || u.Hostname() != req.Host {
		return req.Host
	}
	host, err := tenant.NormalizeHost(u.Host)
	if err != nil {
		return req.Host
	}
	return host
}
