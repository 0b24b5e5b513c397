package acpclient

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/mask"
)

const (
	// maxReplyBytes leaves room for a failure and attachments within the relay's limit of 64 KiB.
	maxReplyBytes = 60 << 10
	// maxSteps is the number of tool calls in a turn's record.
	maxSteps = 100
)

// MaxImages limits the images that a Transcript keeps.
const MaxImages = 10

// Transcript collects a program's output during one turn. It is safe for concurrent use.
type Transcript struct {
	// Permit blocks until there is a decision about a tool call. It returns the reason for a refusal.
	Permit func(api.ToolApprovalRequest) error
	// Secrets are masked in everything that the Transcript returns.
	Secrets mask.Secrets

	mu sync.Mutex
	// text is the latest message. If a tool call has followed, it was narration, and the next text replaces it.
	text        []byte
	message     acp.MessageId
	isNarration bool
	images      []acp.ContentBlockImage
	plan        []api.TurnStep
	tools       []toolCall // the latest maxSteps
	omitted     int
}

func (t *Transcript) apply(u acp.SessionUpdate) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case u.AgentMessageChunk != nil:
		content := u.AgentMessageChunk.Content
		if content.Text != nil {
			t.say(u.AgentMessageChunk.MessageId, content.Text.Text)
		}
		if content.Image != nil && len(t.images) < MaxImages {
			t.images = append(t.images, *content.Image)
		}
	case u.Plan != nil:
		t.plan = nil
		for _, entry := range u.Plan.Entries[:min(len(u.Plan.Entries), maxSteps)] {
			t.plan = append(t.plan, api.TurnStep{Title: t.Secrets.Apply(entry.Content), Status: string(entry.Status)})
		}
	case u.ToolCall != nil:
		c := u.ToolCall
		tool := t.tool(c.ToolCallId)
		*tool = toolCall{id: tool.id, status: clip(c.Status)}
		tool.title = field(t.Secrets, c.Title)
		tool.arguments = field(t.Secrets, string(c.RawInput))
		tool.setOutput(c.Content, c.RawOutput, t.Secrets)
	case u.ToolCallUpdate != nil:
		c := u.ToolCallUpdate
		t.tool(c.ToolCallId).patch(acp.ToolCallUpdate{
			Title: c.Title, Status: c.Status, RawInput: c.RawInput, Content: c.Content, RawOutput: c.RawOutput, Meta: c.Meta,
		}, t.Secrets)
	}
}

// say adds a chunk of a message, whose ID is optional. The caller must hold t.mu.
func (t *Transcript) say(id *acp.MessageId, chunk string) {
	message := *cmp.Or(id, &t.message)
	if (t.isNarration || message != t.message) && strings.TrimSpace(chunk) != "" {
		t.text = nil
		t.message = message
		t.isNarration = false
	}
	if len(t.text) <= maxReplyBytes {
		t.text = append(t.text, chunk...)
	}
}

// EndMessage makes the program's next text replace its current message.
func (t *Transcript) EndMessage() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isNarration = true
}

// tool returns the entry for a call, and adds the entry if it is missing. The caller must hold t.mu.
func (t *Transcript) tool(id acp.ToolCallId) *toolCall {
	id = clip(id)
	if i := slices.IndexFunc(t.tools, func(c toolCall) bool { return c.id == id }); i >= 0 {
		return &t.tools[i]
	}
	if len(t.tools) == maxSteps {
		t.tools = slices.Delete(t.tools, 0, 1)
		t.omitted++
	}
	t.isNarration = true
	t.tools = append(t.tools, toolCall{id: id})
	return &t.tools[len(t.tools)-1]
}

// describe returns everything that is known about the call in a permission request.
func (t *Transcript) describe(update acp.ToolCallUpdate) toolCall {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.tool(update.ToolCallId)
	c.patch(update, t.Secrets)
	c.title = cmp.Or(c.title, "Unnamed tool")
	return *c
}

func (t *Transcript) refuse(id acp.ToolCallId, reason error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tool(id).refusal = reason.Error()
}

// Progress returns the plan, the tool calls and the latest message so far. The caller must trim the result.
func (t *Transcript) Progress() api.TurnProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := t.Secrets.ApplyToPartial(string(t.text))
	progress := api.TurnProgress{Plan: t.plan, Omitted: t.omitted, Text: strings.TrimSpace(text)}
	for _, c := range t.tools {
		progress.Tools = append(progress.Tools, c.step(t.Secrets))
	}
	return progress
}

// Result returns the reply and its images.
func (t *Transcript) Result() (api.TurnResult, []acp.ContentBlockImage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	result := api.TurnResult{Text: strings.TrimSpace(t.Secrets.Apply(string(t.text)))}
	if len(t.text) > maxReplyBytes {
		start := t.Secrets.ApplyToPartial(string(t.text[:maxReplyBytes]))
		result.Text = strings.ToValidUTF8(strings.TrimSpace(start), "") + "\n\n(The response was truncated.)"
	}
	return result, t.images
}
