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
func (c *Candidate) References() (refs []Reference, ok bool) {
	for t := range c.Event.Tags.All("previous") {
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
// requirement applies.
func (c *Candidate) IsChannelContent() bool {
	rules := kind.Of(c.Event.Kind)
	return c.Channel != "" && c.Command == nil && !c.IsEphemeral() &&
		(rules.Scope == kind.Channel || rules.Scope == kind.Optional)
}

// checkPreviousTags enforces Channel.PreviousRequired, which prevents replaying a message written
// for another channel with the same ID.
func checkPreviousTags(c *Candidate, st *State) Verdict {
	if !st.Channels[c.ChannelKey()].PreviousRequired || !c.IsChannelContent() || c.RelaySigned {
		return Verdict{}
	}
	refs, ok := c.References()
	if !ok || len(refs) == 0 {
		return invalidPrevious
	}
	for _, r := range refs {
		if !st.Referenced[ReferenceKey{c.ChannelKey(), r}] {
			return invalidPrevious
		}
	}
	return Verdict{}
}
