package acpclient

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"unicode/utf8"

	"github.com/coder/acp-go-sdk"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/agent/internal/mask"
)

const testSecret = `ghp_QQQQ/<"QQQQ">&QQQQ`

func TestSession_GrantsPermissionOnlyDuringTurn(t *testing.T) {
	t.Parallel()
	request := acp.RequestPermissionRequest{Options: []acp.PermissionOption{{Kind: acp.PermissionOptionKindAllowOnce}}}
	s := &session{log: slog.New(slog.DiscardHandler)}
	require.Nil(t, s.decide(t.Context(), request).Selected)
	ctx, cancel := context.WithCancel(t.Context())
	s.transcript.Store(&Transcript{Permit: func(api.ToolApprovalRequest) error { return ctx.Err() }})
	require.NotNil(t, s.decide(t.Context(), request).Selected)
	cancel()
	require.Nil(t, s.decide(t.Context(), request).Selected)
}

func TestSession_OffersNoFilesOrTerminal(t *testing.T) {
	t.Parallel()
	var s session
	_, err := s.handle(t.Context(), acp.ClientMethodSessionRequestPermission, []byte("{}"))
	require.Nil(t, err)
	for _, method := range []string{"fs/read_text_file", "terminal/create"} {
		_, err := s.handle(t.Context(), method, []byte("{}"))
		require.Equal(t, acp.NewMethodNotFound(method), err)
	}
}

func TestMessages_LimitsEarlierMessages(t *testing.T) {
	t.Parallel()
	var m messages
	overHalf := strings.Repeat("€", maxMessageBytes/5)
	for _, note := range []string{"has everything", "up to a limit"} {
		m.add(nil, overHalf)
		m.archive()
		require.Contains(t, m.reply(nil).Text, note)
		require.Less(t, len(m.reply(nil).Overflow), maxMessageBytes)
	}
	steps := m.steps(nil)
	require.Len(t, steps, maxNarrationBytes/stepBytes+1)
	for _, step := range steps {
		require.True(t, utf8.ValidString(step.Output))
	}
}

func TestMessages_HidesASecretThatTheLimitCuts(t *testing.T) {
	t.Parallel()
	var m messages
	m.add(nil, strings.Repeat(" ", maxMessageBytes-16)+"Use "+testSecret)
	require.Equal(t, "Use", m.reply(mask.Secrets{testSecret}).Overflow)
	m.archive()
	require.NotContains(t, m.reply(mask.Secrets{testSecret}).Overflow, "ghp_")
}

func TestTranscript_LimitsImages(t *testing.T) {
	t.Parallel()
	var w Transcript
	for range maxImages + 1 {
		w.apply(acp.UpdateAgentMessage(acp.ImageBlock("AAAA", "image/png")))
	}
	require.Len(t, w.Reply().Images, maxImages)
}

func TestTranscript_RepliesWithOnlyTheFinalText(t *testing.T) {
	t.Parallel()
	var w Transcript
	w.apply(acp.UpdateAgentMessageText("Let me run the tests."))
	w.apply(acp.StartToolCall("1", "make test"))
	w.apply(acp.UpdateAgentMessageText("[MODE_UPDATE] plan"))
	w.apply(acp.UpdateAgentMessageText("They "))
	w.apply(acp.UpdateAgentMessageText("pass."))
	result := w.Reply()
	require.Equal(t, Reply{Text: "They pass."}, result)
	require.Equal(t, "Let me run the tests.", w.Progress().Tools[1].Output)
}

func TestTranscript_KeepsAReviewThatPrecedesAToolCall(t *testing.T) {
	t.Parallel()
	var w Transcript
	review := strings.Repeat("Line 4 has a race. ", 30) + "Fix it."
	w.apply(acp.UpdateAgentMessageText(review))
	w.apply(acp.StartToolCall("1", "Update the plan"))
	w.apply(acp.UpdateAgentMessageText("See my review above."))
	require.Equal(t, Reply{Text: review + "\n\nSee my review above."}, w.Reply())
}

func TestTranscript_YieldsOnlyBetweenToolCalls(t *testing.T) {
	t.Parallel()
	var w Transcript
	yields := 0
	w.begin(func() { yields++ })
	complete := func(id acp.ToolCallId) {
		w.apply(acp.UpdateToolCall(id, acp.WithUpdateStatus(acp.ToolCallStatusCompleted)))
	}
	for _, id := range []acp.ToolCallId{"1", "2"} {
		w.apply(acp.StartToolCall(id, "make test"))
	}
	w.SetYield(true)
	complete("1")
	require.Zero(t, yields)
	complete("2")
	require.Equal(t, 1, yields)
}

