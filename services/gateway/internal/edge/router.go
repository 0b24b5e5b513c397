package edge

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/quota"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
	"github.com/apiary-relay/apiary/services/gateway/internal/operatorapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

// wildcards restricts the values of the path wildcards with these names. Other values get 404.
var wildcards = map[string]*regexp.Regexp{
	"blob": regexp.MustCompile(`^[0-9a-f]{64}(\.[0-9A-Za-z.]{1,32})?$`), // SHA-256 and extension (BUD-01)
	"code": regexp.MustCompile(`^[\w.-]{1,128}$`),                       // invite code
}

// Router dispatches requests by host, path and method. It must not be modified while serving.
type Router struct {
	// TrustForwardedHost takes the host from the last X-Forwarded-Host value.
	TrustForwardedHost bool
	// TrustedProxies lists the networks whose X-Forwarded-For header is trusted.
	TrustedProxies []netip.Prefix
	// PathPrefix is the relay's public path, or "". Requests may arrive with or without it.
	PathPrefix string
	// AllowedOrigins lists the other websites that may use localhost. See [ValidOrigin].
	AllowedOrigins []string
	// Operator receives all requests to the operator hosts.
	Operator *operatorapi.API
	// Draining is closed when load balancers must stop sending requests. It may be nil.
	Draining <-chan struct{}

	Directory *Directory
	Limiter   *ratelimit.Limiter
	Log       *slog.Logger
	Metrics   *metrics.Metrics

	mux      http.ServeMux
	paths    map[string]methods
	proxyLog proxyLog
}

// Handle registers h on every community's hosts. pattern is a method and an http.ServeMux path,
// such as "GET /invite/{code}". GET also matches HEAD. The router applies the per-IP and
// per-community limits, adds CORS headers and answers preflight requests. Handlers can call
// [CommunityFrom] and [httpapi.CallerFrom].
func (rt *Router) Handle(pattern string, h http.HandlerFunc) {
	if rt.paths == nil {
		rt.paths = make(map[string]methods)
		rt.mux.HandleFunc("/", notFound)
	}
	// The mux sees only paths. Otherwise "GET /{blob}" would capture GET requests for POST routes.
	method, route, _ := strings.Cut(pattern, " ")
	if rt.paths[route] == nil {
		rt.paths[route] = methods{}
		rt.mux.Handle(route, rt.paths[route])
	}
	rt.paths[route][method] = h
	if method == http.MethodGet {
		rt.paths[route][http.MethodHead] = h
	}
}

// lookup is the result of resolving a request's host.
type lookup struct {
	community *Community
	mark      uint64 // position of the revocation log before the lookup
}

type lookupKey struct{}

// CommunityFrom returns the community of a request that a Router has dispatched.
func CommunityFrom(ctx context.Context) *Community { return ctx.Value(lookupKey{}).(lookup).community }

// lingerTimeout is how long an unused request body is discarded after the response.
const lingerTimeout = time.Second

// ServeHTTP implements http.Handler.
func (rt *Router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength == 0 {
		rt.dispatch(w, r)
		return
	}
	// Without this header, net/http waits for an unused body before it responds. Packages httpauth and
	// httpproxy remove it once they have read the body.
	w.Header().Set("Connection", "close")
	rt.dispatch(w, r)
	if w.Header().Get("Connection") == "close" {
		// Closing during an upload would reset the connection before the client reads the response.
		rc := http.NewResponseController(w)
		_ = rc.Flush()
		_ = rc.SetReadDeadline(time.Now().Add(lingerTimeout))
		_, _ = io.Copy(io.Discard, r.Body)
	}
}

