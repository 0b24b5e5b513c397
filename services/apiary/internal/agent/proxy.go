package agent

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// mcpName is the name under which an agent knows the relay's MCP server.
const mcpName = "apiary"

// proxy forwards one process's requests from a loopback port to the relay, with the credential of its
// current turn. ACP configures MCP servers once per session, but a session has many turns.
type proxy struct {
	url string
	// secret keeps the machine's other processes from using the port.
	secret string
	// token is the turn's credential, or nil between turns.
	token    atomic.Pointer[string]
	server   *http.Server
	upstream *client.HTTPClient
}

func startProxy(ctx context.Context, relay sdk.Config) (*proxy, error) {
	target, err := url.Parse(relay.URL)
	if err != nil {
		return nil, err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &proxy{
		url: "http://" + listener.Addr().String(), secret: api.TokenPrefix + rand.Text(), upstream: client.NewHTTP(relay),
	}
	forward := &httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport:    p.upstream.Unauthenticated().Transport,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	p.server = &http.Server{Handler: p.authorize(forward), ReadHeaderTimeout: time.Minute}
	go func() { _ = p.server.Serve(listener) }() // until close
	return p, nil
}

func (p *proxy) authorize(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		token := p.token.Load()
		known := subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+p.secret)) == 1
		if !known || token == nil {
			// Status 401 would make an MCP client start an OAuth flow.
			http.Error(w, "no turn is running for this caller", http.StatusForbidden)
			return
		}
		r.Header.Set("Authorization", "Bearer "+*token)
		next.ServeHTTP(w, r)
	}
}

// mcpServer describes the relay's MCP server. Every agent supports stdio, and some support HTTP.
func (p *proxy) mcpServer(supported acp.McpCapabilities, apiary string) acp.McpServer {
	if supported.Http {
		return acp.McpServer{Http: &acp.McpServerHttpInline{
			Type: "http", Name: mcpName, Url: p.url + "/mcp",
			Headers: []acp.HttpHeader{{Name: "Authorization", Value: "Bearer " + p.secret}},
		}}
	}
	return acp.McpServer{Stdio: &acp.McpServerStdio{
		Name: mcpName, Command: apiary, Args: []string{"mcp", "--relay", p.url},
		Env: []acp.EnvVariable{{Name: "APIARY_TOKEN", Value: p.secret}},
	}}
}

func (p *proxy) close() {
	_ = p.server.Close() // nothing is left to flush
	p.upstream.Close()
}
