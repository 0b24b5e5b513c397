package workflow

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/text/yamldoc"
)

var stepID = regexp.MustCompile(`^\w{1,64}$`)

// Parse validates and compiles a definition. It returns an [*Error] for the first problem. Unknown
// fields are errors, so that a typo cannot silently disable a condition.
func Parse(source string) (*Definition, error) {
	root, err := yamldoc.Parse(source, MaxSize)
	if err != nil {
		return nil, err
	}
	if root == nil {
		return nil, &Error{Line: 1, Column: 1, Message: "the definition is empty"}
	}
	p := &parser{}
	m := p.mapping(root)
	m.require("name", "trigger", "steps")
	d := &Definition{Name: strings.TrimSpace(m.string("name")), Enabled: m.bool("enabled", true)}
	d.inputs = map[string]bool{}
	p.definition = d
	m.check("name", d.Name != "" && len(d.Name) <= 256, "must be from 1 to 256 bytes long")
	description := m.string("description")
	m.rejectUnknown()
	if node := m.get("trigger"); node != nil {
		d.parseTrigger(p.mapping(node))
	}
	if node := m.get("steps"); node != nil {
		m.check("steps", node.Kind == yaml.SequenceNode && len(node.Content) > 0 && len(node.Content) <= MaxSteps,
			fmt.Sprintf("must be a list of 1 to %d steps", MaxSteps))
		for i := 0; i < len(node.Content) && p.err == nil; i++ {
			d.Steps = append(d.Steps, d.parseStep(p.mapping(node.Content[i])))
		}
	}
	if p.err != nil {
		return nil, p.err
	}
	if d.Command != nil {
		d.Command.Description = fmt.Sprintf("%.200s", cmp.Or(description, d.Name))
	}
	d.warnings = droppedWords(root)
	return d, nil
}

func (d *Definition) parseTrigger(m *mapping) {
	m.require("on")
	d.On = enum(m, "on", "", triggerTypes...)
	if d.On == OnCommand {
		d.Command = parseCommand(m)
	}
	if d.On.IsEvent() {
		d.filter = d.parseCondition(m, "filter")
	}
	if d.On == OnReaction {
		d.emoji = m.string("emoji")
	}
	if d.On == OnSchedule {
		d.Schedule = parseSchedule(m)
	}
	m.rejectUnknown()
}

// parseCondition compiles a condition that can refer to the steps parsed so far.
func (d *Definition) parseCondition(m *mapping, name string) *Condition {
	return field(m, name, nil, func(text string) (*Condition, error) {
		m.conditionBytes += len(text)
		if len(text) > maxConditionSize || m.conditionBytes > maxTotalConditionSize {
			return nil, fmt.Errorf("conditions are limited to %d bytes each and %d bytes in total",
				maxConditionSize, maxTotalConditionSize)
		}
		return m.compileCondition(text, func(variable string) bool {
			path, _ := inputPath(variable)
			for _, s := range d.Steps {
				s.StatusIsTested = s.StatusIsTested || variable == "steps_"+s.ID+"_output_status"
			}
			// An event's only inputs are a command's arguments.
			return d.use(variable) && (isBuiltIn(variable) || name != "filter" || d.hasArgument(path))
		})
	})
}

// outputs lists the outputs of each action, except for "error", which every step has.
var outputs = map[Action][]string{
	SendMessage:     {"sent", "event_id", "not_in_channel"},
	SendDM:          {"sent", "event_id"},
	SetChannelTopic: {"updated"},
	AddReaction:     {"added"},
	CallWebhook:     {"status", "body", "truncated"},
	RequestApproval: {"approved", "status", "approver", "note"},
	Delay:           {"slept_secs"},
}

