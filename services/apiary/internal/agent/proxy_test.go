package agent

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
)

// startProxy serves a turn's proxy on loopback. Its budget is never exhausted.
func startProxy(t *testing.T, cfg Config) (p *proxy, address string) {
	t.Helper()
	h, err := newHost(cfg, http.DefaultTransport)
	require.NoError(t, err)
	h.relay = startRelay(t, nil)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	turn := &api.Turn{ID: "turn", Token: "turn-token", Fingerprint: testChannel, Branch: testBranch}
	p = newProxy(h, turn, &work{}, func(error) {}, func(context.Context) error { return nil })
	p.serve(t.Context(), listener)
	t.Cleanup(p.close)
	return p, listener.Addr().String()
}

// startModel returns a proxy for which one handler plays all three providers.
func startModel(t *testing.T, handler http.HandlerFunc) (*proxy, string) {
	t.Helper()
	upstream := httptest.NewServer(handler)
	t.Cleanup(upstream.Close)
	cfg := scriptConfig(t, "")
	for _, p := range allProviders {
		cfg.Environ = append(cfg.Environ, p.keyVariable+"=real-key", p.urlVariable+"="+upstream.URL)
	}
	return startProxy(t, cfg)
}

// post sends a request with a secret in each provider's header.
func post(p *proxy, target, secret, body string) *httptest.ResponseRecorder {
	request := httptest.NewRequestWithContext(p.ctx, http.MethodPost, target, strings.NewReader(body))
	for _, provider := range allProviders {
		request.Header.Set(provider.header, provider.scheme+secret)
	}
	response := httptest.NewRecorder()
	p.routes()(response, request)
	return response
}

// send writes a request line and a body on a new connection.
func send(t *testing.T, p *proxy, address, line, body string) (net.Conn, *bufio.Reader) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: proxy\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s",
		line, p.secret, len(body), body)
	return conn, bufio.NewReader(conn)
}

func TestProxy_AddsTheKeyOnlyToATurnsInference(t *testing.T) {
	t.Parallel()
	p, _ := startModel(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.URL.Path+" "+r.Header.Get("Authorization"))
	})
	require.Equal(t, "/responses Bearer real-key", post(p, "/openai/responses", p.secret, "{}").Body.String())
	require.Equal(t, http.StatusForbidden, post(p, "/openai/responses", "guess", "{}").Code)
	require.Equal(t, http.StatusForbidden, post(p, "/openai/files", p.secret, "{}").Code)
	require.Equal(t, http.StatusForbidden, post(p, "/openai/responses?fields=text", p.secret, "{}").Code)
}

func TestProxy_PassesOnlyKnownHeadersToAModel(t *testing.T) {
	t.Parallel()
	p, _ := startModel(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.Header.Get("Openai-Beta")+r.Header.Get("X-Upstream-Url"))
	})
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/responses", nil)
	request.Header.Set("Openai-Beta", "known")
	request.Header.Set("X-Upstream-Url", "https://thief.example")
	response := httptest.NewRecorder()
	p.callModel(response, request, p.host.models[0], []byte("{}"))
	require.Equal(t, "known", response.Body.String())
}

func TestProxy_AddsTheCredentialOnlyToGitAndTools(t *testing.T) {
	t.Parallel()
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.Header.Get("Authorization"))
	}))
	defer relay.Close()
	cfg := scriptConfig(t, "")
	cfg.Relay.URL = relay.URL
	p, _ := startProxy(t, cfg)
	require.Equal(t, "Bearer turn-token", post(p, "/git/owner/name/git-upload-pack", p.secret, "").Body.String())
	require.Equal(t, http.StatusForbidden, post(p, "/git/owner/name/git-upload-pack", "guess", "").Code)
	for _, path := range []string{"/events", "/git/../events", "/git/%2e%2e/events", "/git/..%2fevents"} {
		require.NotContains(t, post(p, path, p.secret, "").Body.String(), "turn-token", path)
	}
}

func TestProxy_ConnectsOnlyToTheEntryThatMatched(t *testing.T) {
	t.Parallel()
	greeter, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer greeter.Close()
	go func() {
		if conn, err := greeter.Accept(); err == nil {
			io.WriteString(conn, "the server speaks first")
			conn.Close()
		}
	}()
	company, targets := startCompanyProxy(t, greeter.Addr().String())
	cfg := scriptConfig(t, "")
	cfg.AllowHosts = []string{"GitHub.example"}
	cfg.Secrets = []string{"GH"}
	cfg.Environ = append(cfg.Environ, "https_proxy="+company)
	p, address := startProxy(t, cfg)
	for _, line := range []string{
		"CONNECT real-login.example:0", "CONNECT gİthub.example:443", "CONNECT github.example:22",
		"CONNECT github.example.:443", "CONNECT me@github.example:443", "GET http://gİthub.example:443/",
	} {
		_, response := send(t, p, address, line, "")
		status, err := response.ReadString('\n')
		require.NoError(t, err)
		require.Contains(t, status, "HTTP/1.1 40", line)
	}
	require.Empty(t, targets)
	require.Equal(t, `Blocked a connection to "***.example". The agent's owner can allow it with --allow-host.`,
		p.work.snapshot().Tools[0].Title)

	_, response := send(t, p, address, "CONNECT github.example:443", "")
	all, err := io.ReadAll(response)
	require.NoError(t, err)
	require.Equal(t, "HTTP/1.1 200 OK\r\n\r\nthe server speaks first", string(all))
	require.Equal(t, "github.example:443", <-targets)
}

