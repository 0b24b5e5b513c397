package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/acp-go-sdk"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
)

// TestRun and the interop suite test the runner with a real relay. These tests cover what they
// cannot trigger reliably.

var discard = slog.New(slog.DiscardHandler)

func TestAnswer_PublishesSavedReplyAfterRestart(t *testing.T) {
	t.Parallel()
	for name, stored := range map[string]bool{"already stored": true, "too old to store": false} {
		file := filepath.Join(t.TempDir(), "queue.json")
		q, inbox, err := openQueue(file)
		require.NoError(t, err)
		j := &job{Message: sdk.Event{Event: nostrtest.Event(t, "alice")}}
		_, err = q.push(j, inbox)
		require.NoError(t, err)
		reply := nostrtest.Event(t, "bot", nostrtest.Content("<saved>"), nostrtest.CreatedAt(1))
		require.NoError(t, q.setReply(j, reply))

		received := make(chan nostr.ID, 2)
		relay := sdk.New(sdk.Config{Key: nostrtest.Key("bot"), URL: relaytest.Start(t, func(r relaytest.Conn) {
			r.Authenticate()
			for frame := r.Read(); frame.Label == wire.LabelEvent; frame = r.Read() {
				received <- frame.EventID
				r.Send(wire.AppendOK(nil, frame.EventID, stored || frame.EventID != reply.ID, "invalid: too old"))
			}
		})})
		t.Cleanup(relay.Close)
		r := &runner{Config: Config{Log: discard}, relay: relay} // it has no agent to run a second turn
		r.queue, _, err = openQueue(file)
		require.NoError(t, err)
		require.NoError(t, r.answer(t.Context(), r.queue.heads()[0]), name)

		require.Equal(t, reply.ID, <-received, name)
		if !stored {
			q, _, err = openQueue(file)
			require.NoError(t, err)
			require.Equal(t, q.heads()[0].Reply.ID, <-received)
			require.Equal(t, reply.Content, q.heads()[0].Reply.Content)
		}
		require.Empty(t, received, name)
	}
}

func TestOpenQueue_RejectsDamagedFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "queue.json")
	require.NoError(t, os.WriteFile(file, []byte(`{"inbox":`), 0o600))
	_, _, err := openQueue(file)
	require.ErrorContains(t, err, "remove the file")
}

func TestPrompt_KillsAgentThatIgnoresCancel(t *testing.T) {
	t.Parallel()
	const script = `read _; echo '{"id":1,"result":{"protocolVersion":1}}'
		read _; echo '{"id":2,"result":{"sessionId":"s"}}'
		read _; echo >&2; cat >/dev/null`
	prompted, stderr := io.Pipe()
	cfg := ProcessConfig{Command: []string{"sh", "-c", script}, MCPCommand: []string{"apiary", "mcp"}, Stderr: stderr}
	a, err := startAgent(t.Context(), cfg, discard)
	require.NoError(t, err)
	ctx, cancel := context.WithCancelCause(t.Context())
	go func() {
		_, _ = prompted.Read(make([]byte, 1))
		cancel(errCanceled)
	}()
	_, err = a.prompt(ctx, "background", "hello", nil)
	require.ErrorIs(t, err, errCanceled)
	require.True(t, a.hasExited())
}

func TestSession_TruncatesLongResponse(t *testing.T) {
	t.Parallel()
	s := newSession(nil, discard)
	s.apply(acp.UpdateAgentMessageText(strings.Repeat("€", maxReplyBytes)))
	require.Equal(t, strings.Repeat("€", maxReplyBytes/3)+"\n\n(The response was truncated.)", s.end())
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
			s := newSession(nil, discard)
			var rest bytes.Buffer
			require.NoError(t, s.readUpdates(strings.NewReader(tc.line+answer), &rest))
			require.Equal(t, "done", strings.TrimSpace(s.end()))
			require.Equal(t, tc.kind, s.tools["t"].Kind)
			require.Equal(t, tc.forwarded, json.Valid(rest.Bytes()))
		})
	}
}

