package agent

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coder/acp-go-sdk"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
)

const (
	testSecret = `ghp_QQQQ/<"QQQQ">&QQQQ`
	// secretPart is in every form of testSecret except Base64.
	secretPart = "QQQQ"
)

func requireHidden(t *testing.T, sent any) {
	t.Helper()
	body, err := json.Marshal(sent)
	require.NoError(t, err)
	require.NotContains(t, string(body), secretPart)
}

func TestMask_HidesCommonEncodings(t *testing.T) {
	t.Parallel()
	secrets := mask{}.with(testSecret)
	remote := url.URL{Scheme: "https", User: url.UserPassword("bot", testSecret), Host: "git.example"}
	require.Equal(t, "https://bot:***@git.example", secrets.apply(remote.String()))
	require.Equal(t, "?token=***", secrets.apply("?token="+url.QueryEscape(testSecret)))
	for _, user := range []string{"a:", "ab:", "abc:"} {
		header := secrets.apply(base64.StdEncoding.EncodeToString([]byte(user + testSecret)))
		require.Contains(t, header, masked)
		require.Less(t, len(header), 16)
	}
}

func TestWork_MasksEveryReport(t *testing.T) {
	t.Parallel()
	w := work{secrets: mask{}.with(testSecret)}
	arguments, err := json.Marshal(map[string]string{"command": testSecret})
	require.NoError(t, err)
	// The middle of this output is left out, starting within the secret.
	long, err := json.Marshal(strings.Repeat("x", maxFieldBytes/2-10) + testSecret + strings.Repeat("x", maxFieldBytes))
	require.NoError(t, err)
	w.apply(acp.SessionUpdate{Plan: &acp.SessionUpdatePlan{Entries: []acp.PlanEntry{{Content: testSecret}}}})
	w.apply(acp.SessionUpdate{ToolCall: &acp.SessionUpdateToolCall{
		ToolCallId: "1", Title: testSecret, RawInput: arguments, RawOutput: long,
	}})
	w.apply(acp.UpdateAgentMessageText("The token is " + testSecret))

	requireHidden(t, w.snapshot())
	card := w.describe(acp.ToolCallUpdate{ToolCallId: "1"})
	requireHidden(t, []string{card.title, card.arguments, card.output})
	result, _ := w.result()
	require.Equal(t, "The token is ***", result.Text)
}

func TestWork_MasksASecretThatArrivesInParts(t *testing.T) {
	t.Parallel()
	w := work{secrets: mask{}.with(testSecret)}
	w.apply(acp.StartToolCall("1", "git remote -v"))
	for _, part := range strings.Split("origin "+testSecret+".", "") {
		delta, err := json.Marshal(map[string]any{
			"sessionUpdate": "tool_call_update", "toolCallId": "1",
			"_meta": map[string]any{"terminal_output_delta": map[string]string{"data": part}},
		})
		require.NoError(t, err)
		var update acp.SessionUpdate
		require.NoError(t, json.Unmarshal(delta, &update))
		w.apply(update)
		w.apply(acp.UpdateAgentMessageText(part))
		requireHidden(t, w.snapshot())
	}
	require.Equal(t, "origin ***.", w.snapshot().Text)
	require.Equal(t, "origin ***.", w.snapshot().Tools[0].Output)
}

func TestHost_MasksVariablesAndLoginFiles(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	const login = `{"refresh_token": "rt-0123456789.abcdefghij"}`
	require.NoError(t, os.WriteFile(filepath.Join(home, "login"), []byte(login), 0o600))
	cfg := scriptConfig(t, "")
	cfg.Environ = append(cfg.Environ, "HOME="+home)
	cfg.Env = []string{"STAGE=production"}
	cfg.Secrets = []string{"GH"}
	cfg.SecretFiles = []string{filepath.Join(home, "login")}
	h, err := newHost(cfg, nil)
	require.NoError(t, err)
	require.Equal(t, `production *** {"refresh_token": "***"}`, h.secrets.apply("production real-login "+login))

	cfg.Secrets = []string{"PIN=1234"}
	_, err = newHost(cfg, nil)
	require.ErrorContains(t, err, "cannot be masked")
}

func TestProxy_MasksCallsOfWorkspaceTools(t *testing.T) {
	t.Parallel()
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Write(body)
	}))
	defer relay.Close()
	cfg := scriptConfig(t, "")
	cfg.Relay.URL = relay.URL
	cfg.Secrets = []string{"GH"}
	p, _ := startProxy(t, cfg)
	response := post(p, api.CallMCP.Path(), p.secret, `{"text":"real-login"}`)
	require.JSONEq(t, `{"text":"***"}`, response.Body.String())
}

func TestHost_MasksItsLogAndThePrograms(t *testing.T) {
	t.Parallel()
	var log, stderr strings.Builder
	cfg := scriptConfig(t, `echo "remote: $GH" >&2`)
	cfg.Secrets = []string{"GH"}
	cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	cfg.Stderr = &stderr
	h, err := startHost(t, cfg)
	require.NoError(t, err)
	require.Equal(t, "program| remote: ***\n", stderr.String())

	h.Log.With(slog.String("turn", "real-login")).WarnContext(t.Context(), "turn failed",
		slog.Any("error", errors.New("denied: real-login")))
	require.Contains(t, log.String(), `turn=*** error="denied: ***"`)
}

func TestProgramLog_MasksASecretThatArrivesInParts(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := &programLog{out: &out, secrets: mask{}.with(testSecret)}
	for _, part := range strings.Split("ghp_ is in "+testSecret+".\n", "") {
		io.WriteString(log, part+"\r")
	}
	require.Equal(t, "program| ghp_ is in ***.\n", out.String())
}
