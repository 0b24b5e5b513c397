// Package clientapi implements a community's JSON API: publishing, queries, invites, moderation lists
// and relay management (NIP-86). Most endpoints require a NIP-98 token from a key that has access
// to the community. Errors have the form {"error": message}.
package clientapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/quota"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/accesslog"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

// maxResponse is the maximum size of a query response in bytes.
const maxResponse = 4 << 20

// Config holds the API's limits.
type Config struct {
	// Wire limits events and filters. Wire.Frame is the maximum size of a body that contains them.
	Wire wire.Limits
	// Timeout limits loading the join policy and verifying an API token.
	Timeout time.Duration
	// MaxLimit and DefaultLimit apply to a filter's limit field.
	MaxLimit, DefaultLimit int
}

// Deps holds the API's dependencies. All are required.
type Deps struct {
	Log             *slog.Logger
	Metrics         *metrics.Metrics
	Auth            *httpapi.Authenticator
	AccessLog       *accesslog.Recorder
	Authz           *authz.Authorizer
	Limiter         *ratelimit.Limiter
	Queries         *query.Executor
	Publisher       *submit.Publisher
	Tokens          ingestv1.TokenServiceClient
	Reads           ingestv1.ReadServiceClient
	Invites         ingestv1.InviteServiceClient
	Moderation      ingestv1.ModerationServiceClient
	ModerationLists searchv1.ModerationServiceClient
	Search          searchv1.SearchServiceClient
}

// API provides handlers to mount on an edge.Router.
type API struct {
	Deps
	cfg         Config
	policies    policyCache
	tokenChecks *limit.Shares
}

// New returns an API.
func New(cfg Config, deps Deps) *API {
	cfg.Wire.Filters = nostrpb.MaxFilters // Buzz's apps send one filter per channel
	return &API{
		Deps: deps, cfg: cfg, policies: policyCache{loading: make(chan struct{}, 1)},
		tokenChecks: limit.NewShares(deps.Metrics.Meter(), "gateway.token-checks", limit.Turns(maxTokenChecks)),
	}
}

// request is an authenticated request with its community and rate limiter.
type request struct {
	*httpapi.Request
	community authz.Community
	client    *ratelimit.Client
}

func (a *API) newRequest(ctx context.Context, req *httpapi.Request) request {
	return request{req, edge.CommunityFrom(ctx).Community, a.Limiter.Client(req.IP, time.Now())}
}

func (r request) principal() *commonv1.Principal {
	return &commonv1.Principal{Pubkeys: [][]byte{r.PubKey[:]}}
}

func (r request) limitKey() ratelimit.Caller {
	return ratelimit.Caller{Community: r.community.ID, Key: r.PubKey}
}

func (r request) queryCaller() query.Caller {
	return query.Caller{
		Community: r.community.ID, Closed: r.community.Closed, Network: r.client.Network(),
		Principal: r.principal(), Person: r.Person(),
	}
}

func (r request) sender() ratelimit.Sender {
	return ratelimit.Sender{Community: r.community.ID, Key: r.PubKey, Owner: r.Owner}
}

// origin returns the base of the signed URL, which is how the client reaches the relay.
func (r request) origin() *url.URL {
	signed, _ := r.Token.Tags.First("u")
	u, err := url.Parse(signed)
	if err != nil {
		return &url.URL{Scheme: r.Scheme, Host: r.Host, Path: r.PathPrefix}
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host, Path: r.PathPrefix}
}

// RequireMember returns a handler that calls next only for requests with an unused NIP-98 token
// from a key that has access to the community. It applies the key's rate limit and buffers up to
// maxBody bytes. [httpapi.CallerFrom] gives next the key, also on the other side of a proxy.
func (a *API) RequireMember(maxBody int, next http.HandlerFunc) http.HandlerFunc {
	return a.require(a.members(maxBody), next)
}

func (a *API) require(p httpapi.Policy, next http.HandlerFunc) http.HandlerFunc {
	counted := func(w http.ResponseWriter, r *http.Request) {
		a.Metrics.HTTPRequest(r.Context(), nil)
		w.Header().Set("Cache-Control", "no-store") // next may override it
		next(w, r)
	}
	return a.Auth.Require(p, http.HandlerFunc(counted), a.fail).ServeHTTP
}

// members returns the default policy: rate-limited access for the community's users and their
// agents.
func (a *API) members(maxBody int) httpapi.Policy {
	return a.policy(maxBody, func(ctx context.Context, req request) (err error) {
		if err := a.Limiter.CheckHTTPRequest(req.limitKey(), time.Now()); err != nil {
			return err
		}
		req.Owner, err = a.Authz.Authorize(ctx, req.community, req.client, req.PubKey, req.Attestation, req.Consume)
		if err == nil && !req.Owner.IsZero() {
			agent := ratelimit.Agent{Community: req.community.ID, Key: req.PubKey, Owner: req.Owner}
			err = a.Limiter.CheckAgentRequest(agent, time.Now())
		}
		if err != nil {
			return err
		}
		if err := req.client.CheckPersonRequest(req.sender(), time.Now()); err != nil {
			return err
		}
		return a.Limiter.CheckQuota(req.community.ID, quota.ReqRate, time.Now())
	})
}

func (a *API) policy(maxBody int, authorize func(context.Context, request) error) httpapi.Policy {
	return httpapi.Policy{MaxBody: maxBody, Authorize: func(ctx context.Context, req *httpapi.Request) error {
		return authorize(ctx, a.newRequest(ctx, req))
	}}
}

// serve authenticates r and responds with the result of handle as JSON.
func (a *API) serve(
	w http.ResponseWriter, r *http.Request, p httpapi.Policy, handle func(context.Context, request) (any, error),
) {
	var result any
	err := a.Auth.Do(w, r, p, func(ctx context.Context, req *httpapi.Request) (err error) {
		result, err = handle(ctx, a.newRequest(ctx, req))
		return err
	})
	a.reply(w, r, result, err)
}

// reply responds with result, or with err if it is not nil.
func (a *API) reply(w http.ResponseWriter, r *http.Request, result any, err error) {
	if err == nil {
		err = a.Auth.Respond(w, r, result)
	}
	if err != nil {
		a.fail(w, r, err)
		return
	}
	a.Metrics.HTTPRequest(r.Context(), nil)
}

func (a *API) fail(w http.ResponseWriter, r *http.Request, err error) {
	if fault.ReasonOf(err) == fault.InternalFault {
		a.Log.LogAttrs(r.Context(), slog.LevelError, "HTTP request failed",
			slog.String("route", r.Pattern), slog.Any(telemetry.KeyError, err))
	}
	a.Metrics.HTTPRequest(r.Context(), err)
	if e := fault.From(err); e.Reason == fault.Restricted && strings.HasSuffix(e.Message, authz.ErrNotMember.Message) {
		// Buzz's apps show their access-denied page for this code.
		httpapi.WriteJSON(w, http.StatusForbidden, map[string]string{"error": "relay_membership_required", "message": e.Message})
		return
	}
	httpapi.Fail(w, err)
}

// decodeMessage returns the client-facing text of an error from package wire.
func decodeMessage(err error) string {
	if e, ok := errors.AsType[*wire.DecodeError](err); ok {
		return e.Msg
	}
	return err.Error()
}
