package edge

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
)

// proxyMistakeTTL is how long a mistake is reported after the latest request that showed it.
const proxyMistakeTTL = time.Minute

// sharedAddressSpace (RFC 6598) is a common pod network that netip.Addr.IsPrivate does not cover.
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

// proxyMistakes lists the reverse proxy mistakes that a request can show. trusted reports whether
// the TCP peer is a trusted proxy, and trustHost is Router.TrustForwardedHost.
var proxyMistakes = [...]struct {
	shownBy         func(r *http.Request, trusted, trustHost bool) bool
	problem, remedy string
}{{
	func(r *http.Request, trusted, _ bool) bool {
		return !trusted && r.Header.Get("X-Forwarded-For") != ""
	},
	"sends X-Forwarded-For but is not trusted, so its clients share one rate limit",
	"If that is your HTTP proxy, add it to --gateway.trusted-proxies.",
}, {
	// The proxy's own health checks open no WebSocket. A name under .invalid, as in apiary selftest, never
	// resolves to a proxy (RFC 6761).
	func(r *http.Request, trusted, _ bool) bool {
		proxied := r.Header.Get("Sec-Websocket-Key") != "" && !strings.HasSuffix(r.Host, ".invalid")
		return trusted && proxied && r.Header.Get("X-Forwarded-For") == ""
	},
	"is a trusted proxy but omits X-Forwarded-For, so its clients share one rate limit",
	"Make the proxy append the client's address to X-Forwarded-For.",
}, {
	func(r *http.Request, _, _ bool) bool {
		return r.Header.Get("Sec-Websocket-Key") != "" && r.Header.Get("Upgrade") == ""
	},
	"removes the Upgrade header, so WebSocket connections fail",
	"Make the proxy use HTTP/1.1 and forward the Upgrade and Connection headers.",
}, {
	func(r *http.Request, _, trustHost bool) bool {
		original := r.Header.Get("X-Forwarded-Host")
		return !trustHost && original != "" && original != r.Host
	},
	"rewrites the Host header, which selects the community, or forwards a client's X-Forwarded-Host",
	"Make the proxy preserve Host and overwrite X-Forwarded-Host.",
}}

// proxyLog holds the latest occurrence of each entry in proxyMistakes.
type proxyLog [len(proxyMistakes)]atomic.Pointer[proxyRequest]

type proxyRequest struct {
	peer netip.Addr
	time time.Time
}

// inspectProxy records the mistakes that r shows and logs the first occurrence of each. It ignores
// untrusted public addresses, so that an attacker cannot have one recommended as a trusted proxy.
func (rt *Router) inspectProxy(r *http.Request) {
	peer := clientAddr(r, nil)
	trusted := within(peer, rt.TrustedProxies)
	if !trusted && !peer.IsPrivate() && !peer.IsLoopback() && !sharedAddressSpace.Contains(peer) {
		return
	}
	var problems []string
	for i, mistake := range proxyMistakes {
		if mistake.shownBy(r, trusted, rt.TrustForwardedHost) && rt.proxyLog[i].Swap(&proxyRequest{peer, time.Now()}) == nil {
			problems = append(problems, peer.String()+" "+mistake.problem+". "+mistake.remedy)
		}
	}
	if len(problems) > 0 {
		rt.Log.LogAttrs(r.Context(), slog.LevelWarn, "reverse proxy is misconfigured", slog.Any("problems", problems))
	}
}

// DiagnoseProxy is a clusterstatus.Probe that reports the proxy mistakes seen in the last minute.
func (rt *Router) DiagnoseProxy(context.Context) (found []*clusterstatus.Finding, _ error) {
	for i, mistake := range proxyMistakes {
		if r := rt.proxyLog[i].Load(); r != nil && time.Since(r.time) < proxyMistakeTTL {
			found = append(found, clusterstatus.Warning(r.peer.String()+" "+mistake.problem, mistake.remedy))
		}
	}
	return found, nil
}