func (rt *Router) dispatch(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	if rt.serveProbe(w, r) {
		return
	}
	rt.inspectProxy(r)
	r = rt.stripPrefix(r)
	host, err := rt.host(r)
	if err != nil || path.Clean("/"+r.URL.Path) != r.URL.Path { // the mux would redirect an unclean path
		notFound(w, r)
		return
	}
	caller := httpapi.Caller{Scheme: "http", Host: host, PathPrefix: rt.PathPrefix, IP: clientAddr(r, rt.TrustedProxies)}
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" {
		caller.Scheme = "https"
	}
	network := caller.Network()
	slot, err := rt.Limiter.BeginRequest(network, time.Now())
	if err != nil {
		rt.Metrics.IPRejected(ctx)
		rateLimited(w, err)
		return
	}
	defer slot.Release()
	if rt.Operator.OwnsHost(host) {
		rt.Operator.ServeHTTP(w, r.WithContext(httpapi.WithCaller(ctx, caller)))
		return
	}
	if !rt.allowsOrigin(r, host) {
		rt.Metrics.Upgrade(ctx, metrics.OutcomeBlocked)
		httpapi.Error(w, http.StatusForbidden, "this website may not use localhost; add it to --gateway.allowed-origins")
		return
	}

	mark := rt.Directory.revocations.Mark()
	c, err := rt.Directory.Resolve(httpapi.WithCaller(ctx, caller), host)
	switch {
	case errors.Is(err, ErrNoCommunity) && isInfoRequest(r):
		c = &Community{}
	case errors.Is(err, ErrNoCommunity):
		rt.Metrics.Upgrade(ctx, metrics.OutcomeUnknownHost)
		notFound(w, r)
		return
	case err != nil:
		rt.Log.LogAttrs(ctx, slog.LevelWarn, "community lookup failed", slog.Any(telemetry.KeyError, err))
		rt.Metrics.Upgrade(ctx, metrics.OutcomeUnavailable)
		unavailable(w)
		return
	case c.Blocks(caller.IP):
		rt.Metrics.Upgrade(ctx, metrics.OutcomeBlocked)
		httpapi.Error(w, http.StatusForbidden, "forbidden")
		return
	}
	// Anyone can exhaust this quota, so it must not keep members from connecting.
	if r.Method != http.MethodGet || r.URL.Path != "/" || !isUpgrade(r) {
		if err := rt.Limiter.CheckQuota(c.ID, quota.HTTPRate, time.Now()); err != nil {
			rateLimited(w, err)
			return
		}
	}
	caller.Community = tenant.ID(c.ID)
	caller.Hosts = c.Hosts
	caller.Closed = c.Closed
	ctx = context.WithValue(httpapi.WithCaller(ctx, caller), lookupKey{}, lookup{c, mark})
	rt.mux.ServeHTTP(w, r.WithContext(ctx))
}

// serveProbe answers a load balancer's health check, and reports whether r was one. The paths are
// those of Buzz. A check names no community and must not be rate limited.
func (rt *Router) serveProbe(w http.ResponseWriter, r *http.Request) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	switch r.URL.Path {
	case "/health", "/_liveness":
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = io.WriteString(w, "ok") // fails only if the client disconnected
	case "/_readiness":
		select {
		case <-rt.Draining:
			httpapi.WriteJSON(w, http.StatusServiceUnavailable, map[string]string{"status": "shutting_down"})
		default:
			httpapi.WriteJSON(w, http.StatusOK, map[string]string{"status": "ready"})
		}
	default:
		return false
	}
	return true
}

// stripPrefix returns r without the path prefix.
func (rt *Router) stripPrefix(r *http.Request) *http.Request {
	if rt.PathPrefix == "" || !strings.HasPrefix(r.URL.Path+"/", rt.PathPrefix+"/") {
		return r
	}
	r = r.Clone(r.Context())
	r.URL.Path = cmp.Or(strings.TrimPrefix(r.URL.Path, rt.PathPrefix), "/")
	r.URL.RawPath = strings.TrimPrefix(r.URL.RawPath, rt.PathPrefix)
	return r
}

// host returns the request's normalized host.
func (rt *Router) host(r *http.Request) (string, error) {
	host := r.Host
	if all := r.Header.Values("X-Forwarded-Host"); rt.TrustForwardedHost && len(all) > 0 {
		// The nearest proxy set the last value. The client could have forged earlier ones.
		last := all[len(all)-1]
		host = strings.TrimSpace(last[strings.LastIndexByte(last, ',')+1:])
	}
	return tenant.NormalizeHost(host)
}

// methods holds the handlers of one path, by HTTP method.
type methods map[string]http.HandlerFunc

func (m methods) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for name, valid := range wildcards {
		if v := r.PathValue(name); v != "" && !valid.MatchString(v) {
			notFound(w, r)
			return
		}
	}
	// dispatch has checked the origin, and no route uses cookies. "*" does not cover Authorization.
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Access-Control-Allow-Headers", "*, Authorization")
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, DELETE, OPTIONS")
	h.Set("Access-Control-Expose-Headers", "*")
	switch handler := m[r.Method]; {
	case handler != nil:
		handler(w, r)
	case r.Method == http.MethodOptions:
		h.Set("Access-Control-Max-Age", "86400")
		w.WriteHeader(http.StatusNoContent)
	default:
		h.Set("Allow", strings.Join(slices.Sorted(maps.Keys(m)), ", ")+", OPTIONS")
		httpapi.Error(w, http.StatusMethodNotAllowed, "method not allowed")
	}
}

func notFound(w http.ResponseWriter, _ *http.Request) {
	httpapi.Error(w, http.StatusNotFound, "not found")
}

// rateLimited responds with err and lets browsers read the Retry-After header.
func rateLimited(w http.ResponseWriter, err error) {
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.Header().Set("Access-Control-Expose-Headers", "*")
	httpapi.Fail(w, err)
}

func unavailable(w http.ResponseWriter) {
	httpapi.Fail(w, fault.New(fault.Overloaded, "temporarily unavailable"))
}
