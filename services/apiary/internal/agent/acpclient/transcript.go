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

	// maxSteps is the number of tool calls in a turn's record.
	maxSteps = 100
)

// maxImages is one more than a reply can have, so that the caller notices an excess.
const maxImages = 11

// Transcript collects a program's output during one turn. It is safe for concurrent use.
type Transcript struct {
	// Permit blocks until there is a decision about a tool call. It returns the reason for a refusal.
	Permit func(api.ToolApprovalRequest) error
	// Secrets are masked in everything that the Transcript returns.
	Secrets mask.Secrets

	mu         sync.Mutex
	messages   messages
	images     []acp.ContentBlockImage
	plan       []api.TurnStep
	tools      []toolCall // the latest maxSteps
	omitted    int
	background background
	// yield is called at the next boundary between tool calls, if mustYield is true.
	yield     func()
	mustYield bool
}

func (t *Transcript) apply(u acp.SessionUpdate) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case u.AgentMessageChunk != nil:
		content := u.AgentMessageChunk.Content
		if content.Text != nil {
			t.messages.add(u.AgentMessageChunk.MessageId, content.Text.Text)
		}
		if content.Image != nil && len(t.images) < maxImages {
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
		tool := t.tool(c.ToolCallId)
		wasRunning := tool.isRunning()
		tool.patch(acp.ToolCallUpdate{
			Title: c.Title, Status: c.Status, RawInput: c.RawInput, Content: c.Content, RawOutput: c.RawOutput, Meta: c.Meta,
		}, t.Secrets)
		if t.mustYield && wasRunning && t.isBetweenCalls() {
			t.yield()
		}
	}
}

// isBetweenCalls reports whether an interruption would kill no command. The caller must hold t.mu.
func (t *Transcript) isBetweenCalls() bool {
	isRunning := func(c toolCall) bool { return c.isRunning() }
	return t.yield != nil && len(t.background.tasks) == 0 && !slices.ContainsFunc(t.tools, isRunning)
}

// begin prepares t for a prompt. The commands of an earlier prompt were killed with its container.
func (t *Transcript) begin(yield func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.yield = yield
	t.background = background{}
	for i := range t.tools {
		t.tools[i].isAbandoned = true
	}
}

// SetYield says whether a newer message is waiting. If so, the prompt is canceled as soon as the running
// tool calls have finished. A response that needs no further tool call is never interrupted.
func (t *Transcript) SetYield(mustYield bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mustYield = mustYield
}

// EndMessage makes the program's next text start a new message.
func (t *Transcript) EndMessage() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.messages.isEnded = true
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
	t.messages.isEnded = true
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

// Progress returns the plan, the tool calls and the messages so far. The caller must trim the result.
func (t *Transcript) Progress() api.TurnProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := t.Secrets.ApplyToPartial(string(t.messages.latest))
	progress := api.TurnProgress{Plan: t.plan, Omitted: t.omitted, Text: strings.TrimSpace(text)}
	for _, c := range t.tools {
		progress.Tools = append(progress.Tools, c.step(t.Secrets))
	}
	progress.Tools = append(progress.Tools, t.messages.steps(t.Secrets)...)
	return progress
}

// Reply returns the program's response so far.
func (t *Transcript) Reply() Reply {
	t.mu.Lock()
	defer t.mu.Unlock()
	reply := t.messages.reply(t.Secrets)
	reply.Images = t.images
	return reply
}
