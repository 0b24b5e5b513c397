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
	ask      askFunc
	text     []byte
	tools    map[acp.ToolCallId]toolCall
}

func newSession(allow []string, log *slog.Logger) *session {
	return &session{allow: allow, log: log, tools: map[acp.ToolCallId]toolCall{}}
}

func (s *session) begin(canceled <-chan struct{}, ask askFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.canceled = canceled
	s.ask = ask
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
		s.tools[u.ToolCall.ToolCallId] = toolCall{u.ToolCall.Title, u.ToolCall.Kind, u.ToolCall.RawInput}
		s.text = append(bytes.TrimRight(s.text, "\n"), "\n\n"...) // later text is a new paragraph
	case u.ToolCallUpdate != nil:
		update := u.ToolCallUpdate
		s.tools[update.ToolCallId] = s.tools[update.ToolCallId].patched(update.Title, update.Kind, update.RawInput)
		if status, _ := update.Status.Value(); status == acp.ToolCallStatusCompleted || status == acp.ToolCallStatusFailed {
			delete(s.tools, update.ToolCallId) // its arguments can be large
		}
	}
}

// patched returns c with the fields that an update sets.
func (c toolCall) patched(
	title acp.Patch[string], toolKind acp.Patch[acp.ToolKind], arguments acp.Patch[json.RawMessage],
) toolCall {
	if value, ok := title.Value(); ok {
		c.Title = value
	}
	if value, ok := toolKind.Value(); ok {
		c.Kind = value
	}
	if value, ok := arguments.Value(); ok {
		c.Arguments = value
	}
	return c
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

// decide grants what the policy allows, and asks the owner about the rest. It never selects an
// "always" option, which the agent could remember after the policy has changed.
func (s *session) decide(ctx context.Context, request acp.RequestPermissionRequest) acp.RequestPermissionOutcome {
	s.mu.Lock()
	update := request.ToolCall
	call := s.tools[update.ToolCallId].patched(update.Title, update.Kind, update.RawInput)
	canceled := s.canceled
	ask := s.ask
	s.mu.Unlock()
	call.Kind = cmp.Or(call.Kind, acp.ToolKindOther)
	inTurn := func() bool { return canceled != nil && !isClosed(canceled) }
	option := func(want acp.PermissionOptionKind) int {
		return slices.IndexFunc(request.Options, func(o acp.PermissionOption) bool { return o.Kind == want })
	}
	allowed := slices.Contains(s.allow, "all") || slices.Contains(s.allow, string(call.Kind))
	i := option(acp.PermissionOptionKindAllowOnce)
	granted := i >= 0 && inTurn() && (allowed || ask(call))
	if !granted {
		i = option(acp.PermissionOptionKindRejectOnce)
	}
	decided := i >= 0 && inTurn()
	s.log.InfoContext(ctx, "permission requested", slog.String("tool", call.Title), slog.String("kind", string(call.Kind)),
		slog.Bool("granted", decided && granted))
	if !decided {
		return acp.NewRequestPermissionOutcomeCancelled()
	}
	return acp.NewRequestPermissionOutcomeSelected(request.Options[i].OptionId)
}
