package acpclient

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coder/acp-go-sdk"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// This file handles commands that outlast the program's response. ACP has no message for them. Claude Code
// reports its own through an extension, and continues by itself when one has finished.

const (
	// maxBackgroundWait bounds the delay of a reply whose program has left a server running.
	maxBackgroundWait = 10 * time.Minute
	// resumeDelay is how long Claude Code has to continue after its last background task has finished.
	resumeDelay  = 2 * time.Second
	pollInterval = 100 * time.Millisecond
	// maxUnfinished limits the commands that Unfinished returns.
	maxUnfinished = 10

	claudeMessageMethod = "_claude/sdkMessage"
)

// sessionMeta subscribes to the messages that applyClaudeMessage reads. Other programs ignore it.
var sessionMeta = acp.Meta{"claudeCode": json.RawMessage(`{"emitRawSDKMessages": [` +
	`{"type": "system", "subtype": "background_tasks_changed"}, {"type": "system", "subtype": "session_state_changed"}]}`)}

// background is the state of Claude Code's background tasks.
type background struct {
	// tasks holds the descriptions of the running tasks.
	tasks []string
	// isUsed is true once the prompt has started a task.
	isUsed    bool
	isWorking bool
	changed   time.Time
}

func (t *Transcript) applyClaudeMessage(params json.RawMessage) {
	var notification struct {
		Message struct {
			Subtype string `json:"subtype"`
			State   string `json:"state"`
			Tasks   []struct {
				Description string `json:"description"`
				// Ambient marks a watcher, which never finishes.
				Ambient bool `json:"ambient"`
			} `json:"tasks"`
		} `json:"message"`
	}
	_ = json.Unmarshal(params, &notification) // any other value has no subtype
	t.mu.Lock()
	defer t.mu.Unlock()
	switch message := notification.Message; message.Subtype {
	case "session_state_changed":
		t.background.isWorking = message.State != "idle"
	case "background_tasks_changed":
		t.background.tasks = nil
		for _, task := range message.Tasks {
			if !task.Ambient && len(t.background.tasks) < maxUnfinished {
				t.background.tasks = append(t.background.tasks, field(t.Secrets, task.Description))
				t.background.isUsed = true
			}
		}
	}
	t.background.changed = time.Now()
}

// mustWait reports whether the program is working, or is likely to continue.
func (t *Transcript) mustWait() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.background
	patience := resumeDelay
	if len(b.tasks) > 0 {
		patience = maxBackgroundWait
	}
	return b.isUsed && (b.isWorking || time.Since(b.changed) < patience)
}

// AwaitBackground waits until the program has finished its background tasks, and has responded to their
// results. It stops waiting for tasks once nothing has changed for maxBackgroundWait. Call it after Prompt.
func (p *Process) AwaitBackground(ctx context.Context, t *Transcript) error {
	for t.mustWait() {
		if !lifecycle.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
		if p.hasExited() {
			return p.exit
		}
	}
	return nil
}

// Unfinished describes the commands that Stop will kill. The texts are masked, and safe in Markdown code.
// It works even if ctx is canceled.
func (p *Process) Unfinished(ctx context.Context, t *Transcript) []string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gracePeriod)
	defer cancel()
	orphans, _ := p.helper.Orphans(ctx) // saving the files reports a broken container
	t.mu.Lock()
	defer t.mu.Unlock()
	commands := slices.Clone(t.background.tasks)
	for _, c := range t.tools {
		if c.isRunning() && !c.isAsking && c.status == acp.ToolCallStatusInProgress {
			commands = append(commands, c.title)
		}
	}
	commands = slices.Concat(commands, orphans, p.killed)
	commands = commands[:min(len(commands), maxUnfinished)]
	for i, command := range commands {
		words := strings.Fields(strings.ReplaceAll(t.Secrets.Apply(command), "`", "'"))
		commands[i] = fmt.Sprintf("%.80s", strings.Join(words, " "))
	}
	return commands
}
