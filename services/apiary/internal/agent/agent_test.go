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
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// tools/interop tests the harness with a real relay. These tests cover what it cannot trigger reliably.

var discard = slog.New(slog.DiscardHandler)

// startScript starts an agent that responds to initialize, and then runs a shell script.
func startScript(t *testing.T, script string, stderr io.Writer) *process {
	t.Helper()
	command := []string{"sh", "-c", `read _; echo '{"id":1,"result":{"protocolVersion":1}}'; ` + script}
	p, err := startProcess(t.Context(), Config{Command: command, Stderr: stderr, Log: discard})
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
		_, _ = prompted.Read(make([]byte, 1))
		cancel(errStopped)
	}()
	require.ErrorIs(t, p.prompt(ctx, []acp.ContentBlock{acp.TextBlock("hello")}, &work{}), errStopped)
	require.True(t, p.hasExited())
	require.NoDirExists(t, p.dir)
}

func TestPool_ContinuesSessionOnlyInItsThreadAndWithItsChannels(t *testing.T) {
	t.Parallel()
	turn := func(thread byte, channels ...string) *api.Turn {
		return &api.Turn{Channel: channels[0], Thread: nostr.ID{thread}, Channels: channels}
	}
	p := startScript(t, "cat >/dev/null", nil)
	p.last = turn(1, "team", "hr")
	idle := pool{limit: 1}
	idle.put(p)
	require.Nil(t, idle.take(turn(2, "team", "hr")))
	require.Nil(t, idle.take(turn(1, "hr", "team")))
	require.Same(t, p, idle.take(turn(1, "team", "hr", "sales")))

	idle.put(p)
	require.Nil(t, idle.take(turn(1, "team", "sales")))
	require.True(t, p.hasExited())
}

func TestPermit_ExemptsOnlyTheRelaysTools(t *testing.T) {
	t.Parallel()
	relay := sdk.New(sdk.Config{})
	relay.Close() // asking the owner fails
	for _, tt := range []struct {
		title string
		kind  acp.ToolKind
		want  bool
	}{
		{"apiary_send_dm", acp.ToolKindOther, true},
		{"mcp__apiary__reply", acp.ToolKindOther, true},
		{"cat", acp.ToolKindRead, true},
		{"apiary_reply", acp.ToolKindExecute, false},
		{"apiary_reply; rm -r /", acp.ToolKindOther, false},
	} {
		granted, _ := permit(t.Context(), relay, []string{"read"}, toolCall{title: tt.title, kind: tt.kind})
		require.Equal(t, tt.want, granted, tt.title)
	}
}

func TestSession_GrantsPermissionOnlyDuringTurn(t *testing.T) {
	t.Parallel()
	request := acp.RequestPermissionRequest{Options: []acp.PermissionOption{{Kind: acp.PermissionOptionKindAllowOnce}}}
	s := &session{log: discard}
	require.Nil(t, s.decide(t.Context(), request).Selected)
	ctx, cancel := context.WithCancel(t.Context())
	s.work.Store(&work{permit: func(tool toolCall) (bool, error) { return permit(ctx, nil, []string{"all"}, tool) }})
	require.NotNil(t, s.decide(t.Context(), request).Selected)
	cancel()
	require.Nil(t, s.decide(t.Context(), request).Selected)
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
		return update(`"sessionUpdate":"tool_call","toolCallId":"t","title":"cat","rawOutput":` + output + `,"kind":"read"`)
	}
	answer := update(`"sessionUpdate":"agent_message_chunk","content":{"type":"text","text":"done"}`)
	large := `"` + strings.Repeat(`\u00e9\"\\x`, maxLineBytes/10) + `"`
	for name, tc := range map[string]struct {
		line      string
		kind      acp.ToolKind
		forwarded bool
	}{
		"long string": {line: toolCall(large), kind: acp.ToolKindRead},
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
			require.Equal(t, tc.kind, w.tool("t").kind)
			require.Equal(t, tc.forwarded, json.Valid(rest.Bytes()))
		})
	}
}
