package agent

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/api"
)

const (
	// maxReplyBytes leaves room for a failure and attachments within the relay's limit of 64 KiB.
	maxReplyBytes = 60 << 10
	// maxSteps is the number of tool calls in a turn's record.
	maxSteps = 100
)

// work collects an agent's output during one turn. It is safe for concurrent use.
type work struct {
	// permit blocks until there is a decision about a tool call. It returns the reason for a refusal.
	permit  func(toolCall) error
	secrets mask

	mu sync.Mutex
	// text is the latest message. If a tool call has followed, it was narration, and the next text replaces it.
	text        []byte
	message     acp.MessageId
	isNarration bool
	images      []acp.ContentBlockImage
	plan        []api.TurnStep
	tools       []toolCall // the latest maxSteps
	omitted     int
	notices     notices
	// wait is the For of the container's current engine.Wait, or empty.
	wait string
	// changes has the latest push to each remote.
	changes []change
	pushes  int
	used    tokens
}

func (w *work) apply(u acp.SessionUpdate) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case u.AgentMessageChunk != nil:
		content := u.AgentMessageChunk.Content
		if content.Text != nil {
			w.say(u.AgentMessageChunk.MessageId, content.Text.Text)
		}
		if content.Image != nil && len(w.images) < maxFiles {
			w.images = append(w.images, *content.Image)
		}
	case u.Plan != nil:
		w.plan = nil
		for _, entry := range u.Plan.Entries[:min(len(u.Plan.Entries), maxSteps)] {
			w.plan = append(w.plan, api.TurnStep{Title: w.secrets.apply(entry.Content), Status: string(entry.Status)})
		}
	case u.ToolCall != nil:
		c := u.ToolCall
		tool := w.tool(c.ToolCallId)
		*tool = toolCall{id: tool.id, status: clip(c.Status)}
		tool.title = w.secrets.field(c.Title)
		tool.arguments = w.secrets.field(string(c.RawInput))
		tool.setOutput(c.Content, c.RawOutput, w.secrets)
	case u.ToolCallUpdate != nil:
		c := u.ToolCallUpdate
		w.tool(c.ToolCallId).patch(acp.ToolCallUpdate{
			Title: c.Title, Status: c.Status, RawInput: c.RawInput, Content: c.Content, RawOutput: c.RawOutput, Meta: c.Meta,
		}, w.secrets)
	}
}

// say adds a chunk of a message, whose ID is optional. The caller must hold w.mu.
func (w *work) say(id *acp.MessageId, chunk string) {
	message := *cmp.Or(id, &w.message)
	if (w.isNarration || message != w.message) && strings.TrimSpace(chunk) != "" {
		w.text = nil
		w.message = message
		w.isNarration = false
	}
	if len(w.text) <= maxReplyBytes {
		w.text = append(w.text, chunk...)
	}
}

// endMessage makes the next text replace the current one.
func (w *work) endMessage() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isNarration = true
}

// tool returns a call's entry, which it adds if necessary. The caller must hold w.mu.
func (w *work) tool(id acp.ToolCallId) *toolCall {
	id = clip(id)
	if i := slices.IndexFunc(w.tools, func(c toolCall) bool { return c.id == id }); i >= 0 {
		return &w.tools[i]
	}
	if len(w.tools) == maxSteps {
		w.tools = slices.Delete(w.tools, 0, 1)
		w.omitted++
	}
	w.isNarration = true
	w.tools = append(w.tools, toolCall{id: id})
	return &w.tools[len(w.tools)-1]
}

// describe returns all that is known about the call in a permission request.
func (w *work) describe(update acp.ToolCallUpdate) toolCall {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.tool(update.ToolCallId)
	c.patch(update, w.secrets)
	c.title = cmp.Or(c.title, "Unnamed tool")
	return *c
}

func (w *work) charge(added tokens) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used.input += added.input
	w.used.output += added.output
}

func (w *work) tokensUsed() tokens {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.used
}

// block adds a failed step of the harness's, whose title must be masked.
func (w *work) block(title string) { w.report(aboutOther, title) }

// blockWithOutput is like block, with masked text that the program can have chosen, and which a title must not have.
func (w *work) blockWithOutput(title, output string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notices.add(aboutOther, title, output)
}

// report is like block for a topic of which a program can cause many. It returns false if the step is a repetition,
// which the log can do without.
func (w *work) report(about topic, title string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.notices.add(about, title, "")
}

func (w *work) setWait(wait string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wait = wait
}

// countPush reports whether the turn may send another push.
func (w *work) countPush() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pushes++
	return w.pushes <= maxPushes
}

func (w *work) addChange(c change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changes = slices.DeleteFunc(w.changes, func(earlier change) bool { return earlier.repository == c.repository })
	w.changes = append(w.changes, c)
}

func (w *work) pushed() []change {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.changes)
}

func (w *work) refuse(id acp.ToolCallId, reason error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tool(id).refusal = reason.Error()
}

// snapshot returns the progress so far.
func (w *work) snapshot() api.TurnRenewal {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := w.secrets.applyToPartial(string(w.text))
	progress := api.TurnProgress{Plan: w.plan, Omitted: w.omitted, Text: strings.TrimSpace(text)}
	for _, c := range w.tools {
		progress.Tools = append(progress.Tools, c.step(w.secrets))
	}
	progress.Tools = append(progress.Tools, w.notices.steps()...)
	for _, c := range w.changes { // a turn that is stopped has no reply to say so
		title := "Pushed " + c.branch + " to " + c.repository
		progress.Tools = append(progress.Tools, api.TurnStep{Title: title, Status: api.StepCompleted, ByHarness: true})
	}
	if w.wait != "" {
		title := "Waiting for " + w.wait
		progress.Tools = append(progress.Tools, api.TurnStep{Title: title, Status: api.StepInProgress, ByHarness: true})
	}
	return api.TurnRenewal{TurnProgress: progress.Trim(), Tokens: w.used.input + w.used.output}
}

// result returns the reply and the images.
func (w *work) result() (api.TurnResult, []acp.ContentBlockImage) {
	w.mu.Lock()
	defer w.mu.Unlock()
	result := api.TurnResult{Text: strings.TrimSpace(w.secrets.apply(string(w.text)))}
	if len(w.text) > maxReplyBytes {
		start := w.secrets.applyToPartial(string(w.text[:maxReplyBytes]))
		result.Text = strings.ToValidUTF8(strings.TrimSpace(start), "") + "\n\n(The response was truncated.)"
	}
	return result, w.images
}
