package agent

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/acp-go-sdk"
	"golang.org/x/net/netutil"
	"golang.org/x/sync/semaphore"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

const (
	// mcpName is the name under which an agent knows the relay's MCP server.
	mcpName        = "apiary"
	maxConnections = 256
	maxHeaderBytes = 64 << 10
	// idleTimeout frees the connections that a program keeps for reuse.
	idleTimeout = 10 * time.Minute

	// These limit the requests for which the proxy adds a credential, and so may hold a body. The others wait.
	maxRequests       = 16
	requestsPerSecond = 10
	requestBurst      = 300
)

// proxy is one turn's only way out of its container. It adds the turn's credential to requests for the relay,
// adds the owner's key or token to those for a model or a Git host, and opens tunnels to the allowed hosts.
type proxy struct {
	host *host
	// secret keeps other users from the helper's port, if there is no container. It is worthless anywhere else.
	secret string
	turn   *api.Turn
	work   *work
	// fail ends the turn.
	fail func(error)
	// checkBudget returns nil once the relay knows the tokens used so far, and lets the turn go on.
	checkBudget func(context.Context) error

	// hasTools is set once the relay's MCP server has answered the program.
	hasTools   atomic.Bool
	modelCalls *semaphore.Weighted
	reading    sync.Mutex
	requests   *semaphore.Weighted
	rate       *limit.Bucket
	// ctx ends with the turn. close ends it, and waits for the requests. serve sets both.
	ctx   context.Context
	close func()
}

func newProxy(h *host, turn *api.Turn, w *work, fail func(error), checkBudget func(context.Context) error) *proxy {
	return &proxy{
		host: h, secret: api.TokenPrefix + rand.Text(), turn: turn, work: w, fail: fail, checkBudget: checkBudget,
		modelCalls: semaphore.NewWeighted(maxModelCalls), requests: semaphore.NewWeighted(maxRequests),
		rate: limit.NewBucket(requestsPerSecond, requestBurst),
	}
}

// serve accepts a container's connections in the background. The caller must call close.
func (p *proxy) serve(ctx context.Context, listener net.Listener) {
	ctx, cancel := context.WithCancel(ctx)
	p.ctx = ctx
	server := &http.Server{
		Handler: p.routes(), ReadHeaderTimeout: time.Minute, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    slog.NewLogLogger(p.host.Log.Handler(), slog.LevelDebug),
	}
	p.close = sync.OnceFunc(func() {
		cancel()
		_ = server.Close() // nothing is left to flush
		_ = p.requests.Acquire(context.WithoutCancel(ctx), maxRequests)
	})
	go func() { _ = server.Serve(netutil.LimitListener(listener, maxConnections)) }()
}

func (p *proxy) routes() http.HandlerFunc {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		p.refuse(w, r, http.StatusNotFound, "the harness does not serve this request")
	})
	mux.Handle(api.CallMCP.Path(), p.authorize(http.HandlerFunc(p.serveMCP)))
	for _, server := range p.gitHosts() {
		mux.Handle(server.path, p.authorize(server.handler))
	}
	for _, m := range p.host.models {
		mux.Handle("POST /"+m.name+"/", http.StripPrefix("/"+m.name, p.serveModel(m)))
	}
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodConnect:
			p.authorize(http.HandlerFunc(p.serveTunnel)).ServeHTTP(w, r)
		case r.URL.RawPath != "": // the server behind could read an escaped dot or slash as another route
			p.refuse(w, r, http.StatusBadRequest, "the path has unnecessary escapes")
		default:
			p.throttle(w, r, mux)
		}
	}
}

// throttle keeps a turn from using up the harness's memory, or the rate limits that the owner's credentials have.
func (p *proxy) throttle(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if p.requests.Acquire(r.Context(), 1) != nil {
		panic(http.ErrAbortHandler)
	}
	defer p.requests.Release(1)
	if wait := p.rate.Spend(1, time.Now()); wait > 0 && !lifecycle.Sleep(r.Context(), wait) {
		panic(http.ErrAbortHandler)
	}
	next.ServeHTTP(w, r)
}

