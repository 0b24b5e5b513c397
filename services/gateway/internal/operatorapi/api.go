// Package operatorapi implements the HTTP API for provisioning communities. It is served only on
// the operator hosts and requires a NIP-98 token from an operator key. Errors have the form
// {"error": message, "code": code}.
package operatorapi

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/webapp"
)

// maxBody is the maximum request body in bytes. It fits 63 aliases of 261 bytes and a description.
const maxBody = 64 << 10

// Deps holds the API's dependencies. All except App, Audit and Status are required.
type Deps struct {
	Log       *slog.Logger
	Metrics   *metrics.Metrics
	Directory ingestv1.DirectoryServiceClient
	Listing   searchv1.DirectoryServiceClient
	App       *webapp.App
	// Auth must not be shared with other APIs, so that their load cannot lock operators out.
	Auth *httpapi.Authenticator
	// Audit serves the relay-wide audit log.
	Audit *rpc.Peers
	// Status collects the state of the cluster.
	Status *clusterstatus.Reporter
}

// API is the operator API's http.Handler.
type API struct {
	Deps
	keys  map[nostr.PubKey]bool
	hosts []string
	mux   http.ServeMux
}

// operations holds the handlers of one path by HTTP method. Their results are sent as JSON.
type operations map[string]func(ctx context.Context, r *http.Request, body []byte) (any, error)

// New returns an API for the given operator keys and normalized hosts.
func New(keys map[nostr.PubKey]bool, hosts []string, deps Deps) *API {
	a := &API{Deps: deps, keys: keys, hosts: hosts}
	for path, ops := range map[string]operations{
		"":              {http.MethodGet: a.listOwned, http.MethodPost: a.createCommunity},
		"/all":          {http.MethodGet: a.listAll},
		"/availability": {http.MethodGet: a.availability},
		"/archive":      {http.MethodPost: a.archiveCommunity},
		"/unarchive":    {http.MethodPost: a.unarchiveCommunity},
		"/transfer":     {http.MethodPost: a.transferCommunity},
		"/delete":       {http.MethodPost: a.deleteCommunity},
		"/aliases":      {http.MethodPost: a.addAlias, http.MethodDelete: a.removeAlias},
		"/release":      {http.MethodPost: a.releaseHost},
	} {
		a.mux.HandleFunc("/operator/communities"+path, func(w http.ResponseWriter, r *http.Request) { a.serve(w, r, ops) })
	}
	if deps.Status != nil {
		a.mux.HandleFunc("/operator/status", func(w http.ResponseWriter, r *http.Request) {
			a.serve(w, r, operations{http.MethodGet: a.status})
		})
	}
	if deps.Audit != nil {
		audit := httpapi.NewProxy(deps.Audit, deps.Log)
		a.mux.Handle("GET /audit/{resource}", a.Auth.Require(httpapi.Policy{CheckKey: a.checkKey}, audit, a.fail))
	}
	notFound := func(w http.ResponseWriter, _ *http.Request) { httpapi.Error(w, http.StatusNotFound, "not found") }
	a.mux.HandleFunc("GET /{$}", deps.App.Page(notFound))
	a.mux.HandleFunc("GET /assets/{file...}", deps.App.ServeAsset)
	a.mux.HandleFunc("/", notFound)
	return a
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	caller := httpapi.CallerFrom(r.Context())
	caller.Hosts = a.hosts // a token signed for a community's host is not valid here
	a.mux.ServeHTTP(w, r.WithContext(httpapi.WithCaller(r.Context(), caller)))
}

func (a *API) serve(w http.ResponseWriter, r *http.Request, ops operations) {
	op, ok := ops[r.Method]
	if !ok {
		w.Header().Set("Allow", strings.Join(slices.Sorted(maps.Keys(ops)), ", "))
		httpapi.WriteJSON(w, http.StatusMethodNotAllowed, problem{Error: "method not allowed", Code: "method_not_allowed"})
		return
	}
	var result any
	policy := httpapi.Policy{MaxBody: maxBody, CheckKey: a.checkKey}
	err := a.Auth.Do(w, r, policy, func(ctx context.Context, req *httpapi.Request) (err error) {
		result, err = op(rpc.WithOperator(ctx, req.PubKey), r, req.Body)
		return err
	})
	a.Metrics.HTTPRequest(r.Context(), err)
	if err != nil {
		a.fail(w, r, err)
		return
	}
	httpapi.WriteJSON(w, http.StatusOK, result)
}

