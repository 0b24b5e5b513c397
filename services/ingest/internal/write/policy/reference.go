package policy

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// referenceRule constrains the target of a kind that refers to another event in its channel.
type referenceRule struct {
	// untagged is the verdict if there is no valid e tag. The zero value makes the tag optional.
	untagged Verdict
	// missing is the verdict if the target is not stored in the same channel.
	missing Verdict
	// needsRelation is true if authorize uses its Relation argument.
	needsRelation bool
	// authorize checks the target. If nil, any target is accepted.
	authorize func(*ValidatedEvent, Target, Relation) Verdict
}

var (
	// notEditable covers missing targets, other users' messages and hidden channels.
	notEditable = Invalid("edit target not found or not editable by you").WithCode(errcode.TargetEventNotFound)
	noTarget    = Invalid("target event not found").WithCode(errcode.TargetEventNotFound)
)

var references = map[nostr.Kind]referenceRule{
	nostr.KindMessageEdit: {
		untagged:      Invalid("edit must reference a target event via e tag"),
		missing:       notEditable,
		needsRelation: true,
		authorize: func(ve *ValidatedEvent, t Target, s Relation) Verdict {
			if !kind.IsMessage(t.Kind) || (t.PubKey != ve.Event.PubKey && !s.OwnsAuthor) {
				return notEditable
			}
			return Verdict{}
		},
	},
	nostr.KindForumVote: {
		untagged: Invalid("vote must reference a target event via e tag"),
		missing:  Invalid("vote target event not found").WithCode(errcode.TargetEventNotFound),
		authorize: func(_ *ValidatedEvent, t Target, _ Relation) Verdict {
			if t.Kind != nostr.KindForumPost && t.Kind != nostr.KindForumComment {
				return Invalid("vote target must be a forum post or comment")
			}
			return Verdict{}
		},
	},
	nostr.KindJobAccepted:     jobUpdate,
	nostr.KindJobProgress:     jobUpdate,
	nostr.KindJobResult:       jobUpdate,
	nostr.KindJobError:        jobUpdate,
	nostr.KindJobCancel:       jobCancel,
	nostr.KindMessagePin:      {missing: noTarget},
	nostr.KindMessageBookmark: {missing: noTarget},
	nostr.KindMessageReminder: {missing: noTarget},
}

// DependentKinds are the kinds that are removed together with the event that they refer to.
var DependentKinds = []nostr.Kind{nostr.KindMessageEdit, nostr.KindMessagePin, nostr.KindTurnRecord}

// parseReference sets ve.Reference from the first e tag with a valid ID.
func (ve *ValidatedEvent) parseReference() Verdict {
	rule, ok := references[ve.Event.Kind]
	if !ok {
		return Verdict{}
	}
	// Only one target is authorized, and clients disagree about which e tag counts.
	if slices.Contains(DependentKinds, ve.Event.Kind) && ve.Event.Tags.Count("e") > 1 {
		return Invalid("only one e tag is allowed")
	}
	if ve.Reference = FirstReference(ve.Event); ve.Reference != nil {
		return Verdict{}
	}
	return rule.untagged
}

// FirstReference returns the first valid ID in the e tags of ev, or nil.
func FirstReference(ev *nostr.Event) *nostr.ID {
	for t := range ev.Tags.All("e") {
		if id, err := nostr.ParseID(t.Value()); err == nil {
			return &id
		}
	}
	return nil
}

// NeedsRelation reports whether Authorize needs the author's Relation to the target.
func (ve *ValidatedEvent) NeedsRelation() bool {
	return ve.Reference != nil && references[ve.Event.Kind].needsRelation
}

func (ve *ValidatedEvent) authorizeReference(st *State) Verdict {
	rule := references[ve.Event.Kind]
	t, ok := st.target(ve.Community, *ve.Reference)
	switch {
	case !ok || t.Channel != ve.Channel:
		return rule.missing
	case rule.authorize != nil:
		return rule.authorize(ve, t, st.Relations[ve.Key()])
	}
	return Verdict{}
}

// hideChannel gives an edit in a hidden channel the same verdict as an edit of a missing message.
func hideChannel(ve *ValidatedEvent, v Verdict) Verdict {
	if v == NotChannelMember && ve.Event.Kind == nostr.KindMessageEdit {
		return notEditable
	}
	return v
}
