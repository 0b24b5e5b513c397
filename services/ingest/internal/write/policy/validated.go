package policy

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Submission is a raw event and the identity of the client that sent it.
type Submission struct {
	// Community is the tenant selected by the Host header. It is never 0.
	Community tenant.ID
	// Raw is the event's JSON as received. The event retains it.
	Raw []byte
	// Principal holds the connection's authenticated keys, from 1 to MaxPrincipal. An anonymous client
	// has only the zero key.
	Principal []nostr.PubKey
	// Traceparent is the W3C trace context, or "" if the event is not sampled.
	Traceparent string
	// Gateway identifies the gateway that holds the client's connection, if there is one.
	Gateway string
	// Connection identifies the client's connection within its gateway.
	Connection uint64
	// RelaySigned is set if the relay signed the event for another service; see RelayMaySign.
	RelaySigned bool
	// OnBehalfOf is the user whose permissions apply to a relay-signed event, if any.
	OnBehalfOf nostr.PubKey
	// Origin says who caused the event. It is empty if the sender has no credential.
	Origin origin.Origin
	// SelfSigned is set if the client sent the event with its signature, so that escrow did not sign it.
	SelfSigned bool
	// Import is set if the operator is importing the event.
	Import *Import
	// Batched is set if the event may wait briefly for those that other gateways have sent at the same time.
	Batched bool
}

// Client is the unit of ordering and fair queueing. A non-member's join request counts as a
// separate client from the members on the same connection.
type Client struct {
	Community tenant.ID
	Key       nostr.PubKey
	// Connection is set only for anonymous clients, which all have the zero key.
	Connection uint64
}

// Client identifies the sender by the first key of its principal, or else by its connection.
func (s *Submission) Client() Client {
	if s.isAnonymous() {
		return Client{Community: s.Community, Connection: s.Connection}
	}
	return Client{Community: s.Community, Key: s.Principal[0]}
}

// MaxPrincipal is the maximum number of keys in a principal.
const MaxPrincipal = 16

// ValidatedEvent is an event that passed Check.
type ValidatedEvent struct {
	Submission
	// Event is the verified event.
	Event *nostr.Event
	// Channel is a well-formed channel ID, or "" for the global topic.
	Channel string
	// NamedChannel is the channel in the h tag of an event that the whole community reads despite that tag.
	NamedChannel string
	// Forwarded is true if the sender has not authenticated as the event's writer.
	Forwarded bool
	// Stale is true if the event is older than its kind allows.
	Stale bool
	// maxAge is the age at which the event becomes stale.
	maxAge time.Duration
	// ExpiresAt is the NIP-40 expiration in Unix seconds, or 0 for none.
	ExpiresAt int64
	// DueAt is a reminder's due time in Unix seconds (NIP-ER), or 0 for none.
	DueAt int64
	// Deletion is set for kind 5.
	Deletion *Deletion
	// Vanish is set for kind 62.
	Vanish *Vanish
	// Command is set for command kinds.
	Command *Command
	// Reaction is set for kind 7 if it names a target.
	Reaction *Reaction
	// Reply is set for a message in a thread.
	Reply *Reply
	// Reference is the target of an edit, vote, pin, bookmark, message reminder or job update.
	Reference *nostr.ID
	// Subjects holds the events from which an event without an h tag inherits its channel.
	Subjects []Subject
	// AgentLink is set for observer frames and turn metrics.
	AgentLink *AgentLink
	// PresentAgents holds the keys that kind 20003 names. Only those that its author owns get the status.
	PresentAgents []nostr.PubKey
	// Attachments holds the imeta tags of a channel message or edit.
	Attachments []Attachment
	// Files holds the files that the event mentions, whether or not they exist.
	Files map[blossom.Hash]Mention
}

// Vanish is a NIP-62 request to erase the author's events, and the gift wraps addressed to the
// author, up to its created_at.
type Vanish struct {
	// All is true if the request applies to every relay.
	All bool
	// Hosts holds the distinct, normalized hosts of the relay tags.
	Hosts []string
}

// Deletion is a NIP-09 request. It applies only to events by the author or the author's agents, and
// to gift wraps addressed to the author.
type Deletion struct {
	// IDs holds the distinct targets of e tags.
	IDs []nostr.ID
	// Addresses holds the distinct targets of a tags.
	Addresses []Address
	// Absent is the number of IDs that an import knows to be gone already. They do not prevent the
	// request from being stored.
	Absent int
}

// MaxDeletionAudiences limits the channels and other sets of readers that one deletion tells. Each costs a signature.
const MaxDeletionAudiences = 256

// TooManyAudiences rejects a deletion that exceeds MaxDeletionAudiences.
var TooManyAudiences = Invalid(fmt.Sprintf(
	"the targets are in more than %d channels; delete them with several requests", MaxDeletionAudiences))

// NoticeBytes returns an upper bound on the size of the events in which the relay can repeat parts of d.
func (d *Deletion) NoticeBytes() int {
	const eventBytes, targetBytes = 768, 96
	targets := len(d.IDs) + len(d.Addresses)
	return min(targets, MaxDeletionAudiences)*(eventBytes+EnvelopeOverhead) + targets*targetBytes
}

