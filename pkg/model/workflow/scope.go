package workflow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Trigger describes the cause of a run. Keys and event IDs are in hex.
type Trigger struct {
	Type    TriggerType `json:"type"`
	Channel string      `json:"channel_id"`
	// Timestamp is the event's created_at, the scheduled instant or the request time, in Unix seconds.
	Timestamp int64  `json:"timestamp"`
	Text      string `json:"text,omitempty"`
	Author    string `json:"author,omitempty"`
	Emoji     string `json:"emoji,omitempty"`
	// TokenOwner is the person whose token or assistant posted the message, if one did. Author is then
	// often the relay. Erasing the person deletes the run.
	TokenOwner string `json:"-"`
	// Webhook is the name of the incoming webhook that posted the triggering message, if one did.
	Webhook string `json:"webhook,omitempty"`
	// MessageID is the triggering message, or the target of the triggering reaction.
	MessageID string `json:"message_id,omitempty"`
	// RootID and ParentID are set if that message is a reply.
	RootID   string `json:"root_message_id,omitempty"`
	ParentID string `json:"parent_message_id,omitempty"`
	// Inputs holds the fields of a webhook request or manual trigger, or the arguments of a command.
	Inputs map[string]string `json:"inputs,omitempty"`
	// Mistake says what is wrong with the arguments of a command. The run then only replies with the usage.
	Mistake string `json:"mistake,omitempty"`
	// AgentReply is the value of the event's kind.AgentReplyTag, if that is an event ID.
	AgentReply string `json:"agent_reply,omitempty"`
	// Origin says who caused the trigger. It is empty for a schedule, and for a request that no workflow sent.
	Origin origin.Origin `json:"origin,omitempty"`
	// Depth is the number of workflow runs in the chain that led to this trigger.
	Depth int `json:"depth,omitempty"`
	// Chain is shared by all runs that one original trigger causes. It is nil if the run starts
	// its own chain.
	Chain *uuid.UUID `json:"-"`
}

// Initiators returns the hex keys of everyone in the chain that caused the trigger. It is never nil.
func (t *Trigger) Initiators() []string {
	keys := []string{t.Author}
	for _, key := range t.Origin.Parties() {
		keys = append(keys, key.String())
	}
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return key == "" })
}

// OriginOfRun returns the origin of the events that a run with this trigger writes.
func (t *Trigger) OriginOfRun(workflow, run uuid.UUID, owner nostr.PubKey) origin.Origin {
	step := origin.Step{Means: origin.Workflow, Credential: workflow.String(), Person: owner, Instance: run.String()}
	return t.Origin.Then(step).AtDepth(t.Depth + 1)
}

// ParseInputs converts a JSON object to trigger inputs. Strings are unquoted, and other values stay
// JSON text. An empty body has no inputs.
func ParseInputs(body []byte) (map[string]string, error) {
	if len(body) > MaxSize {
		return nil, fmt.Errorf("inputs exceed %d bytes", MaxSize)
	}
	var fields map[string]json.RawMessage
	if len(bytes.TrimSpace(body)) > 0 && json.Unmarshal(body, &fields) != nil {
		return nil, errors.New("inputs must be a JSON object")
	}
	inputs := make(map[string]string, len(fields))
	for name, raw := range fields {
		inputs[name] = newDocument(raw).text
	}
	return inputs, nil
}

// Scope holds the variables of conditions and templates. The template {{steps.a.output.b}} reads
// the variable steps_a_output_b.
type Scope map[string]any

// nestedKey holds the document in which a Scope looks up all other variables. No variable has this name.
const nestedKey = "."

// namesKey is like nestedKey for the names of people.
const namesKey = ".names"

// SetNames gives the name filter its results, by hex key. It writes any other key as an npub.
func (s Scope) SetNames(names map[string]string) { s[namesKey] = names }

func (s Scope) get(variable string) any {
	if value, ok := s[variable]; ok {
		return value
	}
	if root, ok := s[nestedKey].(*document); ok {
		if text, ok := root.find(variable, 0); ok {
			return text
		}
	}
	return nil
}

// inputPath returns the field of a payload that a variable can read.
func inputPath(variable string) (string, bool) {
	root, path, _ := strings.Cut(variable, "_")
	return path, path != "" && (root == "trigger" || root == "inputs")
}

// NewScope returns the variables after the given steps. Inputs can supply the trigger's text and
// webhook, but cannot override its other fields.
func NewScope(t *Trigger, trace []api.StepResult) Scope {
	scope := Scope{
		"trigger_text":              cmp.Or(t.Text, t.Inputs["text"]),
		"trigger_author":            t.Author,
		"trigger_channel_id":        t.Channel,
		"trigger_timestamp":         strconv.FormatInt(t.Timestamp, 10),
		"trigger_webhook":           cmp.Or(t.Webhook, t.Inputs["webhook"]),
		"trigger_emoji":             t.Emoji,
		"trigger_message_id":        t.MessageID,
		"trigger_root_message_id":   cmp.Or(t.RootID, t.MessageID),
		"trigger_parent_message_id": t.ParentID,
		"trigger_is_reply":          t.ParentID != "",
	}
	inputs := documentOf(t.Inputs)
	nested := map[string]*document{"trigger": inputs, "inputs": inputs}
	scope[nestedKey] = &document{fields: nested}
	for _, step := range trace {
		prefix := "steps_" + step.StepID
		scope[prefix+"_status"] = string(step.Status)
		scope[prefix+"_output_error"] = step.Error
		for name, value := range step.Output {
			if n, ok := value.(float64); ok { // outputs are integers, which JSON decodes as floats
				value = int64(n)
			}
			scope[prefix+"_output_"+name] = value
			if text, ok := value.(string); ok {
				nested[prefix+"_output_"+name] = &document{text: text}
			}
		}
	}
	return scope
}
