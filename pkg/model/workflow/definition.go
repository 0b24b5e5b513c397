// Package workflow implements the workflow language: YAML definitions, conditions, templates and
// schedules. It also declares the JSON types of the workflow HTTP API. It performs no I/O.
//
// A definition is the content of a kind 30620 event. The language extends Buzz's with commands,
// retry, on_error, time zones and role approvers.
package workflow

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/text/charset"
	"github.com/apiary-relay/apiary/pkg/text/typed"
)

const (
	// MaxSize is the maximum size in bytes of a definition, and of a trigger's JSON inputs.
	MaxSize = 64 << 10
	// MaxSteps is the maximum number of steps in a workflow.
	MaxSteps = 50

	maxHeaders  = 32
	maxAttempts = 20
	maxBackoff  = time.Hour
	day         = 24 * time.Hour
	maxDuration = 90 * day
)

// TriggerType names the cause of a run.
type TriggerType string

// Trigger types. The owner can start any workflow manually, whatever its trigger.
const (
	OnMessage  TriggerType = "message_posted"
	OnReaction TriggerType = "reaction_added"
	OnDiff     TriggerType = "diff_posted"
	OnCommand  TriggerType = "command"
	OnSchedule TriggerType = "schedule"
	OnWebhook  TriggerType = "webhook"
	OnManual   TriggerType = "manual"
)

var triggerTypes = []TriggerType{OnMessage, OnReaction, OnDiff, OnCommand, OnSchedule, OnWebhook, OnManual}

// IsEvent reports whether the trigger is an event in the workflow's channel.
func (t TriggerType) IsEvent() bool { return slices.Contains(EventTriggers(), t) }

// EventTriggers returns the triggers for which IsEvent is true.
func EventTriggers() []TriggerType { return []TriggerType{OnMessage, OnReaction, OnDiff, OnCommand} }

// WebhooksDisabled is the message for a call_webhook step in a community that does not allow them.
const WebhooksDisabled = "outgoing webhooks are off in this community; a community admin can turn them on"

// Action names what a step does.
type Action string

// Actions.
const (
	SendMessage     Action = "send_message"
	SendDM          Action = "send_dm"
	SetChannelTopic Action = "set_channel_topic"
	AddReaction     Action = "add_reaction"
	CallWebhook     Action = "call_webhook"
	RequestApproval Action = "request_approval"
	Delay           Action = "delay"
)

var actions = []Action{SendMessage, SendDM, SetChannelTopic, AddReaction, CallWebhook, RequestApproval, Delay}

// Definition is a validated workflow. It is immutable and safe for concurrent use.
type Definition struct {
	Name    string
	Enabled bool
	On      TriggerType
	// Schedule is set only if On is OnSchedule.
	Schedule *Schedule
	// Command is set only if On is OnCommand.
	Command *api.Command
	// Steps contains from 1 to MaxSteps steps.
	Steps []*Step

	filter *Condition
	emoji  string
	inputs map[string]bool // the paths that conditions and templates read

	warnings []string
	read     []string // the trigger's variables in the field that is being parsed
	unset    error
}

// CheckChannel returns an error if a step could never run in the channel with the given ID.
func (d *Definition) CheckChannel(id string) error {
	for _, s := range d.Steps {
		literal := s.channel.prefix()
		if !strings.HasPrefix(id, literal) || len(s.channel) == 1 && literal != "" && literal != id {
			return fmt.Errorf("step %s: %w", s.ID, errOtherChannel)
		}
	}
	return nil
}

var errOtherChannel = errors.New("a workflow can post only to its own channel")

// baseEmoji removes variation selectors, skin tones and a shortcode's colons. NIP-25 writes a like
// as "+" or nothing and a dislike as "-", which clients show as thumbs.
func baseEmoji(reaction string) string {
	switch reaction {
	case "", "+":
		return "👍"
	case "-":
		return "👎"
	}
	return strings.Map(func(r rune) rune {
		if r == '\ufe0e' || r == '\ufe0f' || '\U0001F3FB' <= r && r <= '\U0001F3FF' {
			return -1
		}
		return r
	}, strings.Trim(reaction, ":"))
}

// Matches reports whether t passes the trigger's emoji and filter. A command with a mistake always does, because
// it has no arguments to filter by.
func (d *Definition) Matches(t *Trigger) (bool, error) {
	if t.Mistake != "" {
		return true, nil
	}
	if d.emoji != "" && baseEmoji(d.emoji) != baseEmoji(t.Emoji) {
		return false, nil
	}
	return d.filter.Eval(NewScope(t, nil))
}

// CallsWebhooks reports whether any step can send data out of the relay.
func (d *Definition) CallsWebhooks() bool {
	return slices.ContainsFunc(d.Steps, func(s *Step) bool { return s.Action == CallWebhook })
}

// AllowsOwner reports whether a user with the given channel role may own the workflow. The role of
// a non-member is empty.
func (d *Definition) AllowsOwner(role string) bool {
	return IsAdmin(role) || access.Seat{Role: role, Restricted: true}.Posts() && !d.CallsWebhooks()
}

// IsAdmin reports whether a channel role is owner or admin.
func IsAdmin(role string) bool { return role == "owner" || role == "admin" }

