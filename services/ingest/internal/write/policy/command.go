package policy

import (
	"cmp"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nipsl"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// Command is a parsed request to change state. Package command has the handlers.
type Command struct {
	CommandRules
	// Payload is the result of the handler's Parse function.
	Payload any
}

// CommandRules describes how a command kind is authorized and batched.
type CommandRules struct {
	// AllowNonMembers accepts the command from non-members of a closed community.
	AllowNonMembers bool
	// AllowTimedOut accepts the command from timed-out users, so that moderators can lift their own
	// timeouts.
	AllowTimedOut bool
	// DenyGuests rejects the command from guests of the community.
	DenyGuests bool
	// NeedsKey rejects the command if the relay has no signing key.
	NeedsKey bool
	// Scope names the state that the command changes, such as ":dm". A batch has one event per scope.
	// The default is the command's channel, or the whole community if it has no channel.
	Scope string
	// EmitBytes is the space reserved in the batch for the events that the command emits, including
	// EnvelopeOverhead for each. A command that exceeds it is rejected.
	EmitBytes int
	// Stale replaces StaleCommand, if the command's protocol has its own text.
	Stale Verdict
}

// CommandParser parses commands. *command.Registry implements it.
type CommandParser interface {
	Supports(k nostr.Kind) bool
	Parse(ve *ValidatedEvent) (*Command, Verdict)
}

const (
	// commandWindow is the maximum clock skew of an unstored command. It bounds how long the command's
	// ID is needed to detect replays.
	commandWindow = 15 * time.Minute
	// CommandRetention is how long after created_at an unstored command's ID is kept. The margin
	// covers clock differences between replicas.
	CommandRetention = commandWindow + time.Minute
)

// Common values of CommandRules.EmitBytes.
const (
	// MaxEmitBytes is enough for any change.
	MaxEmitBytes = 384 << 10
	// MemberEmitBytes is enough for a change to one member of one list.
	MemberEmitBytes = 32 << 10
	// ConversationEmitBytes is enough for a new conversation or a list of hidden ones.
	ConversationEmitBytes = 64 << 10
)

// checkSupported rejects commands without a handler. Storing one with OK true would imply that it
// was executed.
func checkSupported(ev *nostr.Event, commands CommandParser) Verdict {
	if !kind.IsCommand(ev) || commands != nil && commands.Supports(ev.Kind) {
		return Verdict{}
	}
	return unsupportedKind(ev.Kind)
}

// singleTags are the tags of which commands read only one. A second one would be ignored.
var singleTags = []string{
	"h", "role", "name", "about", "picture", "banner", "topic", "purpose", "visibility", "channel_type", "ttl",
	"archived", "previous_required", "code", "claim", "expiration", "icon", "report", "status", "action",
	"join_role", "auto_join", "d", "expected-revision", "rotate-secrets", "outgoing_webhooks",
}

// parseCommand sets ve.Command if the event is a command.
func (ve *ValidatedEvent) parseCommand(commands CommandParser, now time.Time) (v Verdict) {
	switch {
	case !kind.IsCommand(ve.Event):
		return Verdict{}
	case !ve.IsStored():
		v = checkTime(ve.Event.CreatedAt, commandWindow, now)
	case ve.ExpiresAt != 0:
		v = Invalid("this command must not have an expiration tag")
	}
	for _, name := range singleTags {
		if ve.Event.Tags.Count(name) > 1 {
			return Invalid("only one " + name + " tag is allowed")
		}
	}
	if v.Accepted() {
		ve.Command, v = commands.Parse(ve)
	}
	// A handler explains a missing tag, and a tag that is wrong for its command, more precisely.
	if v.Accepted() {
		v = checkCommandTags(ve.Event)
	}
	if ve.Event.Kind == nostr.KindSendLater && ve.Event.Content == "" { // a cancellation cannot have the tag
		ve.ExpiresAt = ve.Event.CreatedAt + nipsl.StatusRetention
	}
	return v
}

// authorizeCommand applies the checks common to all commands. It detects duplicates first, because
// the original may have changed its author's permissions.
func authorizeCommand(ve *ValidatedEvent, st *State, community Community) Verdict {
	switch {
	case st.Stored[ve.Key()]:
		return Processed
	case st.locksOut(ve):
		return Banned
	case !ve.Command.AllowTimedOut && st.timedOutUntil(ve) > 0:
		return TimedOut(st.timedOutUntil(ve))
	case !ve.Command.AllowNonMembers && !st.admits(ve, community):
		return NotMember
	case ve.Command.DenyGuests && st.byGuest(ve):
		return NotForGuests
	}
	if !ve.IsStored() {
		return Verdict{}
	}
	if v := authorizeKind(ve, st, community); !v.Accepted() {
		return v
	}
	if v := checkNotRemoved(ve, st); !v.Accepted() {
		return v
	}
	if st.Superseded[ve.Key()] {
		return cmp.Or(ve.Command.Stale, StaleCommand)
	}
	return Verdict{}
}

// Processed is the response to a command that was already executed.
var Processed = reject(fault.Duplicate, "already processed")

// StaleCommand rejects an addressable command that loses to a stored version. Superseded would be
// sent as OK true, which implies that the command was executed.
var StaleCommand = Invalid("conflict: a newer version is stored; retry with a later created_at").
	WithCode(errcode.StaleVersion)

// NoKey rejects a command that needs a relay key when none is configured.
var NoKey = Restricted("this command requires a relay signing key, which is not configured")
