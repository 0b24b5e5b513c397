package policy

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// Verdict is the response to one submission. The zero Verdict accepts it.
type Verdict struct {
	// Reason is fault.Accepted for an accepted event.
	Reason fault.Reason
	// Message is the client-facing text, without the NIP-01 prefix.
	Message string
	// Code refines the Reason of a rejection for clients. It may be empty.
	Code errcode.Code
	// RetryAfter is how long the sender of a rate-limited event should wait. Zero means unspecified.
	RetryAfter time.Duration
}

// WithCode returns v with a specific code.
func (v Verdict) WithCode(code errcode.Code) Verdict {
	v.Code = code
	return v
}

// Fault returns a rejection as an error. cause may be nil.
func (v Verdict) Fault(cause error) *fault.Error {
	return fault.Wrap(v.Reason, v.Message, cause).WithCode(v.Code).After(v.RetryAfter)
}

// Accepted reports whether this submission took effect. It is false for duplicates.
func (v Verdict) Accepted() bool { return v.Reason == fault.Accepted }

var (
	// Duplicate is the response to an event that is already stored.
	Duplicate = reject(fault.Duplicate, "already have this event")
	// Superseded is the response to a replaceable or addressable event that loses to a stored version.
	Superseded = reject(fault.Duplicate, "a newer version is stored")
	// Overloaded means that a dependency is unavailable. The client can retry.
	Overloaded = reject(fault.Overloaded, "cannot store events at the moment, try again")
	// Undelivered means that an ephemeral event could not be published. The client can retry.
	Undelivered = reject(fault.Overloaded, "cannot deliver events at the moment, try again")
	// EmitTooLarge rejects a change whose relay-signed events do not fit in a bus message.
	EmitTooLarge = Invalid("the resulting relay-signed events are too large")
	// Draining rejects submissions during shutdown.
	Draining = reject(fault.Overloaded, "shutting down, try again")
	// Deleted rejects an event covered by a deletion request (NIP-09).
	Deleted = reject(fault.Blocked, "event was deleted by its author").WithCode(errcode.EventRemoved)
	// NotDeletable rejects a deletion request with a target that its author may not delete.
	NotDeletable = Invalid("must be event author, and commands and deletion requests cannot be deleted")
	// Protected rejects a NIP-70 event that was not submitted by its author.
	Protected = reject(fault.AuthRequired, "this event may only be published by its author")
	// Banned rejects a banned user.
	Banned = reject(fault.Blocked, "you are banned from this community").WithCode(errcode.Banned)
	// BannedEvent rejects an event that a moderator has removed.
	BannedEvent = reject(fault.Blocked, "event was removed by a moderator").WithCode(errcode.EventRemoved)
	// Vanished rejects an event covered by a vanish request (NIP-62).
	Vanished = reject(fault.Blocked, "event is covered by a request to vanish").WithCode(errcode.EventRemoved)
	// WrongRelay rejects a vanish request addressed to other relays.
	WrongRelay = Invalid("the request to vanish does not name this relay")
	// ReactionExists rejects a second reaction with the same author, target and emoji.
	ReactionExists = reject(fault.Exists, "reaction already exists").WithCode(errcode.ReactionExists)
	// NotChannelMember rejects a write to a missing or hidden channel without revealing which it is.
	NotChannelMember = Restricted("not a channel member").WithCode(errcode.ChannelMembershipRequired)
	// ReadOnly rejects a write by someone who only reads the channel.
	ReadOnly = Restricted("only members can post in this channel; you can read it").WithCode(errcode.ChannelReadOnly)
	// ChannelArchived rejects a write to an archived channel.
	ChannelArchived = Invalid("channel is archived").WithCode(errcode.ChannelArchived)
	// NotForGuests rejects an action that reaches beyond a guest's channels.
	NotForGuests = Restricted("guests cannot do this; ask a member").WithCode(errcode.NotForGuests)
	// NotMember rejects a non-member of a closed community.
	NotMember = Restricted("not a relay member").WithCode(errcode.MembershipRequired)
)

func reject(reason fault.Reason, msg string) Verdict { return Verdict{Reason: reason, Message: msg} }

// Invalid returns a rejection with the "invalid:" prefix.
func Invalid(msg string) Verdict { return reject(fault.Invalid, msg) }

// Restricted returns a rejection with the "restricted:" prefix.
func Restricted(msg string) Verdict { return reject(fault.Restricted, msg) }

// DeletionTooLarge rejects a deletion whose targets are too large for one transaction.
func DeletionTooLarge(maxBytes int64) Verdict {
	return Restricted(fmt.Sprintf("deletion targets are too large (maximum %d bytes); split the request", maxBytes))
}

// TimedOut rejects a write by a user who is timed out until the given time in Unix seconds.
func TimedOut(until int64) Verdict {
	return Restricted(fmt.Sprintf("you are timed out until %d", until)).WithCode(errcode.UserTimedOut)
}

// Response returns an accepting verdict whose message is "response:" followed by fields as JSON, as
// Buzz clients expect. The values must be strings, numbers or booleans.
func Response(fields map[string]any) Verdict {
	body, _ := json.Marshal(fields)
	return Verdict{Message: "response:" + string(body)}
}
