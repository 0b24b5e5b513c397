package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/coder/acp-go-sdk"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
)

// tools/interop tests the harness with a real relay. These tests cover what it cannot trigger reliably.

var discard = slog.New(slog.DiscardHandler)

// startScript starts an agent that responds to initialize, and then runs a shell script.
func startScript(t *testing.T, script string, stderr io.Writer) *process {
	t.Helper()
	cfg := scriptConfig(t, script)
	cfg.Stderr = stderr
	h, err := newHost(cfg, nil)
	require.NoError(t, err)
	h.engine, err = h.newEngine(t.Context())
	require.NoError(t, err)
	c := startTestContainer(t, h, openThread(t, h.store, "a"), &work{})
	p, err := h.startProcess(t.Context(), c, api.TurnClaim{Turn: &api.Turn{}})
	require.NoError(t, err)
	t.Cleanup(p.stop)
	return p
}

func TestPrompt_KillsAgentThatIgnoresCancel(t *testing.T) {
	t.Parallel()
	prompted, stderr := io.Pipe()
	p := startScript(t, `read _; echo >&2; cat >/dev/null`, stderr)
	ctx, cancel := context.WithCancelCause(t.Context())
	go func() {
		_, _ = prompted.Read(make([]byte, 64))
		cancel(errStopped)
	}()
	require.ErrorIs(t, p.prompt(ctx, []acp.ContentBlock{acp.TextBlock("hello")}, &work{}), errStopped)
	require.True(t, p.hasExited())
}

func TestSession_GrantsPermissionOnlyDuringTurn(t *testing.T) {
	t.Parallel()
	request := acp.RequestPermissionRequest{Options: []acp.PermissionOption{{Kind: acp.PermissionOptionKindAllowOnce}}}
	s := &session{log: discard}
	require.Nil(t, s.decide(t.Context(), request).Selected)
	ctx, cancel := context.WithCancel(t.Context())
	unattended := &turn{runner: &runner{host: &host{}}}
	s.work.Store(&work{permit: func(tool toolCall) error { return unattended.permit(ctx, tool) }})
	require.NotNil(t, s.decide(t.Context(), request).Selected)
	cancel()
	require.Nil(t, s.decide(t.Context(), request).Selected)
}

func TestWork_RepliesWithOnlyTheFinalText(t *testing.T) {
	t.Parallel()
	var w work
	w.apply(acp.UpdateAgentMessageText("Let me run the tests."))
	w.apply(acp.StartToolCall("1", "make test"))
	w.apply(acp.UpdateAgentMessageText("They "))
	w.apply(acp.UpdateAgentMessageText("pass."))
	result, _ := w.result()
	require.Equal(t, "They pass.", result.Text)
}

func TestFormatDiff_OmitsUnchangedEnds(t *testing.T) {
	t.Parallel()
	diff := &acp.ToolCallContentDiff{Path: "f", OldText: new("a\nb\nc\n"), NewText: "a\nB\nc\n"}
	require.Equal(t, "f\n-b\n+B\n", formatDiff(diff))
}

func TestWork_TruncatesLongResponse(t *testing.T) {
	t.Parallel()
	var w work
	w.apply(acp.UpdateAgentMessageText("a" + strings.Repeat("€", maxReplyBytes)))
	result, _ := w.result()
	require.Equal(t, "a"+strings.Repeat("€", maxReplyBytes/3-1)+"\n\n(The response was truncated.)", result.Text)
}

func TestWork_KeepsSnapshotWithinTheRelaysLimit(t *testing.T) {
	t.Parallel()
	var w work
	escaped := strings.Repeat("<", 10_000)
	plan := &acp.SessionUpdatePlan{}
	for i := range 10 * maxSteps {
		plan.Entries = append(plan.Entries, acp.PlanEntry{Content: escaped})
		w.apply(acp.StartToolCall(acp.ToolCallId(escaped[:i]), escaped))
	}
	w.apply(acp.SessionUpdate{Plan: plan})
	w.apply(acp.UpdateAgentMessageText(escaped))
	body, err := json.Marshal(w.snapshot())
	require.NoError(t, err)
	require.Less(t, len(body), api.RenewTurn.MaxBody)
}

func TestReadUpdates_SurvivesLargeMessages(t *testing.T) {
	t.Parallel()
	update := func(fields string) string {
		return `{"method":"session/update","params":{"sessionId":"s","update":{` + fields + "}}}\n"
	}
	toolCall := func(output string) string {
		return update(`"sessionUpdate":"tool_call","toolCallId":"t","title":"","rawOutput":` + output + `,"status":"failed"`)
	}
	answer := update(`"sessionUpdate":"agent_message_chunk","content":{"type":"text","text":"done"}`)
	large := `"` + strings.Repeat(`\u00e9\"\\x`, maxLineBytes/10) + `"`
	for name, tc := range map[string]struct {
		line      string
		status    acp.ToolCallStatus
		forwarded bool
	}{
		"long string": {line: toolCall(large), status: acp.ToolCallStatusFailed},
		"long list":   {line: toolCall("[" + strings.Repeat("1234567,", maxLineBytes/8) + "1]")},
		"permission request": {
			line: `{"id":1,"method":"session/request_permission","params":` + large + "}\n", forwarded: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &session{log: discard}
			w := &work{}
			s.work.Store(w)
			var rest bytes.Buffer
			require.NoError(t, s.readUpdates(strings.NewReader(tc.line+answer), &rest))
			require.Equal(t, "done", w.snapshot().Text)
			require.Equal(t, tc.status, w.tool("t").status)
			require.Equal(t, tc.forwarded, json.Valid(rest.Bytes()))
		})
	}
}

func TestReadUpdates_KeepsLittleOfAHostileAgent(t *testing.T) {
	t.Parallel()
	s := &session{log: discard}
	w := &work{}
	s.work.Store(w)
	long := strings.Repeat("x", 1<<20)
	update := `{"method":"session/update","params":{"sessionId":"s","update":{"sessionUpdate":"tool_call",` +
		`"title":"t","toolCallId":"` + long + `","status":"` + long + `"}}}` + "\n"
	require.NoError(t, s.readUpdates(strings.NewReader(update), io.Discard))
	require.Len(t, w.tools, 1)
	require.Less(t, len(w.tools[0].id)+len(w.tools[0].status), 1<<10)

	requests := strings.Repeat(`{"id":1,"method":"x"}`+"\n", maxRequestBytes/requestOverhead)
	require.ErrorIs(t, s.readUpdates(strings.NewReader(requests), io.Discard), errTooManyRequests)
}

func TestProgramLog_IsBoundedAndPlain(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := &programLog{out: &out}
	for range 3 {
		_, err := io.WriteString(log, "\x1b[2J\u009b"+strings.Repeat("x", maxLogBytes))
		require.NoError(t, err)
	}
	require.Equal(t, "program| [2Jx", out.String()[:13])
	require.Less(t, out.Len(), maxLogBytes+100)
}
