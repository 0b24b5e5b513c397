package agent

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

// "make chaos NAME=agents" runs the real programs, and makes many more attempts to escape.

//nolint:forbidigo // the test binary stands in for apiary
func TestMain(m *testing.M) {
	if status, isHelper := helper.Main(context.Background(), os.Args); isHelper {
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
		Apiary:  self, Data: t.TempDir(), Sandbox: "none", MaxThreadBytes: 10 << 20,
		Stderr: io.Discard, Log: discard, Meter: noop.Meter{},
		Environ: []string{"PATH=/usr/bin:/bin", "OPENAI_API_KEY=real-key", "APIARY_TOKEN=real-token", "GH=real-login"},
	}
}

func startHost(t *testing.T, cfg Config) (*host, error) {
	t.Helper()
	h, err := newHost(cfg, nil)
	if err != nil {
		return nil, err
	}
	h.relay = startRelay(t, nil)
	return h, h.selfTest(t.Context())
}

func startTestContainer(t *testing.T, h *host, dir *thread, w *work) *container {
	t.Helper()
	turn := &api.Turn{ID: "turn", Fingerprint: testChannel, Branch: testBranch}
	c, err := h.startContainer(t.Context(), dir, newProxy(h, turn, w, nil, nil))
	require.NoError(t, err)
	t.Cleanup(c.close)
	return c
}

// runScript runs a shell script in place of a thread's program, and saves the files. The output ends with what a
// reply would say about its pushes.
func runScript(t *testing.T, h *host, key, script string) (output string, w *work) {
	t.Helper()
	dir := openThread(t, h.store, key)
	defer dir.close()
	w = &work{}
	c := startTestContainer(t, h, dir, w)
	defer c.close()
	require.NoError(t, h.configure(t.Context(), c, api.TurnClaim{Name: "Helper", Turn: c.proxy.turn}))
	return runIn(t, c, dir, script), w
}

// runIn runs a script in a container that has been configured.
func runIn(t *testing.T, c *container, dir *thread, script string) string {
	t.Helper()
	stream, err := c.Start(t.Context(), c.startDir, []string{"/bin/sh", "-c", "exec 2>&1\n" + script}, c.env)
	require.NoError(t, err)
	text, err := io.ReadAll(stream)
	require.NoError(t, err)
	status, err := c.Wait(t.Context())
	require.NoError(t, err)
	require.Equal(t, "exit status 0", status, string(text))
	changes := c.describeChanges(t.Context(), c.proxy.work.pushed())
	require.NoError(t, c.save(t.Context(), dir, c.proxy.host.MaxThreadBytes))
	return string(text) + changes + c.describeDeletions()
}

func TestHost_AsksWithoutASandboxOrWithASecret(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		isSandboxed bool
		ask         string
		secrets     []string
		want        bool
	}{
		{true, "auto", nil, false},
		{true, "auto", []string{"GH"}, true},
		{true, "always", nil, true},
		{false, "auto", nil, true},
		{false, "never", nil, false},
	} {
		require.Equal(t, tt.want, Config{Ask: tt.ask, Secrets: tt.secrets}.asks(tt.isSandboxed), tt)
	}
}

func TestHost_ExplainsMistakes(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Config){
		"or pass --sandbox none":     func(c *Config) { c.Sandbox = "no-such-engine" },
		"name claude, codex":         func(c *Config) { c.Command = []string{"no-such-program"} },
		"must be HOST or HOST:PORT":  func(c *Config) { c.AllowHosts = []string{"https://example.com"} },
		`"gİthub.com" must be HOST`:  func(c *Config) { c.AllowHosts = []string{"gİthub.com"} },
		"do not pass OPENAI_API_KEY": func(c *Config) { c.Env = []string{"OPENAI_API_KEY"} },
		"do not pass GIT_TOKEN_A":    func(c *Config) { c.Secrets = []string{"GIT_TOKEN_A=12345678"} },
		"set GIT_TOKEN_MY_GIT_CO":    func(c *Config) { c.Repositories = []string{"https://my-git.co/a=" + testChannel} },
		"must be like feature/":      func(c *Config) { c.BranchPrefix = "a/../b" },
		"--model works only for":     func(c *Config) { c.Model = "local" },
		"the variable is not set":    func(c *Config) { c.Secrets = []string{"MISSING"} },
		"cannot set hostNetwork": func(c *Config) {
			c.Sandbox = "kubernetes"
			c.PodSpec = map[string]any{"hostNetwork": true}
		},
	} {
		cfg := scriptConfig(t, "")
		change(&cfg)
		_, err := startHost(t, cfg)
		require.ErrorContains(t, err, want)
	}
	_, err := findModels(knownPrograms[0], nil, false)
	require.ErrorContains(t, err, "set ANTHROPIC_API_KEY")
}

func TestHost_ReportsTheVersionAndRefusesAnOldOne(t *testing.T) {
	t.Parallel()
	start := func(version string) (*host, error) {
		cfg := scriptConfig(t, "")
		cfg.Command[2] = `read _; echo '{"id":1,"result":{"protocolVersion":1,"agentInfo":{"name":"a","version":"` +
			version + `"}}}'; read _`
		h, err := newHost(cfg, nil)
		require.NoError(t, err)
		h.program = knownPrograms[0]
		h.program.command = cfg.Command
		return h, h.selfTest(t.Context())
	}
	_, err := start("0.49.0")
	require.ErrorContains(t, err, `claude has version "0.49.0", and needs `+knownPrograms[0].version)
	h, err := start("10.0.0")
	require.NoError(t, err)
	require.Equal(t, "claude 10.0.0", h.status.Program)
}

func TestKnownPrograms_MatchTheImage(t *testing.T) {
	t.Parallel()
	data := repo.ReadFile(t, "deploy/agent/package.json")
	var pinned struct {
		Dependencies map[string]string `json:"dependencies"`
	}
	require.NoError(t, json.Unmarshal(data, &pinned))
	for _, p := range knownPrograms {
		require.Equal(t, p.version, pinned.Dependencies[p.npm], p.name)
	}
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