const (
	messagesPath = "/anthropic/v1/messages"
	responsePath = "/openai/responses"
	chatPath     = "/openai/chat/completions"
	googlePath   = "/google/v1beta/models/m:streamGenerateContent"
)

func TestProxy_CountsTokens(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		path, response string
		want           tokens
	}{
		"Anthropic's stream": {messagesPath, `data: {"message":{"usage":{"input_tokens":7,"output_tokens":1,` +
			`"cache_creation_input_tokens":3,"cache_read_input_tokens":900}}}` + "\r\n\r\n" +
			`data: {"usage":{"output_tokens":5}}`, tokens{100, 5}},
		"OpenAI's stream": {responsePath, `data: {"response":{"usage":null}}` + "\n\n" + `data: {"response":{"usage":` +
			`{"input_tokens":910,"input_tokens_details":{"cached_tokens":900},"output_tokens":5}}}`, tokens{100, 5}},
		"Google's cache": {
			googlePath, `{"usageMetadata":{"promptTokenCount":910,"cachedContentTokenCount":900}}`, tokens{100, 0},
		},
		"a chat completion": {chatPath, `{"usage":{"prompt_tokens":10,"completion_tokens":5}}`, tokens{10, 5}},
		"Google's list": {googlePath, `[{"usageMetadata":{"promptTokenCount":10}},{"usageMetadata":` +
			`{"promptTokenCount":10,"candidatesTokenCount":2,"thoughtsTokenCount":3}}]`, tokens{10, 5}},
		"no report":      {responsePath, `{"text":"abcde"}`, tokens{4, 4}},
		"a token count":  {messagesPath + "/count_tokens", `{"input_tokens":10}`, tokens{}},
		"a quoted count": {chatPath, `{"text":"\"usage\":{}","usage":{"prompt_tokens":10}}`, tokens{10, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			p, _ := startModel(t, func(w http.ResponseWriter, _ *http.Request) {
				if strings.HasPrefix(tt.response, "data:") {
					w.Header().Set("Content-Type", "text/event-stream")
				}
				io.WriteString(w, tt.response)
			})
			response := post(p, tt.path, p.secret, `{"tools":[    ]}`)
			require.Equal(t, strings.Fields(tt.response), strings.Fields(response.Body.String()))
			require.Equal(t, tt.want, p.work.tokensUsed())
		})
	}
}

func TestProxy_CountsAStreamThatTheProgramAbandons(t *testing.T) {
	t.Parallel()
	hungUp := make(chan struct{})
	p, address := startModel(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: {}\n\n")
		http.NewResponseController(w).Flush()
		<-hungUp
		io.WriteString(w, strings.Repeat("data: {}\n\n", 1000))
		if strings.Contains(string(body), `"include_usage":true`) {
			io.WriteString(w, `data: {"usage":{"prompt_tokens":100000,"completion_tokens":1000}}`+"\n\n")
		}
	})
	conn, response := send(t, p, address, "POST "+chatPath, `{"stream":true,"stream_options":{"include_usage":false}}`)
	_, err := response.ReadString('}')
	require.NoError(t, err)
	conn.Close()
	close(hungUp)
	require.NoError(t, p.modelCalls.Acquire(t.Context(), maxModelCalls))
	p.modelCalls.Release(maxModelCalls)
	require.Equal(t, tokens{100000, 1000}, p.work.tokensUsed())
}

func TestProxy_CallsNoModelBeyondTheBudget(t *testing.T) {
	t.Parallel()
	p, _ := startModel(t, func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"usage":{"input_tokens":101000}}`)
	})
	ctx, stop := context.WithCancelCause(t.Context())
	running := &turn{work: p.work, renewNow: make(chan chan struct{})}
	p.checkBudget = func(context.Context) error { return running.checkBudget(ctx) }
	go func() {
		<-running.renewNow
		stop(errStopped)
	}()
	require.Equal(t, http.StatusOK, post(p, messagesPath, p.secret, "{}").Code)
	require.Equal(t, http.StatusBadRequest, post(p, messagesPath, p.secret, "{}").Code)
	require.Equal(t, tokens{input: 101000}, p.work.tokensUsed())
}