func TestTranscript_YieldsDuringAnApprovalOnlyIfNothingRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &Transcript{Permit: func(api.ToolApprovalRequest) error {
			<-t.Context().Done()
			return t.Context().Err()
		}}
		yields := 0
		w.begin(func() { yields++ })
		w.YieldDuringApproval(0)
		require.Zero(t, yields, "the program is not waiting")

		s := &session{log: slog.New(slog.DiscardHandler)}
		s.transcript.Store(w)
		outcome := make(chan acp.RequestPermissionOutcome, 1)
		go func() {
			outcome <- s.decide(t.Context(), acp.RequestPermissionRequest{
				ToolCall: acp.ToolCallUpdate{ToolCallId: "deploy"},
				Options:  []acp.PermissionOption{{Kind: acp.PermissionOptionKindAllowOnce}},
			})
		}()
		synctest.Wait()
		w.apply(acp.StartToolCall("1", "make test, or a call that the relay holds"))
		w.YieldDuringApproval(0)
		require.Zero(t, yields, "a command is running")

		w.YieldDuringApproval(1)
		require.Equal(t, 1, yields)
		require.Nil(t, (<-outcome).Selected, "the program must not wait for the decision")
	})
}

func TestFormatDiff_OmitsUnchangedEnds(t *testing.T) {
	t.Parallel()
	diff := &acp.ToolCallContentDiff{Path: "f", OldText: new("a\nb\nc\n"), NewText: "a\nB\nc\n"}
	require.Equal(t, "f\n-b\n+B\n", formatDiff(diff))
}

func TestTranscript_AttachesALongResponse(t *testing.T) {
	t.Parallel()
	var w Transcript
	w.apply(acp.UpdateAgentMessageText("a" + strings.Repeat("€", maxReplyBytes)))
	result := w.Reply()
	require.Regexp(t, `^a€+\n\n\(My response is too long.*messages.md`, result.Text)
	require.Less(t, len(result.Text), 60<<10)
	require.Equal(t, "a"+strings.Repeat("€", maxReplyBytes), result.Overflow)
}

func TestTranscript_KeepsSnapshotWithinTheRelaysLimit(t *testing.T) {
	t.Parallel()
	var w Transcript
	escaped := strings.Repeat("<", 10_000)
	plan := &acp.SessionUpdatePlan{}
	for i := range 10 * maxSteps {
		plan.Entries = append(plan.Entries, acp.PlanEntry{Content: escaped})
		w.apply(acp.StartToolCall(acp.ToolCallId(escaped[:i]), escaped))
	}
	w.apply(acp.SessionUpdate{Plan: plan})
	w.apply(acp.UpdateAgentMessageText(escaped))
	body, err := json.Marshal(w.Progress().Trim())
	require.NoError(t, err)
	require.Less(t, len(body), api.RenewTurn.Route.MaxBody)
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
			s := &session{log: slog.New(slog.DiscardHandler)}
			w := &Transcript{}
			s.transcript.Store(w)
			var rest bytes.Buffer
			require.NoError(t, s.readUpdates(strings.NewReader(tc.line+answer), &rest))
			require.Equal(t, "done", w.Progress().Trim().Text)
			require.Equal(t, tc.status, w.tool("t").status)
			require.Equal(t, tc.forwarded, json.Valid(rest.Bytes()))
		})
	}
}

func TestReadUpdates_KeepsLittleOfAHostileAgent(t *testing.T) {
	t.Parallel()
	s := &session{log: slog.New(slog.DiscardHandler)}
	w := &Transcript{}
	s.transcript.Store(w)
	long := strings.Repeat("x", 1<<20)
	update := `{"method":"session/update","params":{"sessionId":"s","update":{"sessionUpdate":"tool_call",` +
		`"title":"t","toolCallId":"` + long + `","status":"` + long + `"}}}` + "\n"
	require.NoError(t, s.readUpdates(strings.NewReader(update), io.Discard))
	require.Len(t, w.tools, 1)
	require.Less(t, len(w.tools[0].id)+len(w.tools[0].status), 1<<10)

	requests := strings.Repeat(`{"id":1,"method":"x"}`+"\n", maxRequestBytes/requestOverhead)
	require.ErrorIs(t, s.readUpdates(strings.NewReader(requests), io.Discard), errTooManyRequests)
}

func requireHidden(t *testing.T, sent any) {
	t.Helper()
	body, err := json.Marshal(sent)
	require.NoError(t, err)
	require.NotContains(t, string(body), "QQQQ")
}