// refuse logs a request that the proxy does not serve. It adds no step, because programs probe for optional routes.
func (p *proxy) refuse(w http.ResponseWriter, r *http.Request, status int, reason string) {
	p.host.Log.InfoContext(r.Context(), "request refused", slog.String("reason", reason),
		slog.String("request", fmt.Sprintf("%.200s", p.host.secrets.apply(r.Method+" "+r.RequestURI))))
	http.Error(w, reason, status)
}

func (p *proxy) authorize(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !hasHeader(r, "Authorization", "Bearer "+p.secret) {
			// Status 401 would make an MCP client start an OAuth flow.
			p.refuse(w, r, http.StatusForbidden, "no turn is running for this caller")
			return
		}
		next.ServeHTTP(w, r)
	}
}

func hasHeader(r *http.Request, name, value string) bool {
	return subtle.ConstantTimeCompare([]byte(r.Header.Get(name)), []byte(value)) == 1
}

// forward returns a handler that sends requests to target, with the headers that credentials sets.
func (p *proxy) forward(target *url.URL, via http.RoundTripper, credentials http.Header) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Transport: via,
		ErrorLog:  slog.NewLogLogger(p.host.Log.Handler(), slog.LevelDebug),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Header.Del("Accept-Encoding") // the transport then decompresses the response
			r.Out.Header.Del("Upgrade")         // another protocol would bypass the proxy's checks
			maps.Copy(r.Out.Header, credentials)
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil {
				p.host.Log.WarnContext(r.Context(), "proxy request failed", slog.Any("error", err))
			}
			http.Error(w, "the harness cannot reach "+target.Host, http.StatusBadGateway)
		},
	}
}

func (p *proxy) toRelay() *httputil.ReverseProxy {
	return p.forward(p.host.relayURL, p.host.toRelay, http.Header{"Authorization": {"Bearer " + p.turn.Token}})
}

// serveRelaysGit reports the requests that the relay refuses. Git prints a refused ref itself, with status 200.
func (p *proxy) serveRelaysGit(w http.ResponseWriter, r *http.Request) {
	relay := p.toRelay()
	relay.ModifyResponse = func(response *http.Response) error { //nolint:contextcheck // it uses the request's
		status := response.StatusCode
		if status != http.StatusForbidden && status != http.StatusNotFound {
			return nil
		}
		_, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/git/"), "/")
		p.reportGitError(r.Context(),
			refusal(fmt.Sprintf("The relay refused a Git request for %.100q.", p.host.secrets.apply(name))))
		return nil
	}
	relay.ServeHTTP(w, r)
}

func (p *proxy) serveMCP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(api.CallMCP.MaxBody)))
	if err != nil {
		p.refuse(w, r, http.StatusRequestEntityTooLarge, err.Error())
		return
	}
	setBody(r, []byte(p.host.secrets.apply(string(body))))
	relay := p.toRelay()
	relay.ModifyResponse = func(response *http.Response) error {
		p.hasTools.CompareAndSwap(false, response.StatusCode == http.StatusOK)
		return nil
	}
	relay.ServeHTTP(w, r)
}

func setBody(r *http.Request, body []byte) {
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.ContentLength = int64(len(body))
	r.TransferEncoding = nil
}

// proxyURL is the proxy's address for the program.
func (c *container) proxyURL() string { return "http://" + c.Proxy }

// mcpServer describes the relay's MCP server. Every agent supports stdio, and some support HTTP.
func (c *container) mcpServer(supported acp.McpCapabilities) acp.McpServer {
	if supported.Http {
		return acp.McpServer{Http: &acp.McpServerHttpInline{
			Type: "http", Name: mcpName, Url: c.proxyURL() + api.CallMCP.Path(),
			Headers: []acp.HttpHeader{{Name: "Authorization", Value: "Bearer " + c.proxy.secret}},
		}}
	}
	return acp.McpServer{Stdio: &acp.McpServerStdio{
		Name: mcpName, Command: c.Executable, Args: []string{helper.MCPArg, c.proxyURL()},
		Env: []acp.EnvVariable{{Name: helper.SecretVariable, Value: c.proxy.secret}},
	}}
}
