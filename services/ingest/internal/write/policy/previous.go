package policy

import (
	"encoding/hex"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Reference is the event ID prefix used in a previous tag (NIP-29).
type Reference [4]byte

// ReferenceKey identifies a Reference within a channel.
type ReferenceKey struct {
	ChannelKey
	Reference
}

// maxReferences is the maximum number of references per event.
const maxReferences = 50

var invalidPrevious = Invalid("previous tag is required and must reference only events in this channel")

// References returns the distinct references in the previous tags. ok is false if one is malformed
// or there are too many.
func (ve *ValidatedEvent) References() (refs []Reference, ok bool) {
	for t := range ve.Event.Tags.All("previous") {
		for _, text := range t[1:] {
			var r Reference
			if len(text) != hex.EncodedLen(len(r)) || len(refs) == maxReferences {
				return nil, false
			}
			if _, err := hex.Decode(r[:], []byte(text)); err != nil {
				return nil, false
			}
			if !slices.Contains(refs, r) {
				refs = append(refs, r)
			}
		}
	}
	return refs, true
}

// IsChannelContent reports whether the event is stored channel content, to which the previous tag
// requirement applies. An event that inherits its channel already refers to an event there.
func (ve *ValidatedEvent) IsChannelContent() bool {
	rules := kind.Of(ve.Event.Kind)
	return ve.Channel != "" && ve.Command == nil && !ve.IsEphemeral() && len(ve.Subjects) == 0 &&
		(rules.Scope == kind.Channel || rules.Scope == kind.Optional)
}

// checkPreviousTags enforces Channel.PreviousRequired, which prevents replaying a message written
// for another channel with the same ID.
func checkPreviousTags(ve *ValidatedEvent, st *State) Verdict {
	if !st.Channels[ve.ChannelKey()].PreviousRequired || !ve.IsChannelContent() || ve.RelaySigned {
		return Verdict{}
	}
	refs, ok := ve.References()
	if !ok || len(refs) == 0 {
		return invalidPrevious
	}
	for _, r := range refs {
		if !st.Referenced[ReferenceKey{ve.ChannelKey(), r}] {
			return invalidPrevious
		}
	}
	return Verdict{}
}
