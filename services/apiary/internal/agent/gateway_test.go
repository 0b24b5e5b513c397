package agent

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
)

func TestProxy_SendsTheHeadersThatAGatewayNeeds(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		path string
		env  []string
		want map[string]string
	}{
		{messagesPath, nil, map[string]string{"Authorization": "", "X-Api-Key": ""}},
		{
			messagesPath,
			[]string{"ANTHROPIC_AUTH_TOKEN=real-token", "ANTHROPIC_CUSTOM_HEADERS=X-Team: a, b\nX-Key: Bearer real-header"},
			map[string]string{
				"Authorization": "Bearer real-token", "X-Api-Key": "", "X-Team": "a, b", "X-Key": "Bearer real-header",
			},
		},
		{
			responsePath,
			[]string{"CODEX_API_KEY=real-token", "OPENAI_PROJECT=shop"},
			map[string]string{"Authorization": "Bearer real-token", "Openai-Project": "shop"},
		},
		{
			googlePath,
			[]string{"GEMINI_API_KEY=real-key", "GEMINI_API_KEY_AUTH_MECHANISM=bearer", "GEMINI_CLI_CUSTOM_HEADERS=A:1,2, B: 3"},
			map[string]string{"Authorization": "Bearer real-key", "A": "1,2", "B": "3"},
		},
	} {
		headers := make(chan http.Header, 1)
		gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			headers <- r.Header
			http.Error(w, fmt.Sprint(r.Header), http.StatusServiceUnavailable)
		}))
		t.Cleanup(gateway.Close)
		cfg := scriptConfig(t, "")
		cfg.Environ = tt.env
		for _, p := range allProviders {
			cfg.Environ = append(cfg.Environ, p.urlVariable+"="+gateway.URL)
		}
		p, _ := startProxy(t, cfg)
		response := post(p, tt.path, p.secret, "{}")
		require.Equal(t, http.StatusServiceUnavailable, response.Code)
		require.NotContains(t, response.Body.String(), "real-")
		require.Contains(t, p.work.snapshot().Tools[0].Title, "responded with status 503")
		sent := <-headers
		for name, value := range tt.want {
			require.Equal(t, value, sent.Get(name), name)
		}
	}
}

func TestConfigure_NamesTheModelForEachProgram(t *testing.T) {
	t.Parallel()
	const name = "openai/gpt-oss-20b"
	for i, want := range [][]string{
		{"ANTHROPIC_MODEL=" + name, "ANTHROPIC_DEFAULT_HAIKU_MODEL=" + name, "ANTHROPIC_DEFAULT_OPUS_MODEL=large"},
		{`CODEX_CONFIG={"model":"` + name + `","own":1}`},
		{"GEMINI_MODEL=" + name},
		{`OPENCODE_CONFIG_CONTENT={"model":"compatible/` + name + `",`},
	} {
		known := knownPrograms[i]
		cfg := scriptConfig(t, "")
		cfg.Command = []string{known.name}
		cfg.Model = name
		cfg.Env = []string{`CODEX_CONFIG={"own":1}`}
		cfg.Environ = []string{
			cfg.Environ[0], []provider{anthropic, openAI, google, openAI}[i].urlVariable + "=http://localhost:8080",
			"ANTHROPIC_DEFAULT_OPUS_MODEL=large", "ANTHROPIC_CUSTOM_HEADERS=X-Key: real-key",
		}
		h, err := newHost(cfg, nil)
		require.NoError(t, err)
		h.engine, err = h.newEngine(t.Context())
		require.NoError(t, err)
		output, _ := runScript(t, h, "a", "env")
		require.NotContains(t, output, "real-")
		for _, entry := range want {
			require.Contains(t, output, entry)
		}
	}
}

func TestCheckModelName_NeedsTheProviderIfThereAreSeveral(t *testing.T) {
	t.Parallel()
	cfg := scriptConfig(t, "")
	cfg.Command = []string{"opencode"}
	cfg.Environ = append(cfg.Environ, "GEMINI_API_KEY=key")
	cfg.Model = "large"
	_, err := newHost(cfg, nil)
	require.ErrorContains(t, err, "as in openai/large")
	cfg.Model = "google/large"
	_, err = newHost(cfg, nil)
	require.NoError(t, err)
}

func TestProxy_EndsTheTurnIfTheModelStaysUnreachable(t *testing.T) {
	t.Parallel()
	h, err := newHost(scriptConfig(t, ""), nil)
	require.NoError(t, err)
	call := func(t *testing.T, outage time.Duration) (failure error) {
		t.Helper()
		start := time.Now()
		h.toInternet = transportFunc(func(*http.Request) (*http.Response, error) {
			if time.Since(start) < outage {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			return httptest.NewRecorder().Result(), nil
		})
		p := newProxy(h, &api.Turn{}, &work{}, func(err error) { failure = err }, func(context.Context) error { return nil })
		p.ctx = t.Context()
		request := httptest.NewRequestWithContext(p.ctx, http.MethodPost, "/responses", strings.NewReader("{}"))
		p.callModel(httptest.NewRecorder(), request, h.models[0], []byte("{}"))
		require.Less(t, time.Since(start)+dialTimeout, time.Minute)
		return failure
	}
	synctest.Test(t, func(t *testing.T) {
		require.NoError(t, call(t, 10*time.Second))
		require.EqualError(t, call(t, time.Hour),
			"the model's server cannot be reached (connection refused); my owner must check it and OPENAI_BASE_URL")
	})
}