func TestTranscript_MasksEveryReport(t *testing.T) {
	t.Parallel()
	w := Transcript{Secrets: mask.Secrets{}.With(testSecret)}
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

	requireHidden(t, w.Progress().Trim())
	card := w.beginAsking(acp.ToolCallUpdate{ToolCallId: "1"})
	requireHidden(t, []string{card.title, card.arguments, card.output})
	result := w.Reply()
	require.Equal(t, "The token is ***", result.Text)
}

func TestTranscript_MasksASecretThatArrivesInParts(t *testing.T) {
	t.Parallel()
	w := Transcript{Secrets: mask.Secrets{}.With(testSecret)}
	w.apply(acp.StartToolCall("1", "git remote -v"))
	for part := range strings.SplitSeq("origin "+testSecret+".", "") {
		delta, err := json.Marshal(map[string]any{
			"sessionUpdate": "tool_call_update", "toolCallId": "1",
			"_meta": map[string]any{"terminal_output_delta": map[string]string{"data": part}},
		})
		require.NoError(t, err)
		var update acp.SessionUpdate
		require.NoError(t, json.Unmarshal(delta, &update))
		w.apply(update)
		w.apply(acp.UpdateAgentMessageText(part))
		requireHidden(t, w.Progress().Trim())
	}
	require.Equal(t, "origin ***.", w.Progress().Trim().Text)
	require.Equal(t, "origin ***.", w.Progress().Trim().Tools[0].Output)
}

// Work that grows faster than its input also allocates, and unlike time, allocation does not depend on the
// machine. The test is not parallel, because it measures the whole process.
func TestReadUpdates_AllocatesInProportionToItsInput(t *testing.T) {
	const size = 2 << 20
	fill := func(item string) string { return strings.Repeat(item, size/len(item)) }
	const toolCall = `{"sessionUpdate":"tool_call","toolCallId":"t","title":"","content":[`
	for name, update := range map[string]string{
		"many entries of a plan":  `{"sessionUpdate":"plan","entries":[` + fill("{},") + "{}]}",
		"many parts of an output": toolCall + fill(`{"type":"diff","path":"","newText":""},`) + "{}]}",
		"a diff of empty lines":   toolCall + `{"type":"diff","path":"","newText":"` + fill(`\n`) + `"}]}`,
	} {
		s := &session{log: slog.New(slog.DiscardHandler)}
		s.transcript.Store(&Transcript{})
		line := `{"method":"session/update","params":{"sessionId":"s","update":` + update + "}}\n"
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.NoError(t, s.readUpdates(strings.NewReader(line), io.Discard))
		runtime.ReadMemStats(&after)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(64*size), name)
	}
}

// Whatever a program writes, its progress must fit in a renewal, and have no step that is marked as the harness's.
func FuzzReadUpdates(f *testing.F) {
	for _, update := range []string{
		`"tool_call","toolCallId":"t","title":"a","content":[{"type":"diff","path":"f","oldText":"a\nb","newText":"a"}]`,
		`"tool_call_update","toolCallId":"t","status":"failed","rawOutput":"a","_meta":{"terminal_output_delta":{}}`,
		`"agent_message_chunk","messageId":"m","content":{"type":"text","text":"a"}`,
		`"plan","entries":[{"content":"a","priority":"low","status":"pending"}]`,
	} {
		f.Add(`{"method":"session/update","params":{"sessionId":"s","update":{"sessionUpdate":` + update + "}}}\n")
	}
	f.Fuzz(func(t *testing.T, output string) {
		s := &session{log: slog.New(slog.DiscardHandler)}
		w := &Transcript{Secrets: mask.Secrets{}.With("the secret")}
		s.transcript.Store(w)
		_ = s.readUpdates(strings.NewReader(output), io.Discard)
		progress := w.Progress().Trim()
		body, err := json.Marshal(progress)
		require.NoError(t, err)
		require.Less(t, len(body), api.RenewTurn.Route.MaxBody)
		for _, step := range progress.Tools {
			require.False(t, step.ByHarness)
		}
	})
}

func TestToolCall_MasksAnUpdateAndReportsARefusal(t *testing.T) {
	t.Parallel()
	data, err := json.Marshal(map[string]string{"toolCallId": "1", "title": testSecret, "rawInput": testSecret})
	require.NoError(t, err)
	var update acp.ToolCallUpdate
	require.NoError(t, json.Unmarshal(data, &update))
	var c toolCall
	c.patch(update, mask.Secrets{}.With(testSecret))
	require.Equal(t, []string{"***", `"***"`}, []string{c.title, c.arguments})

	c.refusal = "the owner said no"
	require.Equal(t, api.TurnStep{Title: "***", Status: api.StepFailed, Output: "Not allowed: " + c.refusal}, c.step(nil))
}
