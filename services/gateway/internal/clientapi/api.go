// Package clientapi authenticates every HTTP request as its route in package api declares, and handles
// the gateway's own operations: publishing, queries, read positions and MCP.
package clientapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/accesslog"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/loginqueue"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/overload"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
	"github.com/apiary-relay/apiary/services/gateway/internal/replay"
	"github.com/apiary-relay/apiary/services/gateway/internal/submit"
)

// maxResponse is the maximum size of a query response in bytes.
const maxResponse = 4 << 20

// Config holds the API's limits.
type Config struct {
	// Wire limits events and filters. Wire.Frame is the maximum size of a body that contains them.
	Wire wire.Limits
	// Timeout limits a request once its body has arrived.
	Timeout time.Duration
	// MaxRequests limits the requests that are authenticated or handled concurrently.
	MaxRequests int
	// MaxLimit and DefaultLimit apply to a filter's limit field.
	MaxLimit, DefaultLimit int
	// OperatorKeys holds the keys that may call the operator's routes.
	OperatorKeys map[nostr.PubKey]bool
}

// Deps holds the API's dependencies. All are required.
type Deps struct {
	Log        *slog.Logger
	Metrics    *metrics.Metrics
	AccessLog  *accesslog.Recorder
	LoginQueue *loginqueue.Queue
	Overload   *overload.Detector
	Authz      *authz.Authorizer
	Limiter    *ratelimit.Limiter
	Queries    *query.Executor
	Publisher  *submit.Publisher
	Tokens     ingestv1.TokenServiceClient
	Replays    *replay.Guard
	Reads      ingestv1.ReadServiceClient
	// Backends reaches the other services' internal ports. Only ingest and search must be present.
	Backends map[api.Service]http.RoundTripper
}

// API provides the handlers to mount on an edge.Router.
type API struct {
	Deps
	// Mux holds the handlers of the gateway's own routes.
	Mux *httpapi.Mux
	// Router serves the requests that tools make. The caller must set it before serving.
	Router http.Handler

	cfg Config
	// Operators have their own Authenticator, so that the communities' load cannot lock them out.
	members, operators   *httpapi.Authenticator
	toolCalls, toolWaits *limit.Shares
}

// New returns an API. The caller must add the gateway's raw routes to its Mux.
func New(cfg Config, deps Deps) *API {
	cfg.Wire.Filters = nostrpb.MaxFilters // Buzz's apps send one filter per channel
	meter := deps.Metrics.Meter()
	a := &API{
		Deps: deps, cfg: cfg,
		members:   httpapi.NewAuthenticator(deps.Tokens, cfg.MaxRequests, cfg.Timeout, meter),
		operators: httpapi.NewAuthenticator(deps.Tokens, cfg.MaxRequests, cfg.Timeout, meter),
		toolCalls: limit.NewShares(meter, "gateway.tool-calls", toolCalls),
		toolWaits: limit.NewShares(meter, "gateway.tool-waits", toolWaits),
	}
	a.members.Observe = deps.AccessLog.HTTP
	a.operators.Observe = deps.AccessLog.HTTP
	a.Mux = httpapi.NewMux(httpapi.Config{
		Service: api.Gateway, Log: deps.Log, Meter: meter, MaxResponses: cfg.MaxRequests, Gate: a.check,
		Observe: deps.Metrics.HTTPRequest,
	})
	a.Mux.Handle(api.PublishEvent, a.publish)
	a.Mux.Handle(api.QueryEvents, a.query)
	a.Mux.Handle(api.CountEvents, a.count)
	a.Mux.Handle(api.SearchText, a.searchText)
	a.Mux.Handle(api.CompleteID, a.completeID)
	a.Mux.Handle(api.GetHistory, a.history)
	a.Mux.Handle(api.GetUnread, a.unread)
	a.Mux.Handle(api.MarkRead, a.markRead)
	a.Mux.Handle(api.ReportBlob, a.reportBlob)
	a.Mux.Handle(api.Manage, a.manage)
	a.Mux.Handle(api.GetCaller, getCaller)
	a.Mux.HandleRaw(a.mcpHandler(), api.CallMCP)
	a.Mux.Handle(api.GetResourceMetadata, resourceMetadata)
	a.Mux.Handle(api.GetOAuthMetadata, oauthMetadata)
	a.Mux.HandleRaw(openConsent, api.OpenConsent)
	a.Mux.HandleRaw(signInCallback, api.SignInCallback)
	a.Mux.HandleRaw(a.slackUpload(), api.UploadSlackFile)
	return a
}

func getCaller(_ context.Context, c httpapi.Caller, _ api.Empty) (api.CallerKey, error) {
	return api.CallerKey{PubKey: c.PubKey}, nil
}

// request is a caller with their community and rate limiter.
type request struct {
	httpapi.Caller
	community authz.Community
	client    *ratelimit.Client
}

func (a *API) newRequest(ctx context.Context, c httpapi.Caller) request {
	client := a.Limiter.Client(c.IP, time.Now())
	if credential, ok := ctx.Value(credentialKey{}).(*authz.Credential); ok && c.Grant.IsTurn() {
		client.Asker = credential.Person
	}
	return request{c, edge.CommunityFrom(ctx).Community, client}
}

func (r request) principal() *commonv1.Principal {
	return &commonv1.Principal{Pubkeys: [][]byte{r.PubKey[:]}}
}

func (r request) limitKey() ratelimit.Caller {
	return ratelimit.Caller{Community: r.community.ID, Key: r.PubKey, Asker: r.client.Asker}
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

// decodeMessage returns the client-facing text of an error from package wire.
func decodeMessage(err error) string {
	if e, ok := errors.AsType[*wire.DecodeError](err); ok {
		return e.Msg
	}
	return err.Error()
}
