package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/api"
)

const (
	// maxReplyBytes leaves room for a failure and attachments within the relay's limit of 64 KiB.
	maxReplyBytes = 60 << 10
	// The next three keep a snapshot within the limit of api.RenewTurn, even if it is all escaped.
	maxSteps         = 20
	maxTitleRunes    = 120
	maxProgressBytes = 4 << 10
)

// toolCall is what an agent has reported about a tool call.
type toolCall struct {
	id        acp.ToolCallId
	title     string
	kind      acp.ToolKind
	status    acp.ToolCallStatus
	arguments json.RawMessage
}

// work collects an agent's output during one turn. It is safe for concurrent use.
type work struct {
	// permit blocks until there is a decision about a tool call.
	permit func(toolCall) (bool, error)

	mu     sync.Mutex
	text   []byte
	images []acp.ContentBlockImage
	plan   []api.TurnStep
	tools  []toolCall // the latest maxSteps
	// firstContext and lastContext are sizes of the model's context, in tokens.
	firstContext, lastContext int64
	usage                     *acp.Usage
}

func (w *work) apply(u acp.SessionUpdate) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case u.AgentMessageChunk != nil:
		content := u.AgentMessageChunk.Content
		if content.Text != nil && len(w.text) <= maxReplyBytes {
			w.text = append(w.text, content.Text.Text...)
		}
		if content.Image != nil && len(w.images) < maxFiles {
			w.images = append(w.images, *content.Image)
		}
	case u.Plan != nil:
		w.plan = nil
		for _, entry := range u.Plan.Entries[:min(len(u.Plan.Entries), maxSteps)] {
			w.plan = append(w.plan, step(entry.Content, string(entry.Status)))
		}
	case u.ToolCall != nil:
		c := u.ToolCall
		*w.tool(c.ToolCallId) = toolCall{c.ToolCallId, c.Title, c.Kind, c.Status, c.RawInput}
		w.text = append(bytes.TrimRight(w.text, "\n"), "\n\n"...) // later text is a new paragraph
	case u.ToolCallUpdate != nil:
		c := u.ToolCallUpdate
		w.tool(c.ToolCallId).patch(acp.ToolCallUpdate{Title: c.Title, Kind: c.Kind, Status: c.Status, RawInput: c.RawInput})
	case u.UsageUpdate != nil:
		w.lastContext = u.UsageUpdate.Used
		w.firstContext = cmp.Or(w.firstContext, w.lastContext)
	}
}

// tool returns a call's entry, which it adds if necessary. The caller must hold w.mu.
func (w *work) tool(id acp.ToolCallId) *toolCall {
	if i := slices.IndexFunc(w.tools, func(c toolCall) bool { return c.id == id }); i >= 0 {
		return &w.tools[i]
	}
	if len(w.tools) == maxSteps {
		w.tools = slices.Delete(w.tools, 0, 1)
	}
	w.tools = append(w.tools, toolCall{id: id})
	return &w.tools[len(w.tools)-1]
}

// patch changes the fields that an update sets.
func (c *toolCall) patch(update acp.ToolCallUpdate) {
	if value, ok := update.Title.Value(); ok {
		c.title = value
	}
	if value, ok := update.Kind.Value(); ok {
		c.kind = value
	}
	if value, ok := update.Status.Value(); ok {
		c.status = value
	}
	if value, ok := update.RawInput.Value(); ok {
		c.arguments = value
	}
}

// describe returns all that is known about the call in a permission request.
func (w *work) describe(update acp.ToolCallUpdate) toolCall {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.tool(update.ToolCallId)
	c.patch(update)
	c.kind = cmp.Or(c.kind, acp.ToolKindOther)
	c.title = cmp.Or(c.title, string(c.kind))
	return *c
}

func (w *work) setUsage(usage *acp.Usage) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.usage = usage
}

func step(title, status string) api.TurnStep {
	if !slices.Contains([]string{"in_progress", "completed", "failed"}, status) {
		status = "pending"
	}
	return api.TurnStep{Title: fmt.Sprintf("%.*s", maxTitleRunes, title), Status: status}
}

// snapshot returns the progress so far. ACP reports usage only after a turn, so the growth of the context
// stands in for it.
func (w *work) snapshot() api.TurnRenewal {
	w.mu.Lock()
	defer w.mu.Unlock()
	renewal := api.TurnRenewal{Tokens: max(w.lastContext-w.firstContext, 0)}
	renewal.Plan = w.plan
	for _, c := range w.tools {
		renewal.Tools = append(renewal.Tools, step(c.title, string(c.status)))
	}
	renewal.Text = strings.TrimSpace(strings.ToValidUTF8(string(w.text[max(len(w.text)-maxProgressBytes, 0):]), ""))
	return renewal
}

// result returns the reply, the tokens used and the images. Tokens that were read from the provider's cache
// do not count. For an agent that reports no usage, the size of the context counts as input.
func (w *work) result() (api.TurnResult, []acp.ContentBlockImage) {
	w.mu.Lock()
	defer w.mu.Unlock()
	result := api.TurnResult{Text: strings.TrimSpace(string(w.text)), InputTokens: w.lastContext}
	if len(result.Text) > maxReplyBytes {
		result.Text = strings.ToValidUTF8(result.Text[:maxReplyBytes], "") + "\n\n(The response was truncated.)"
	}
	if u := w.usage; u != nil {
		result.InputTokens = u.InputTokens + *cmp.Or(u.CachedWriteTokens, new(int64))
		result.OutputTokens = u.OutputTokens + *cmp.Or(u.ThoughtTokens, new(int64))
	}
	return result, w.images
}
