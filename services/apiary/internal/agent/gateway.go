package agent

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// This file reads the variables with which each program, on a laptop, reaches its provider or a gateway (ADR 168).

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
	// tokenVariable is another source of the key, which is then sent as a bearer token.
	tokenVariable string
	// headersVariable has further headers, as NAME: VALUE.
	headersVariable string
}

//nolint:gosec // the names of variables
var (
	anthropic = provider{
		name: "anthropic", keyVariable: "ANTHROPIC_API_KEY", urlVariable: "ANTHROPIC_BASE_URL",
		defaultURL: "https://api.anthropic.com", version: "/v1", header: "X-Api-Key",
		tokenVariable: "ANTHROPIC_AUTH_TOKEN", headersVariable: "ANTHROPIC_CUSTOM_HEADERS",
	}
	openAI = provider{
		name: "openai", keyVariable: "OPENAI_API_KEY", urlVariable: "OPENAI_BASE_URL",
		defaultURL: "https://api.openai.com/v1", header: "Authorization", scheme: "Bearer ",
		tokenVariable: "CODEX_API_KEY", headersVariable: "OPENAI_CUSTOM_HEADERS",
	}
	google = provider{
		name: "google", keyVariable: "GEMINI_API_KEY", urlVariable: "GOOGLE_GEMINI_BASE_URL",
		defaultURL: "https://generativelanguage.googleapis.com", version: "/v1beta", header: "X-Goog-Api-Key",
		headersVariable: "GEMINI_CLI_CUSTOM_HEADERS",
	}
	allProviders = []provider{anthropic, openAI, google}
)

var (
	// modelSetting matches the harness's variables that the program gets as they are. None holds a secret.
	modelSetting = regexp.MustCompile(`^(ANTHROPIC_(\w+_)?MODEL|GEMINI_MODEL|GOOGLE_GENAI_API_VERSION|` +
		`CLAUDE_CODE_(SUBAGENT_MODEL|DISABLE_EXPERIMENTAL_BETAS|MAX_(CONTEXT|OUTPUT)_TOKENS)|DISABLE_PROMPT_CACHING)$`)
	// geminiHeaderStart matches the comma before a header. A value can have commas too.
	geminiHeaderStart = regexp.MustCompile(`,\s*([^,:]+:)`)
)

// isCredential reports whether a variable can hold a secret for the provider.
func (p provider) isCredential(name string) bool {
	return name != "" && slices.Contains([]string{p.keyVariable, p.tokenVariable, p.headersVariable}, name)
}

// model is a provider for which the owner has a key or a URL.
type model struct {
	provider
	url *url.URL
	// headers are added to each request. secrets has the keys and the other values among them.
	headers http.Header
	secrets mask
	// keySource is the variable that the key is from, or should be.
	keySource string
}

// isCustom reports whether the owner has named a gateway or a server in place of the provider.
func (m model) isCustom() bool { return strings.TrimSuffix(m.url.String(), "/") != m.defaultURL }

// findModels reads the keys that a program can use. A known program needs one, unless it has its own login, or the URL
// of a server that may need none.
func findModels(p program, env map[string]string, hasLogin bool) (models []model, err error) {
	var keys, urls []string
	for _, offered := range p.providers {
		keys = append(keys, offered.keyVariable)
		urls = append(urls, offered.urlVariable)
		m, err := readModel(offered, env)
		if err != nil {
			return nil, err
		}
		if strings.TrimSpace(env[m.keySource]) != "" || m.isCustom() && !hasLogin {
			models = append(models, m)
		}
	}
	if len(models) == 0 && p.isKnown() && !hasLogin {
		return nil, fmt.Errorf("%s needs a model key; set %s, or %s for your own server", p.name,
			strings.Join(keys, " or "), strings.Join(urls, " or "))
	}
	return models, nil
}

func readModel(p provider, env map[string]string) (m model, err error) {
	m = model{provider: p, headers: http.Header{"Content-Type": {"application/json"}}, keySource: p.keyVariable}
	m.url, err = url.Parse(cmp.Or(env[p.urlVariable], p.defaultURL))
	if err != nil || m.url.Host == "" || m.url.Scheme != "http" && m.url.Scheme != "https" {
		return m, fmt.Errorf("%s must be a URL such as %s", p.urlVariable, p.defaultURL)
	}
	add := func(name, scheme, value string) {
		if value = strings.TrimSpace(value); value != "" {
			m.headers.Set(name, scheme+value)
			m.secrets = m.secrets.with(value).with(strings.TrimPrefix(value, "Bearer "))
		}
	}
	add(p.header, p.scheme, env[p.keyVariable])
	if token := env[p.tokenVariable]; token != "" {
		m.keySource = p.tokenVariable
		add("Authorization", "Bearer ", token)
	}
	headers := env[p.headersVariable]
	switch p {
	case openAI:
		add("Openai-Organization", "", cmp.Or(env["OPENAI_ORGANIZATION"], env["OPENAI_ORG_ID"]))
		add("Openai-Project", "", cmp.Or(env["OPENAI_PROJECT"], env["OPENAI_PROJECT_ID"]))
	case google:
		headers = geminiHeaderStart.ReplaceAllString(headers, "\n$1")
		if env["GEMINI_API_KEY_AUTH_MECHANISM"] == "bearer" {
			add("Authorization", "Bearer ", env[p.keyVariable])
		}
	}
	for line := range strings.Lines(strings.TrimSpace(headers)) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if !ok || !httpguts.ValidHeaderFieldName(name) { // the error does not quote the line, which can have a secret
			return m, fmt.Errorf("each header in %s must be like NAME: VALUE", p.headersVariable)
		}
		add(name, "", value)
	}
	if key := strings.TrimSpace(env[m.keySource]); key != "" {
		m.secrets = append(m.secrets, key) // however short it is
	}
	return m, nil
}

// checkModelName returns an error if the harness cannot tell the program which model to use.
func (h *host) checkModelName() error {
	switch {
	case h.Model == "":
	case !h.program.isKnown():
		return errors.New("--model works only for claude, codex, gemini and opencode; pass your program's setting with --env")
	case len(h.models) > 1:
		if _, _, ok := splitModelName(h.models, h.Model); !ok {
			return fmt.Errorf("several providers are set, so --model must name one, as in %s/%s", h.models[0].name, h.Model)
		}
	}
	return nil
}

// splitModelName returns the provider that has a model, and its own name for it. The name on a gateway can
// start with anything, as in openai/gpt-oss-20b.
func splitModelName(models []model, name string) (_ model, own string, ok bool) {
	for _, m := range models {
		own, hasPrefix := strings.CutPrefix(name, m.name+"/")
		switch {
		case len(models) == 1 && m.isCustom():
			return m, name, true
		case len(models) == 1 || hasPrefix:
			return m, own, true
		}
	}
	return model{}, name, false
}

// configureModels points the program at the proxy.
func (h *host) configureModels(l *launch, c *container) {
	for _, m := range h.models {
		l.set(m.urlVariable, c.proxyURL()+"/"+m.name)
		l.set(m.keyVariable, c.proxy.secret)
	}
	for name, value := range h.outer {
		if _, isPassed := h.passed[name]; !isPassed && modelSetting.MatchString(name) {
			l.env[name] = value
		}
	}
}