func TestSession_GrantsPermissionOnlyDuringTurn(t *testing.T) {
	t.Parallel()
	request := acp.RequestPermissionRequest{Options: []acp.PermissionOption{{Kind: acp.PermissionOptionKindAllowOnce}}}
	s, canceled := newSession([]string{"all"}, discard), make(chan struct{})
	require.Nil(t, s.decide(t.Context(), request).Selected)
	s.begin(canceled, nil)
	require.NotNil(t, s.decide(t.Context(), request).Selected)
	close(canceled)
	require.Nil(t, s.decide(t.Context(), request).Selected)
}

func TestCommand_AllowsOnlyMentionAsPrefix(t *testing.T) {
	t.Parallel()
	profile := nostrtest.Event(t, "bot", nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"Code Helper"}`))
	relay := sdk.New(sdk.Config{Key: nostrtest.Key("bot"), URL: relaytest.Start(t, func(r relaytest.Conn) {
		r.Authenticate()
		for frame := r.Read(); frame.Label != wire.LabelUnknown; frame = r.Read() {
			if frame.Label == wire.LabelReq {
				r.SendEvents(frame.SubID, profile)
				r.Send(wire.AppendEOSE(nil, frame.SubID))
			}
		}
	})})
	t.Cleanup(relay.Close)
	r := &runner{Config: Config{Log: discard}, relay: relay}
	for _, tt := range []struct{ content, want string }{
		{"!shutdown", "!shutdown"},
		{" @Helper  !cancel\n", "!cancel"},
		{"nostr:npub1x !cancel", "!cancel"},
		{"@Helper please explain !shutdown", ""},
		{"@Code Helper explain !shutdown", ""},
		{"nostr:npub1x explain !shutdown", ""},
		{"@Helper !shutdown means what?", ""},
		{"@Code Helper !shutdown", "!shutdown"},
		{"@Helper !approve AB12", "!approve AB12"},
		{"@Helper do not !approve AB12", ""},
	} {
		require.Equal(t, tt.want, r.command(t.Context(), tt.content), tt.content)
	}
}

func TestReceive_DoesNotSaveForIgnoredMessage(t *testing.T) {
	t.Parallel()
	r := &runner{
		Config: Config{Log: discard, RespondsTo: func(nostr.PubKey) bool { return false }},
		queue:  &queue{path: filepath.Join(t.TempDir(), "queue.json")},
	}
	require.NoError(t, r.receive(t.Context(), sdk.Event{Event: nostrtest.Event(t, "alice")}, &sdk.Inbox{}))
	require.NoFileExists(t, r.queue.path)
}

func TestSpendTurn_SurvivesRestartAndRenewsDaily(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "queue.json")
	spend := func(now time.Time) bool {
		q, _, err := openQueue(file)
		require.NoError(t, err)
		ok, err := q.spendTurn(now, 1)
		require.NoError(t, err)
		return ok
	}
	midnight := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	require.True(t, spend(midnight))
	require.False(t, spend(midnight.Add(23*time.Hour)))
	require.True(t, spend(midnight.Add(24*time.Hour)))
}

func TestDescribe_ShowsEveryCharacterInOneCodeBlock(t *testing.T) {
	t.Parallel()
	text, ok := describe(toolCall{Title: "ls\n```\nharmless", Arguments: json.RawMessage("\"a && b\u202e\"")})
	require.True(t, ok)
	require.NotContains(t, text, "\n```")
	require.Contains(t, text, `"a && b\u202e"`)
}

func TestDescribe_RefusesToTruncate(t *testing.T) {
	t.Parallel()
	_, ok := describe(toolCall{Arguments: json.RawMessage(`"` + strings.Repeat("x", maxReplyBytes) + `"`)})
	require.False(t, ok)
}
