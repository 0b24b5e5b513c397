package agent

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

// provider describes a model API. The same variables configure the harness and the program, but the program's
// values refer to the proxy.
type provider struct {
	name                     string
	keyVariable, urlVariable string
	defaultURL               string
	// version is the part of the path that the provider's own SDK adds to the URL.
	version string
	// header carries the key, after scheme.
	header, scheme string
}

var (
	anthropic = provider{
		name: "anthropic", keyVariable: "ANTHROPIC_API_KEY", urlVariable: "ANTHROPIC_BASE_URL",
		defaultURL: "https://api.anthropic.com", version: "/v1", header: "X-Api-Key",
	}
	openAI = provider{
		name: "openai", keyVariable: "OPENAI_API_KEY", urlVariable: "OPENAI_BASE_URL",
		defaultURL: "https://api.openai.com/v1", header: "Authorization", scheme: "Bearer ",
	}
	google = provider{
		name: "google", keyVariable: "GEMINI_API_KEY", urlVariable: "GOOGLE_GEMINI_BASE_URL",
		defaultURL: "https://generativelanguage.googleapis.com", version: "/v1beta", header: "X-Goog-Api-Key",
	}
	allProviders = []provider{anthropic, openAI, google}
)

// inference matches the paths to which a program may post. The rest of an API, such as stored files, is shared
// by everything that uses the key.
var inference = regexp.MustCompile(`^/(v1/messages(/count_tokens)?|responses(/compact)?|chat/completions|` +
	`v1(beta)?/models/[\w.-]+:(generateContent|streamGenerateContent|countTokens))$`)

const (
	maxModelErrorBytes = 64 << 10
	// maxModelCalls limits a turn's concurrent calls, and so the calls by which it can exceed a budget.
	maxModelCalls = 4
)

// modelQueries are all that the programs send. Others, and hidingHeaders, can remove the count from a response.
var (
	modelQueries = []string{"", "beta=true", "alt=sse"}
	// modelHeaders are the only ones that reach a provider. Others could hide the count of tokens, or tell a
	// gateway to send the owner's key elsewhere.
	modelHeaders = []string{
		"Accept", "User-Agent", "Anthropic-Version", "Anthropic-Beta", "Openai-Beta", "X-App", "X-Goog-Api-Client",
	}
)

// model is a provider for which the owner has a key.
type model struct {
	provider
	url *url.URL
	key string
}

// findModels reads the keys that a program can use. A known program needs one, unless it has its own login.
func findModels(p program, env map[string]string, hasLogin bool) (models []model, err error) {
	var variables []string
	for _, offered := range p.providers {
		variables = append(variables, offered.keyVariable)
		m := model{provider: offered, key: strings.TrimSpace(env[offered.keyVariable])}
		if m.key == "" {
			continue
		}
		m.url, err = url.Parse(cmp.Or(env[m.urlVariable], m.defaultURL))
		if err != nil || m.url.Host == "" {
			return nil, fmt.Errorf("%s must be a URL such as %s", m.urlVariable, m.defaultURL)
		}
		models = append(models, m)
	}
	if len(models) == 0 && p.isKnown() && !hasLogin {
		return nil, fmt.Errorf("%s needs a model key; set %s", p.name, strings.Join(variables, " or "))
	}
	return models, nil
}

// rejectsKey reports whether a response says that the key is invalid. Google says so with status 400. It
// removes the key from other errors, which could quote the request.
func (m model) rejectsKey(response *http.Response) bool {
	if response.StatusCode < http.StatusBadRequest {
		return false
	}
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxModelErrorBytes)) // a part will do
	response.Body.Close()
	response.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(m.key), []byte("KEY"))))
	response.Header.Del("Content-Length")
	return response.StatusCode == http.StatusUnauthorized || bytes.Contains(body, []byte(`"API_KEY_INVALID"`))
}

// serveModel forwards inference requests with the owner's key, and counts their tokens.
func (p *proxy) serveModel(m model) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		isInference := inference.MatchString(r.URL.Path) && slices.Contains(modelQueries, r.URL.RawQuery)
		if !hasHeader(r, m.header, m.scheme+p.secret) || !isInference {
			http.Error(w, "the harness forwards only a turn's inference requests", http.StatusForbidden)
			return
		}
		if p.modelCalls.Acquire(r.Context(), 1) != nil {
			panic(http.ErrAbortHandler)
		}
		defer p.modelCalls.Release(1)
		body, err := p.readInference(w, r, m)
		if err == nil {
			err = p.checkBudget(r.Context())
		}
		if err != nil {
			// A program would retry after most other statuses, or take them for a problem with its login.
			http.Error(w, "the harness refused the request: "+err.Error(), http.StatusBadRequest)
			return
		}
		p.callModel(w, r, m, body)
	}
}

func (p *proxy) readInference(w http.ResponseWriter, r *http.Request, m model) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxInferenceBytes))
	if err == nil {
		body, err = requireUsage(r.URL.Path, body)
	}
	if err != nil || p.host.AllowProviderTools {
		return body, err
	}
	if err := checkInference(m.provider, body); err != nil {
		notice := p.host.secrets.apply(fmt.Sprintf("Blocked %v in a request to the model.", err))
		p.work.block(notice + " The agent's owner can allow it with --allow-provider-tools.")
		return nil, fmt.Errorf("%w needs --allow-provider-tools", err)
	}
	return body, nil
}

func (p *proxy) callModel(w http.ResponseWriter, r *http.Request, m model, body []byte) {
	isFree := strings.HasSuffix(r.URL.Path, "/count_tokens") || strings.HasSuffix(r.URL.Path, ":countTokens")
	call := &modelCall{work: p.work, requestBytes: int64(len(body))}
	var isSent atomic.Bool
	defer func() {
		if isSent.Load() && !isFree {
			call.settle()
		}
	}()
	upstream := p.forward(m.url, p.host.toInternet, http.Header{
		m.header: {m.scheme + m.key}, "Content-Type": {"application/json"},
	})
	upstream.ModifyResponse = func(response *http.Response) error {
		if !m.rejectsKey(response) {
			return call.meter(response)
		}
		call.isSettled = true
		// Some programs would retry for minutes.
		err := fmt.Errorf("the model's provider rejected the key; my owner must check %s", m.keyVariable)
		p.fail(err)
		return err
	}
	// The call lasts as long as the turn, even if the program hangs up, because the count comes last.
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)() //nolint:contextcheck // the turn outlasts the request
	r = r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { isSent.Store(true) }}))
	maps.DeleteFunc(r.Header, func(name string, _ []string) bool { return !slices.Contains(modelHeaders, name) })
	setBody(r, body)
	upstream.ServeHTTP(w, r)
}

// configureModels points the program at the proxy.
func (h *host) configureModels(l *launch, c *container) {
	for _, m := range h.models {
		l.env[m.urlVariable] = c.proxyURL() + "/" + m.name
		l.env[m.keyVariable] = c.proxy.secret
	}
}
