package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Limits of a TurnProgress.
const (
	maxPlanSteps    = 20
	maxToolSteps    = 100
	maxOmittedSteps = 1_000_000
	maxTitleRunes   = 200
	// maxOutputBytes limits the output of one tool call, and the narration.
	maxOutputBytes = 2 << 10
	// maxProgressBytes limits the JSON. It has room for the plan and the narration, even if they are all escaped.
	maxProgressBytes = 48 << 10
)

// Values of TurnStatus.State.
const (
	// TurnQueued means that the agent is online, and has not started the turn.
	TurnQueued = "queued"
	// TurnOffline means that the turn waits for the agent's harness to connect.
	TurnOffline = "offline"
	TurnWorking = "working"
	// TurnWaiting means that the turn waits for an approval.
	TurnWaiting = "waiting"
	TurnDone    = "done"
	TurnFailed  = "failed"
	// TurnStopped means that a person or a limit stopped the turn.
	TurnStopped = "stopped"
)

// Values of TurnStep.Status, from the Agent Client Protocol.
const (
	StepPending    = "pending"
	StepInProgress = "in_progress"
	StepCompleted  = "completed"
	StepFailed     = "failed"
)

// TurnStep is an entry of an agent's plan, or a tool call.
type TurnStep struct {
	Title string `json:"title"`
	// Status is "pending", "in_progress", "completed" or "failed".
	Status string `json:"status"`
	// Output is the text that a tool call printed, or the change that it made. Beyond 2 KiB, its
	// middle is left out. The relay returns it only from GetTurnOutput.
	Output string `json:"output,omitempty"`
	// ByHarness is true for what the harness itself has seen, such as a push or a refusal. The agent's program chooses
	// the text of all other steps.
	ByHarness bool `json:"by_harness,omitempty"`
}

// TurnProgress is a snapshot of a turn's work, as the agent reported it.
type TurnProgress struct {
	Plan []TurnStep `json:"plan,omitempty"`
	// Tools lists the latest 100 tool calls, oldest first. Omitted is the number of earlier calls.
	Tools   []TurnStep `json:"tools,omitempty"`
	Omitted int        `json:"omitted,omitempty"`
	// Text is the agent's latest narration.
	Text string `json:"text,omitempty"`
	// Reply is the finished reply, while the harness saves the turn's files. StopTurn posts it. A TurnStatus omits it.
	Reply string `json:"reply,omitempty"`
}

// Trim returns a copy of p without Reply, whose JSON has at most 48 KiB. It drops the oldest outputs first, and then
// the oldest tool calls. It drops the harness's steps last, so that a program cannot displace them.
func (p TurnProgress) Trim() TurnProgress {
	p.Reply = ""
	dropped := max(len(p.Tools)-maxToolSteps, 0)
	p.Omitted = min(max(p.Omitted, 0), maxOmittedSteps) + dropped
	p.Plan = withoutOutput(trimSteps(p.Plan[:min(len(p.Plan), maxPlanSteps)]))
	p.Tools = trimSteps(dropOldest(p.Tools, dropped))
	p.Text = trimMiddle(p.Text)
	excess := jsonSize(p) - maxProgressBytes
	for i := 0; i < len(p.Tools) && excess > 0; i++ {
		before := jsonSize(p.Tools[i])
		p.Tools[i].Output = ""
		excess -= before - jsonSize(p.Tools[i])
	}
	for excess > 0 {
		p.Tools = dropOldest(p.Tools, 1)
		p.Omitted++
		excess = jsonSize(p) - maxProgressBytes
	}
	return p
}

// dropOldest returns a copy of steps that lacks n of them.
func dropOldest(steps []TurnStep, n int) (kept []TurnStep) {
	for _, step := range steps {
		if n > 0 && !step.ByHarness {
			n--
		} else {
			kept = append(kept, step)
		}
	}
	return kept[n:]
}

// WithoutOutput returns a copy of p that has no output of tool calls, and no Reply.
func (p TurnProgress) WithoutOutput() TurnProgress {
	p.Reply = ""
	p.Tools = withoutOutput(p.Tools)
	return p
}

func withoutOutput(steps []TurnStep) []TurnStep {
	steps = slices.Clone(steps)
	for i := range steps {
		steps[i].Output = ""
	}
	return steps
}

func trimSteps(steps []TurnStep) (trimmed []TurnStep) {
	for _, step := range steps {
		step.Title = fmt.Sprintf("%.*s", maxTitleRunes, step.Title)
		step.Output = trimMiddle(step.Output)
		if !slices.Contains([]string{StepInProgress, StepCompleted, StepFailed}, step.Status) {
			step.Status = StepPending
		}
		trimmed = append(trimmed, step)
	}
	return trimmed
}

// trimMiddle keeps both ends of a text, because a command usually prints its result last.
func trimMiddle(text string) string {
	const gap = "\n[…]\n"
	const half = (maxOutputBytes - len(gap)) / 2
	if len(text) <= maxOutputBytes {
		return text
	}
	return strings.ToValidUTF8(text[:half]+gap+text[len(text)-half:], "")
}

func jsonSize(v any) int {
	data, _ := json.Marshal(v) //nolint:errchkjson // the values are strings, numbers and lists of them
	return len(data)
}

// TurnStatus describes a turn to the readers of its thread. It is also the content of events of
// kinds 24201 and 44201. It omits the output of tool calls.
type TurnStatus struct {
	// Turn is the ID of the latest attempt. It is empty until the turn starts.
	Turn   string       `json:"turn"`
	Agent  nostr.PubKey `json:"agent"`
	Asker  nostr.PubKey `json:"asker"`
	Owner  nostr.PubKey `json:"owner"`
	Thread nostr.ID     `json:"thread"`
	Prompt nostr.ID     `json:"prompt"`
	// State is "queued", "offline", "working" or "waiting". A finished turn is "done", "failed" or "stopped".
	State string `json:"state"`
	// Attempts is the number of times that the turn has started. Tools has the calls of all attempts.
	Attempts int `json:"attempts"`
	TurnProgress
}

// TurnQuery selects unfinished turns.
type TurnQuery struct {
	Channel string `json:"-" path:"channel"`
	// Thread selects the turns of one thread by its root.
	Thread nostr.ID `json:"-" query:"thread"`
}

// Validate checks the channel's ID.
func (q *TurnQuery) Validate() error {
	if !nostr.ValidChannelID(q.Channel) {
		return errChannel
	}
	return nil
}

// TurnList lists turns.
type TurnList struct {
	Turns []TurnStatus `json:"turns"`
}