// use records that the next step reads a variable, and reports whether it can ever be set. Inputs
// are known only at run time, so they always can.
func (d *Definition) use(variable string) bool {
	if path, ok := inputPath(variable); ok {
		d.inputs[path] = true
		d.read = append(d.read, variable)
		return true
	}
	return slices.ContainsFunc(d.Steps, func(s *Step) bool {
		name, ok := strings.CutPrefix(variable, "steps_"+s.ID+"_output_")
		if !ok {
			return variable == "steps_"+s.ID+"_status"
		}
		if strings.HasPrefix(name, "body.") || strings.HasPrefix(name, "body_") {
			name = "body"
		}
		return name == "error" || slices.Contains(outputs[s.Action], name)
	})
}

func (d *Definition) useTemplate(t template) error {
	for _, s := range t {
		// Secrets are set after the save. They are not in use, which would allow them in conditions.
		if s.variable != "" && !strings.HasPrefix(s.variable, secretPrefix) && !d.use(s.variable) {
			return fmt.Errorf("unknown variable %.100s; use the status or an output of an earlier step", s.source)
		}
	}
	return nil
}

func (d *Definition) parseStep(m *mapping) *Step {
	m.require("id", "action")
	s := &Step{
		ID:              m.string("id"),
		Action:          enum(m, "action", "", actions...),
		If:              d.parseCondition(m, "if"),
		Timeout:         time.Duration(m.positive("timeout_secs", 0, int(maxDuration.Seconds()))) * time.Second,
		ContinueOnError: enum(m, "on_error", "fail", "fail", "continue") == "continue",
	}
	m.string("name")
	m.check("id", stepID.MatchString(s.ID), "must be 1 to 64 letters, digits or underscores")
	m.check("id", !slices.ContainsFunc(d.Steps, func(o *Step) bool { return o.ID == s.ID }), "duplicate step ID")
	if s.Action != Delay && s.Action != RequestApproval && m.get("retry") != nil {
		retry := m.mapping(m.get("retry"))
		s.Retry = Retry{retry.positive("attempts", 3, maxAttempts), retry.duration("backoff", time.Second)}
		retry.rejectUnknown()
	}
	s.parseArgs(m, d.On)
	m.check("action", len(secretsIn(s.text, s.channel, s.to, s.from)) == 0, "only call_webhook can use secrets")
	m.rejectUnknown()
	return s
}

func (s *Step) parseArgs(m *mapping, on TriggerType) {
	const needsMessage = "requires a message_posted, reaction_added, diff_posted or command trigger"
	switch s.Action {
	case SendMessage:
		m.require("text")
		s.text = m.template("text")
		s.channel = m.template("channel")
		s.ReplyInThread = m.bool("reply_in_thread", false)
		m.check("reply_in_thread", !s.ReplyInThread || on.IsEvent(), needsMessage)
	case SendDM:
		m.require("to", "text")
		s.text = m.template("text")
		s.to = field(m, "to", nil, parseRecipientTemplate)
	case SetChannelTopic:
		m.require("topic")
		s.text = m.template("topic")
	case AddReaction:
		m.require("emoji")
		s.text = m.template("emoji")
		m.check("action", on.IsEvent(), needsMessage)
	case CallWebhook:
		s.request = parseRequest(m)
	case RequestApproval:
		m.require("from", "message")
		s.text = m.template("message")
		s.from = field(m, "from", nil, parseApproverTemplate)
		s.PreventSelfApproval = m.bool("prevent_self_approval", false)
		s.Wait = m.duration("timeout", day)
		m.check("timeout", s.Wait > 0, "must be positive")
	case Delay:
		m.require("duration")
		s.Wait = m.duration("duration", 0)
		m.check("duration", s.Timeout == 0 || s.Wait < s.Timeout, "must be shorter than timeout_secs")
	}
}

func parseRecipientTemplate(text string) (template, error) {
	if _, err := nip19.ParsePubKey(text); err != nil && !placeholder.MatchString(text) {
		return nil, errRecipient
	}
	return parseTemplate(text)
}

// parseApproverTemplate treats an empty literal as "any", as Buzz does. A template that renders as
// empty fails its step instead.
func parseApproverTemplate(text string) (template, error) {
	text = cmp.Or(text, "any")
	if _, err := parseApprover(text); err != nil && !placeholder.MatchString(text) {
		return nil, err
	}
	return parseTemplate(text)
}