// Address identifies a replaceable or addressable event (NIP-01).
type Address struct {
	Author nostr.PubKey
	Coordinate
}

// Coordinate is a NIP-01 address without its author.
type Coordinate struct {
	// Kind is a replaceable or addressable kind.
	Kind nostr.Kind
	// D is the d tag's value, empty for replaceable kinds.
	D string
}

// Addressed returns the event's coordinate; see CoordinateOf.
func (ve *ValidatedEvent) Addressed() (Coordinate, bool) { return CoordinateOf(ve.Event) }

// CoordinateOf returns the coordinate of a replaceable or addressable event, or false for other
// kinds.
func CoordinateOf(ev *nostr.Event) (Coordinate, bool) {
	switch {
	case ev.Kind.IsReplaceable():
		return Coordinate{Kind: ev.Kind}, true
	case ev.Kind.IsAddressable():
		return Coordinate{Kind: ev.Kind, D: ev.DTag()}, true
	}
	return Coordinate{}, false
}

// Writers returns the keys whose permissions apply. That is normally the actor. A gift wrap is
// signed with a one-time key (NIP-59), so it uses the principal instead.
func (ve *ValidatedEvent) Writers() []nostr.PubKey {
	if ve.Event.Kind.IsGiftWrap() {
		return ve.Principal
	}
	return []nostr.PubKey{ve.Actor()}
}

// Parties returns the keys to check for bans and timeouts: the writers and the author.
func (ve *ValidatedEvent) Parties() []nostr.PubKey {
	writers := ve.Writers()
	if slices.Contains(writers, ve.Event.PubKey) {
		return writers
	}
	return append(slices.Clip(writers), ve.Event.PubKey)
}

// VanishKeys returns the keys whose vanish requests cover the event: the author and a gift wrap's
// recipients. Vanish requests themselves are never covered.
func (ve *ValidatedEvent) VanishKeys() []nostr.PubKey {
	if ve.Vanish != nil {
		return nil
	}
	owners := []nostr.PubKey{ve.Event.PubKey}
	if ve.Event.Kind.IsGiftWrap() {
		for t := range ve.Event.Tags.All("p") {
			if p, err := nostr.ParsePubKey(t.Value()); err == nil && !slices.Contains(owners, p) {
				owners = append(owners, p)
			}
		}
	}
	return owners
}

// maxRecipients limits the tombstone lookups for a gift wrap. NIP-59 defines only one recipient.
const maxRecipients = 16

// Deleters returns the keys whose deletion requests cover the event: the author (NIP-09) and a gift
// wrap's recipients (NIP-59).
func (ve *ValidatedEvent) Deleters() []nostr.PubKey {
	keys := []nostr.PubKey{ve.Event.PubKey}
	if ve.Event.Kind != nostr.KindGiftWrap {
		return keys
	}
	for t := range ve.Event.Tags.All("p") {
		if len(keys) > maxRecipients {
			break
		}
		if key, err := nostr.ParsePubKey(t.Value()); err == nil && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// EnvelopeOverhead is an upper bound on an envelope's header and framing, in bytes.
const EnvelopeOverhead = 384

// Size returns an upper bound on the bytes that the event adds to a bus message, including the
// events that the relay emits in response.
func (ve *ValidatedEvent) Size() int {
	size := len(ve.Raw) + EnvelopeOverhead
	if ve.Command != nil {
		size += ve.Command.EmitBytes
	}
	if ve.Vanish != nil {
		size += ConversationEmitBytes
	}
	if ve.Reply != nil {
		size += SummaryBytes + EnvelopeOverhead
	}
	if ve.Deletion != nil {
		size += ve.Deletion.Summaries()*(SummaryBytes+EnvelopeOverhead) + ve.Deletion.NoticeBytes()
	}
	return size
}

// IsEphemeral reports whether the event is delivered without a transaction. Commands never are,
// even if their kind is in the ephemeral range.
func (ve *ValidatedEvent) IsEphemeral() bool { return ve.Event.Kind.IsEphemeral() && ve.Command == nil }

// IsStored reports whether an accepted event is stored and published. For an unstored command, only
// the ID is recorded.
func (ve *ValidatedEvent) IsStored() bool { return kind.Of(ve.Event.Kind).Class != kind.Unstored }

// IsPresenceUpdate reports whether the event is a community-wide presence update. One with an h tag
// is only delivered to its channel.
func (ve *ValidatedEvent) IsPresenceUpdate() bool {
	return ve.Event.Kind == nostr.KindPresence && ve.Channel == ""
}

// AffectsCommunity reports whether the event can change how any other event of its community is
// authorized. It must be its community's only event in a batch.
func (ve *ValidatedEvent) AffectsCommunity() bool {
	return ve.Vanish != nil || (ve.Command != nil && ve.Channel == "" && ve.Command.Scope == "")
}

// Scope returns the channel or named scope whose state a command changes. No other event in the batch
// may use it. The result is false for other events and for commands that affect the whole community.
func (ve *ValidatedEvent) Scope() (ChannelKey, bool) {
	if ve.Command == nil || ve.AffectsCommunity() {
		return ChannelKey{}, false
	}
	return ChannelKey{ve.Community, cmp.Or(ve.Command.Scope, ve.Channel)}, true
}