// Step is one step of a workflow. Render returns its arguments.
type Step struct {
	ID     string
	Action Action
	// If is nil for an unconditional step.
	If *Condition
	// Timeout limits the whole step, including retries and waits. 0 means no limit.
	Timeout time.Duration
	// Retry is zero if the step has no retry policy.
	Retry Retry
	// ContinueOnError lets the run proceed after the step fails.
	ContinueOnError bool
	// Wait is the duration of a delay or the lifetime of an approval request.
	Wait          time.Duration
	ReplyInThread bool
	// PreventSelfApproval keeps the users who caused the run from granting the step's approval.
	PreventSelfApproval bool
	// StatusIsTested is set if a later step's condition reads the HTTP status of this step's call.
	StatusIsTested bool

	// text is the action's main argument: text, topic, emoji or message.
	text, channel, to, from template
	request                 *requestTemplate
}

// Retry is a step's retry policy.
type Retry struct {
	// Attempts includes the first attempt.
	Attempts int
	// Backoff is the delay after the first failure.
	Backoff time.Duration
}

// Delay returns how long to wait after the given number of failures. The delay doubles each time,
// up to an hour.
func (r Retry) Delay(failures int) time.Duration {
	return min(min(r.Backoff, maxBackoff)<<(failures-1), maxBackoff)
}

// Args holds a step's rendered arguments. Fields that the action does not use are zero.
type Args struct {
	// Text is the message, topic or emoji.
	Text string
	// Mentionable is the message with the values of its placeholders made inert. They can complete a mention that
	// the definition starts, as in @{{trigger.team}}, but can neither start one nor hide one.
	Mentionable string
	To          nostr.PubKey
	From        Approver
	Request     *Request
	// People holds the keys that the name filter was given. See Scope.SetNames.
	People []nostr.PubKey
}

// Render expands the step's templates and validates the results.
func (s *Step) Render(scope Scope) (Args, error) {
	r := &renderer{scope: scope}
	var escape escaper = verbatim
	if s.Action == RequestApproval {
		// Clients show the request as plain text, so only an invisible character could hide part of a value.
		escape = escapeValues(charset.Reveal)
	}
	args := Args{Text: r.render(s.text, escape)}
	var err error
	switch s.Action {
	case SendMessage:
		args.Mentionable = (&renderer{scope: scope}).render(s.text, escapeValues(withoutMarks))
		if channel := r.text(s.channel); channel != "" && channel != scope["trigger_channel_id"] {
			err = errOtherChannel
		}
	case SendDM:
		if args.To, err = nip19.ParsePubKey(r.text(s.to)); err != nil {
			err = errRecipient
		}
	case RequestApproval:
		args.From, err = parseApprover(r.text(s.from))
	case CallWebhook:
		args.Request, err = s.request.render(r)
	default:
	}
	if (s.ReplyInThread || s.Action == AddReaction) && scope["trigger_message_id"] == "" {
		err = errors.New("the run was not triggered by a message")
	}
	if r.err != nil {
		return Args{}, r.err
	}
	args.People = r.people
	return args, err
}

// withoutMarks removes what starts a mention, a link to a profile, or Markdown's code.
var withoutMarks = strings.NewReplacer("@", " ", "＠", " ", ":", " ", "`", " ", "~", " ").Replace

// AcceptsStatus reports whether the step's call succeeds with an HTTP status. One outside 2xx is a failure, unless
// the definition handles it. With a retry policy, a transient status always fails the attempt.
func (s *Step) AcceptsStatus(status int) bool {
	if IsTransient(status) && s.Retry.Attempts > 0 {
		return false
	}
	return status/100 == 2 || s.StatusIsTested
}

// IsTransient reports whether a request that got an HTTP status is worth repeating.
func IsTransient(status int) bool {
	return status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
}

var errRecipient = errors.New("the recipient must be a hex public key or an npub")

// Approver specifies which users may decide an approval: "any", "role:owner", "role:admin",
// "role:member", "group:" and a handle, or a hex public key.
type Approver string

var approverRoles = map[Approver][]string{
	"role:owner":  {"owner"},
	"role:admin":  {"owner", "admin"},
	"role:member": {"owner", "admin", "member"},
	"any":         {"owner", "admin", "member", "bot"},
}

func parseApprover(text string) (Approver, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if Approver(text).Roles() != nil {
		return Approver(text), nil
	}
	key, err := nip19.ParsePubKey(text)
	if err != nil {
		return "", errors.New("the approver must be any, role:owner, role:admin, role:member, group:HANDLE or a public key")
	}
	return Approver(key.String()), nil
}

// Roles returns the channel roles that may decide, or nil if a is a key.
func (a Approver) Roles() []string {
	if a.Group() != "" {
		return approverRoles["role:member"]
	}
	return approverRoles[a]
}

// Group returns the handle of the group that the user must also belong to, or "".
func (a Approver) Group() string {
	if handle, ok := strings.CutPrefix(string(a), "group:"); ok && api.ValidHandle(handle) {
		return handle
	}
	return ""
}

// Allows reports whether a user with the given key and channel role may decide. A guest of the channel
// may not, even by name. The caller must check Group.
func (a Approver) Allows(key nostr.PubKey, role string) bool {
	return string(a) == key.String() && access.Seat{Role: role}.Posts() || slices.Contains(a.Roles(), role)
}

// parseDuration also accepts whole seconds ("90"), as Buzz does.
func parseDuration(text string) (time.Duration, error) {
	if _, err := strconv.ParseUint(text, 10, 32); err == nil {
		text += "s"
	}
	d, err := typed.Duration(text)
	if err != nil || d < 0 || d > maxDuration {
		return 0, fmt.Errorf("must be a duration such as 30s, 5m, 2h or 3d, up to %dd", maxDuration/day)
	}
	return d, nil
}
