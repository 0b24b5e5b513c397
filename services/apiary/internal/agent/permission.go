package agent

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf16"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

const requestText = "I need permission to use a tool:\n\n```json\n%s\n```\n\n" +
	"My owner can answer `!approve %[2]s` or `!deny %[2]s` within %s."

// toolCall is what the owner sees of a tool call.
type toolCall struct {
	Title     string          `json:"tool"`
	Kind      acp.ToolKind    `json:"kind"`
	Arguments json.RawMessage `json:"arguments"`
}

// askFunc asks the owner whether a tool call may proceed, and blocks until there is a decision.
type askFunc func(toolCall) bool

// pendingRequests holds the permission requests that wait for the owner. The zero value is ready
// for concurrent use.
type pendingRequests struct {
	mu     sync.Mutex
	byCode map[string]chan bool
}

// open returns a new request's code and the channel for its answer. The code is random, so an answer
// cannot be signed in advance or used twice.
func (p *pendingRequests) open() (string, <-chan bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byCode == nil {
		p.byCode = map[string]chan bool{}
	}
	code := rand.Text()[:8]
	p.byCode[code] = make(chan bool, 1)
	return code, p.byCode[code]
}

// take removes a request and returns the channel for its answer, or nil if it is not open.
func (p *pendingRequests) take(code string) chan bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	answer := p.byCode[code]
	delete(p.byCode, code)
	return answer
}

// answer applies a command for which isAnswer is true, and reports whether its request was open.
func (p *pendingRequests) answer(command string) bool {
	words := strings.Fields(command)
	answer := p.take(strings.ToUpper(words[1]))
	if answer != nil {
		answer <- words[0] == "!approve"
	}
	return answer != nil
}

func isAnswer(command string) bool {
	return strings.HasPrefix(command, "!approve ") || strings.HasPrefix(command, "!deny ")
}

// ask posts a permission request next to draft, the job's future reply, and waits for the owner. It
// returns false unless the owner approves before the timeout and before ctx is done.
func (r *runner) ask(ctx context.Context, j *job, draft *nostr.Event, call toolCall) bool {
	if r.PermissionTimeout == 0 {
		return false
	}
	message := func(text string) *nostr.Event {
		event := &nostr.Event{Kind: draft.Kind, Tags: slices.Clone(draft.Tags), Content: text}
		return sdk.Mention(markReply(event, j.Message), r.Owner)
	}
	description, ok := describe(call)
	if !ok { // the owner must not approve what they cannot see
		r.notify(ctx, message("I denied a tool call, because its arguments are too long to show."))
		return false
	}
	code, answer := r.pending.open()
	defer r.pending.take(code)
	waitCtx, cancel := context.WithTimeout(ctx, r.PermissionTimeout)
	defer cancel()
	_, err := r.relay.Publish(waitCtx, message(fmt.Sprintf(requestText, description, code, r.PermissionTimeout)))
	if err != nil && waitCtx.Err() == nil {
		r.Log.WarnContext(ctx, "permission request not posted", slog.Any("error", err))
		return false
	}
	select {
	case granted := <-answer:
		return granted
	case <-waitCtx.Done():
		if ctx.Err() == nil {
			r.notify(ctx, message("Request "+code+" was denied, because it got no answer in time."))
		}
		return false
	}
}

// describe returns a tool call as indented JSON, or false if that exceeds maxReplyBytes. No line of
// it can close a code block, and characters that are invisible or reorder text are escaped.
func describe(call toolCall) (string, bool) {
	var encoded, b strings.Builder
	encoder := json.NewEncoder(&encoded)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	if encoder.Encode(call) != nil {
		return "", false
	}
	for _, char := range strings.TrimSpace(encoded.String()) {
		if char == '\n' || unicode.IsPrint(char) {
			b.WriteRune(char)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, char) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String(), b.Len() <= maxReplyBytes
}
