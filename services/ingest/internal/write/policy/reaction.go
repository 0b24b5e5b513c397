package policy

import (
	"cmp"
	"fmt"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Reaction is a NIP-25 reaction. At most one is stored per target, author and emoji.
type Reaction struct {
	Target nostr.ID
	// Emoji is the content, or "+" if that is empty. It has at most 66 characters.
	Emoji string
}

const (
	maxReaction = 64 // characters
	like        = "+"
)

// noReactionTarget rejects a reaction whose target is not stored in the reaction's channel.
var noReactionTarget = Invalid("reaction target event not found").WithCode(errcode.TargetEventNotFound)

// ReactionOf parses a reaction. Its target is the last e tag with a valid ID. It returns false for
// other kinds and if there is no target.
func ReactionOf(ev *nostr.Event) (Reaction, bool) {
	if ev.Kind != nostr.KindReaction {
		return Reaction{}, false
	}
	r := Reaction{Emoji: cmp.Or(ev.Content, like)}
	named := false
	for t := range ev.Tags.All("e") {
		if id, err := nostr.ParseID(t.Value()); err == nil {
			r.Target = id
			named = true
		}
	}
	return r, named
}

// parseReaction sets ve.Reaction. A reaction without an h tag may have no target, or one on another
// relay; see ResolveTargets.
func (ve *ValidatedEvent) parseReaction() Verdict {
	if n := reactionLength(ve.Event); n > maxReaction {
		return Invalid(fmt.Sprintf("reaction exceeds %d characters (got %d)", maxReaction, n))
	}
	r, named := ReactionOf(ve.Event)
	switch {
	case named:
		ve.Reaction = &r
	case ve.Channel != "":
		return Invalid("reaction must reference a target event via e tag")
	}
	return Verdict{}
}

// reactionLength counts a reaction's characters, excluding the colons around a custom emoji
// (NIP-30).
func reactionLength(ev *nostr.Event) int {
	if code, ok := ev.Tags.First("emoji"); ok && ev.Content == ":"+code+":" {
		return utf8.RuneCountInString(code)
	}
	return utf8.RuneCountInString(ev.Content)
}

func (ve *ValidatedEvent) authorizeReaction(st *State) Verdict {
	if t, ok := st.target(ve.Community, ve.Reaction.Target); !ok && ve.Import == nil || ok && t.Channel != ve.Channel {
		return noReactionTarget
	}
	return Verdict{}
}