func (a *API) checkKey(key nostr.PubKey) error {
	if !a.keys[key] {
		return fault.New(fault.Restricted, "actor not authorized: not a relay operator")
	}
	return nil
}

// problem is the body of an error response. Code is stable and machine-readable.
type problem struct {
	Error string `json:"error"`
	Code  string `json:"code"`
	// MaxCommunities is set when an owner has reached its quota.
	MaxCommunities uint32 `json:"max_communities_per_owner,omitempty"`
	*pendingArchive
}

// pendingArchive describes a community that was archived without the gateways being notified.
type pendingArchive struct {
	Propagation string `json:"propagation"`
	archiveResponse
}

// problemError is an error that adds fields to the response.
type problemError struct {
	cause   *fault.Error
	problem problem
}

func (e *problemError) Error() string { return e.cause.Error() }

func (e *problemError) Unwrap() error { return e.cause }

func (a *API) fail(w http.ResponseWriter, r *http.Request, err error) {
	reason := fault.ReasonOf(err)
	if reason == fault.InternalFault {
		a.Log.LogAttrs(r.Context(), slog.LevelError, "operator request failed",
			slog.String("route", r.Pattern), slog.Any(telemetry.KeyError, err))
	}
	var p problem
	if detailed, ok := errors.AsType[*problemError](err); ok {
		p = detailed.problem
	}
	p.Error = fault.Message(err)
	p.Code = errorCode(reason, p.Error)
	httpapi.WriteJSON(w, httpapi.PrepareError(w.Header(), err), p)
}

// errorCode returns the code for a reason. A conflict carries its own code as the message's prefix.
func errorCode(reason fault.Reason, message string) string {
	if code, _, ok := strings.Cut(message, ": "); ok && reason == fault.Exists {
		return code
	}
	switch reason {
	case fault.Exists:
		return "already_exists"
	case fault.Invalid:
		return "invalid"
	case fault.AuthRequired:
		return "unauthorized"
	case fault.Restricted:
		return "forbidden"
	case fault.NotFound:
		return "not_found"
	case fault.Overloaded, fault.Timeout, fault.Conflict:
		return "unavailable"
	default:
		return "internal"
	}
}

// parseOwner parses a hex or npub public key.
func parseOwner(text, field string) ([]byte, error) {
	key, err := nip19.ParsePubKey(text)
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, field+" must be a public key", err)
	}
	return key[:], nil
}

// refOf refers to a community by id, or by host if id is empty.
func refOf(id, host string) *ingestv1.CommunityRef {
	if id != "" {
		return &ingestv1.CommunityRef{By: &ingestv1.CommunityRef_Uuid{Uuid: id}}
	}
	return &ingestv1.CommunityRef{By: &ingestv1.CommunityRef_Host{Host: host}}
}

// OwnsHost reports whether host, with or without its port, is an operator host.
func (a *API) OwnsHost(host string) bool {
	normal, err := tenant.NormalizeHost(host)
	return err == nil && slices.ContainsFunc(tenant.Candidates(normal), func(name string) bool {
		return slices.Contains(a.hosts, name)
	})
}

// validateHosts rejects hosts that are reserved, malformed or not normalized.
func (a *API) validateHosts(hosts ...string) error {
	for _, host := range hosts {
		if a.OwnsHost(host) {
			return fault.New(fault.Exists, "host_taken: the host is reserved for the operator API")
		}
		if err := tenant.ValidateHost(host); err != nil {
			return fault.Wrap(fault.Invalid, "malformed host: use the normalized_host returned by /availability", err)
		}
	}
	return nil
}
