package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coder/acp-go-sdk"
	"golang.org/x/net/netutil"

	"github.com/apiary-relay/apiary/pkg/api"
)

const (
	// mcpName is the name under which an agent knows the relay's MCP server.
	mcpName = "apiary"
	// gitHost stands for the relay in clone URLs. Git reaches it through http_proxy, so a checkout holds no
	// credential, and its remote stays valid when the next turn has another port.
	gitHost        = "relay.apiary.internal"
	proxyUser      = "agent"
	maxConnections = 256
	dialTimeout    = 30 * time.Second
)

// proxy is one turn's only way out of the sandbox. It adds the turn's credential to requests for the relay, adds
// the owner's key to those for a model, and is an HTTP proxy for the allowed hosts.
type proxy struct {
	host    *host
	address *net.TCPAddr
	// secret keeps the machine's other processes from using the port. It is worthless anywhere else.
	secret string
	token  string
	// fail ends the turn.
	fail func(error)
	// hasTools is set once the relay's MCP server has answered the program.
	hasTools atomic.Bool
	close    func()
}

// startProxy listens on a loopback port until close is called. token is the turn's credential.
func startProxy(ctx context.Context, h *host, token string, fail func(error)) (*proxy, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &proxy{
		host: h, address: listener.Addr().(*net.TCPAddr), secret: api.TokenPrefix + rand.Text(), token: token, fail: fail,
	}
	ctx, cancel := context.WithCancel(ctx)
	server := &http.Server{
		Handler: p.routes(), ReadHeaderTimeout: time.Minute, BaseContext: func(net.Listener) context.Context { return ctx },
	}
	p.close = func() {
		cancel()
		_ = server.Close() // nothing is left to flush
	}
	go func() { _ = server.Serve(netutil.LimitListener(listener, maxConnections)) }()
	return p, nil
}

func (p *proxy) url() string { return "http://" + p.address.String() }

func (p *proxy) routes() http.HandlerFunc {
	direct := http.NewServeMux()
	direct.HandleFunc(api.CallMCP.Path(), p.serveMCP)
	for _, m := range p.host.models {
		direct.Handle("POST /"+m.name+"/", http.StripPrefix("/"+m.name, p.serveModel(m)))
	}
	git := http.NewServeMux()
	git.Handle("/git/", p.toRelay())
	login := "Basic " + base64.StdEncoding.EncodeToString([]byte(proxyUser+":"+p.secret))
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Host == "" || r.URL.Host == p.address.String():
			direct.ServeHTTP(w, r)
		case !hasHeader(r, "Proxy-Authorization", login):
			w.Header().Set("Proxy-Authenticate", `Basic realm="apiary"`)
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.URL.Host == gitHost:
			git.ServeHTTP(w, r)
		default:
			p.serveHost(w, r)
		}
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
	return p.forward(p.host.relayURL, p.host.toRelay, http.Header{"Authorization": {"Bearer " + p.token}})
}

func (p *proxy) serveMCP(w http.ResponseWriter, r *http.Request) {
	if !hasHeader(r, "Authorization", "Bearer "+p.secret) {
		// Status 401 would make an MCP client start an OAuth flow.
		http.Error(w, "no turn is running for this caller", http.StatusForbidden)
		return
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(api.CallMCP.MaxBody)))
	if err != nil {
		http.Error(w, err.Error(), http.StatusRequestEntityTooLarge)
		return
	}
	call := p.host.secrets.apply(string(body))
	r.Body = io.NopCloser(strings.NewReader(call))
	r.ContentLength = int64(len(call))
	r.TransferEncoding = nil
	relay := p.toRelay()
	relay.ModifyResponse = func(response *http.Response) error {
		p.hasTools.CompareAndSwap(false, response.StatusCode == http.StatusOK)
		return nil
	}
	relay.ServeHTTP(w, r)
}

func (p *proxy) serveModel(m model) http.HandlerFunc {
	upstream := p.forward(m.url, p.host.toInternet, http.Header{m.header: {m.scheme + m.key}})
	upstream.ModifyResponse = func(response *http.Response) error {
		if !m.rejectsKey(response) {
			return nil
		}
		// Some programs would retry for minutes.
		err := fmt.Errorf("the model's provider rejected the key; my owner must check %s", m.keyVariable)
		p.fail(err)
		return err
	}
	return func(w http.ResponseWriter, r *http.Request) {
		if !hasHeader(r, m.header, m.scheme+p.secret) || !inference.MatchString(r.URL.Path) {
			http.Error(w, "the harness forwards only a turn's inference requests", http.StatusForbidden)
			return
		}
		r.Header.Del("Authorization")
		upstream.ServeHTTP(w, r)
	}
}

func (p *proxy) serveHost(w http.ResponseWriter, r *http.Request) {
	address := net.JoinHostPort(strings.ToLower(r.URL.Hostname()), cmp.Or(r.URL.Port(), "80"))
	switch {
	case !slices.Contains(p.host.allowed, address):
		p.host.Log.InfoContext(r.Context(), "host refused", slog.String("host", address))
		http.Error(w, "the agent's owner has not passed --allow-host "+address, http.StatusForbidden)
	case r.Method == http.MethodConnect:
		tunnel(w, r, address)
	default:
		p.forward(&url.URL{Scheme: "http", Host: r.URL.Host}, p.host.toInternet, nil).ServeHTTP(w, r)
	}
}

// tunnel serves a CONNECT request (RFC 9110, section 9.3.6) until either side closes or the turn ends.
func tunnel(w http.ResponseWriter, r *http.Request, address string) {
	remote, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(r.Context(), "tcp", address)
	if err != nil {
		http.Error(w, "the harness cannot reach "+address, http.StatusBadGateway)
		return
	}
	defer remote.Close()
	defer context.AfterFunc(r.Context(), func() { remote.Close() })()
	local, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer local.Close()
	fmt.Fprint(local, "HTTP/1.1 200 OK\r\n\r\n")
	go func() {
		_, _ = io.Copy(remote, buffered)
		remote.Close()
	}()
	_, _ = io.Copy(local, remote)
}

// environment returns the variables that point a program at the proxy.
func (p *proxy) environment() map[string]string {
	via := fmt.Sprintf("http://%s:%s@%s", proxyUser, p.secret, p.address)
	const local = "127.0.0.1,localhost,::1"
	env := map[string]string{
		"http_proxy": via, "https_proxy": via, "no_proxy": local,
		"HTTP_PROXY": via, "HTTPS_PROXY": via, "NO_PROXY": local,
	}
	for _, m := range p.host.models {
		env[m.urlVariable] = p.url() + "/" + m.name
		env[m.keyVariable] = p.secret
	}
	return env
}

// mcpServer describes the relay's MCP server. Every agent supports stdio, and some support HTTP.
func (p *proxy) mcpServer(supported acp.McpCapabilities) acp.McpServer {
	if supported.Http {
		return acp.McpServer{Http: &acp.McpServerHttpInline{
			Type: "http", Name: mcpName, Url: p.url() + api.CallMCP.Path(),
			Headers: []acp.HttpHeader{{Name: "Authorization", Value: "Bearer " + p.secret}},
		}}
	}
	return acp.McpServer{Stdio: &acp.McpServerStdio{
		Name: mcpName, Command: p.host.Apiary, Args: []string{"mcp", "--relay", p.url()},
		Env: []acp.EnvVariable{{Name: "APIARY_TOKEN", Value: p.secret}},
	}}
}
