package agent

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/sandbox"
)

// "make chaos NAME=agents" runs the real programs, and makes many more attempts to escape.

//nolint:forbidigo // the test binary stands in for apiary
func TestMain(m *testing.M) {
	if status, isHelper := sandbox.Main(context.Background(), os.Args); isHelper {
		os.Exit(status)
	}
	m.Run()
}

// scriptConfig describes an agent that responds to initialize, and then runs a shell script.
func scriptConfig(t *testing.T, script string) Config {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	return Config{
		Command: []string{"sh", "-c", `read _; echo '{"id":1,"result":{"protocolVersion":1}}'; ` + script + "\nread _"},
		Apiary:  self, Data: t.TempDir(), Sandbox: "auto", Log: discard,
		Environ: []string{"PATH=/usr/bin:/bin", "OPENAI_API_KEY=real-key", "APIARY_TOKEN=real-token", "GH=real-login"},
	}
}

func startHost(t *testing.T, cfg Config) (*host, error) {
	t.Helper()
	h, err := newHost(cfg, nil)
	if err != nil {
		return nil, err
	}
	return h, h.selfTest(t.Context())
}

func TestHost_AsksWithoutASandboxOrWithASecret(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		sandbox, ask string
		secrets      []string
		want         bool
	}{
		{"auto", "auto", nil, sandbox.Available() != nil},
		{"auto", "auto", []string{"GH"}, true},
		{"auto", "always", nil, true},
		{"none", "auto", nil, true},
		{"none", "never", nil, false},
	} {
		cfg := scriptConfig(t, "")
		cfg.Sandbox = tt.sandbox
		cfg.Ask = tt.ask
		cfg.Secrets = tt.secrets
		h, err := startHost(t, cfg)
		require.NoError(t, err)
		require.Equal(t, tt.want, h.status.Asks, tt)
	}
}

func TestHost_ExplainsMistakes(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Config){
		"can write outside its directory": func(c *Config) { c.Sandbox = "env" },
		"did not run the command":         func(c *Config) { c.Sandbox = "true" },
		"name claude, codex":              func(c *Config) { c.Command = []string{"no-such-program"} },
		"must be HOST or HOST:PORT":       func(c *Config) { c.AllowHosts = []string{"https://example.com"} },
		"do not pass OPENAI_API_KEY":      func(c *Config) { c.Env = []string{"OPENAI_API_KEY"} },
		"the variable is not set":         func(c *Config) { c.Secrets = []string{"MISSING"} },
	} {
		cfg := scriptConfig(t, "")
		change(&cfg)
		_, err := startHost(t, cfg)
		require.ErrorContains(t, err, want)
	}
	_, err := findModels(knownPrograms[0], nil, false)
	require.ErrorContains(t, err, "set ANTHROPIC_API_KEY")
}

func TestHost_AcceptsAWrapperThatConfines(t *testing.T) {
	t.Parallel()
	if err := sandbox.Available(); err != nil {
		t.Skip(err)
	}
	cfg := scriptConfig(t, "")
	cfg.Sandbox = fmt.Sprintf(`%s __sandbox {"Dir":"{dir}","Port":{port},"Read":[%q]}`, cfg.Apiary, cfg.Apiary)
	h, err := startHost(t, cfg)
	require.NoError(t, err)
	require.True(t, h.status.Sandboxed)
}

func TestHost_PassesNoCredential(t *testing.T) {
	t.Parallel()
	var env strings.Builder
	cfg := scriptConfig(t, "export -p >&2")
	cfg.Stderr = &env
	_, err := startHost(t, cfg)
	require.NoError(t, err)
	require.Contains(t, env.String(), "OPENAI_API_KEY=")
	require.NotContains(t, env.String(), "real-")
}

func TestProxy_AddsTheKeyOnlyToATurnsInference(t *testing.T) {
	t.Parallel()
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.URL.Path+" "+r.Header.Get("Authorization"))
	}))
	defer upstream.Close()
	cfg := scriptConfig(t, "")
	cfg.Environ = append(cfg.Environ, "OPENAI_BASE_URL="+upstream.URL+"/v1")
	h, err := newHost(cfg, nil)
	require.NoError(t, err)
	p, err := startProxy(t.Context(), h, "", nil)
	require.NoError(t, err)
	defer p.close()
	post := func(target, secret string) *httptest.ResponseRecorder {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, target, nil)
		request.Header.Set("Authorization", "Bearer "+secret)
		response := httptest.NewRecorder()
		p.routes()(response, request)
		return response
	}
	require.Equal(t, "/v1/responses Bearer real-key", post("/openai/responses", p.secret).Body.String())
	require.Equal(t, http.StatusForbidden, post("/openai/responses", "guess").Code)
	require.Equal(t, http.StatusForbidden, post("/openai/files", p.secret).Code)
	require.Equal(t, http.StatusProxyAuthRequired, post(upstream.URL+"/openai/responses", p.secret).Code)
}

func TestHost_KeepsTheProgramFromReadingItsLog(t *testing.T) {
	t.Parallel()
	terminal, err := os.CreateTemp(t.TempDir(), "")
	require.NoError(t, err)
	defer terminal.Close()
	_, err = terminal.WriteAt([]byte("password\n"), 0)
	require.NoError(t, err)
	cfg := scriptConfig(t, `read typed <&2; echo "got [$typed]" >&2`)
	cfg.Stderr = terminal
	_, err = startHost(t, cfg)
	require.NoError(t, err)
	output, err := os.ReadFile(terminal.Name())
	require.NoError(t, err)
	require.Contains(t, string(output), "got []")
}

func TestHost_ReservesThePortsThatGetCredentialsInPlaintext(t *testing.T) {
	t.Parallel()
	cfg := scriptConfig(t, "")
	cfg.Relay.URL = "http://localhost:3000"
	cfg.Environ = append(cfg.Environ, "OPENAI_BASE_URL=http://localhost:4000/v1", "ANTHROPIC_API_KEY=over-tls")
	h, err := newHost(cfg, nil)
	require.NoError(t, err)
	require.Equal(t, []uint16{3000, 4000}, h.plaintextPorts())
}

func TestHost_StartsAWrapperOutsideTheThread(t *testing.T) {
	t.Parallel()
	if err := sandbox.Available(); err != nil {
		t.Skip(err)
	}
	const report = `echo "$(pwd) $HOME" >&2`
	home := t.TempDir()
	require.NoError(t, os.WriteFile(home+"/confine", []byte(report+`; exec "$@"`), 0o600))
	var output strings.Builder
	cfg := scriptConfig(t, report)
	cfg.Stderr = &output
	cfg.Environ = append(cfg.Environ, "HOME="+home)
	cfg.Sandbox = fmt.Sprintf(`sh %s/confine %s __sandbox {"Dir":"{dir}","Port":{port},"Read":[%[2]q]}`, home, cfg.Apiary)
	_, err := startHost(t, cfg)
	require.NoError(t, err)
	require.Contains(t, output.String(), "/ "+home+"\n")
	require.Regexp(t, `/files/work .*/files/home\n`, output.String())
}
