package agent

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/coder/acp-go-sdk"
)

// maxReplyBytes keeps a reply within the relay's default message size, even if it is all escaped.
const maxReplyBytes = 64 << 10

// session handles the messages that an agent initiates. It is safe for concurrent use.
type session struct {
	allow []string
	log   *slog.Logger

	mu       sync.Mutex      // guards the state of the current turn, below
	canceled <-chan struct{} // nil between turns
	text     []byte
	tools    map[acp.ToolCallId]acp.ToolKind
}

func newSession(allow []string, log *slog.Logger) *session {
	return &session{allow: allow, log: log, tools: map[acp.ToolCallId]acp.ToolKind{}}
}

func (s *session) begin(canceled <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.canceled = canceled
	s.text = nil
	clear(s.tools)
}

// end returns the text of the turn.
func (s *session) end() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.canceled = nil
	if len(s.text) > maxReplyBytes {
		return strings.ToValidUTF8(string(s.text[:maxReplyBytes]), "") + "\n\n(The response was truncated.)"
	}
	return string(s.text)
}

// readUpdates applies the session updates in an agent's output and copies the other messages to
// rest. The ACP library would drop the connection if a fast agent got 1,024 updates ahead.
func (s *session) readUpdates(output io.Reader, rest io.Writer) error {
	lines := bufio.NewReader(output)
	for {
		line, err := readLine(lines)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errLineTooLong) && bytes.Contains(line[:1024], []byte(acp.ClientMethodSessionUpdate)):
			continue // the agent expects no response to an update
		case err != nil:
			return err
		}
		var message struct {
			Method string          `json:"method"`
			Params json.RawMessage `json:"params"`
		}
		var notification acp.SessionNotification
		if json.Unmarshal(line, &message) != nil || message.Method != acp.ClientMethodSessionUpdate {
			if _, err := rest.Write(append(line, '\n')); err != nil {
				return err
			}
		} else if json.Unmarshal(message.Params, &notification) == nil {
			s.apply(notification.Update)
		}
	}
}

func (s *session) apply(u acp.SessionUpdate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case u.AgentMessageChunk != nil && u.AgentMessageChunk.Content.Text != nil && len(s.text) <= maxReplyBytes:
		s.text = append(s.text, u.AgentMessageChunk.Content.Text.Text...)
	case u.ToolCall != nil:
		s.tools[u.ToolCall.ToolCallId] = u.ToolCall.Kind
		s.text = append(bytes.TrimRight(s.text, "\n"), "\n\n"...) // later text is a new paragraph
	case u.ToolCallUpdate != nil:
		if toolKind, ok := u.ToolCallUpdate.Kind.Value(); ok {
			s.tools[u.ToolCallUpdate.ToolCallId] = toolKind
		}
	}
}

// handle serves the agent's requests. The runner offers no file system or terminal.
func (s *session) handle(ctx context.Context, method string, params json.RawMessage) (any, *acp.RequestError) {
	if method != acp.ClientMethodSessionRequestPermission {
		return nil, acp.NewMethodNotFound(method)
	}
	var request acp.RequestPermissionRequest
	if err := json.Unmarshal(params, &request); err != nil {
		return nil, acp.NewInvalidParams(err.Error())
	}
	return acp.RequestPermissionResponse{Outcome: s.decide(ctx, request)}, nil
}

// decide applies the permission policy. It never selects an "always" option, which the agent could
// remember after the policy has changed.
func (s *session) decide(ctx context.Context, request acp.RequestPermissionRequest) acp.RequestPermissionOutcome {
	s.mu.Lock()
	defer s.mu.Unlock()
	toolKind, _ := request.ToolCall.Kind.Value()
	toolKind = cmp.Or(toolKind, s.tools[request.ToolCall.ToolCallId], acp.ToolKindOther)
	want := acp.PermissionOptionKindRejectOnce
	if slices.Contains(s.allow, "all") || slices.Contains(s.allow, string(toolKind)) {
		want = acp.PermissionOptionKindAllowOnce
	}
	i := slices.IndexFunc(request.Options, func(o acp.PermissionOption) bool { return o.Kind == want })
	decided := i >= 0 && s.canceled != nil && !isClosed(s.canceled)
	title, _ := request.ToolCall.Title.Value()
	s.log.InfoContext(ctx, "permission requested", slog.String("tool", title), slog.String("kind", string(toolKind)),
		slog.Bool("granted", decided && want == acp.PermissionOptionKindAllowOnce))
	if !decided {
		return acp.NewRequestPermissionOutcomeCancelled()
	}
	return acp.NewRequestPermissionOutcomeSelected(request.Options[i].OptionId)
}
