package agent

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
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

const maxModelErrorBytes = 64 << 10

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
