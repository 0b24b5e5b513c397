package policy

import (
	"cmp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// RelayMaySign reports whether another service may publish ev under the relay's key. onBehalfOf is
// the user whose permissions apply, or zero for the relay's own status events.
func RelayMaySign(ev *nostr.Event, onBehalfOf nostr.PubKey) bool {
	if onBehalfOf.IsZero() {
		return ev.Kind >= nostr.KindWorkflowTriggered && ev.Kind <= nostr.KindApprovalDenied &&
			kind.Of(ev.Kind).Sender == kind.Relay
	}
	if ev.Kind == nostr.KindEditMetadata {
		return !slices.ContainsFunc(ev.Tags, func(t nostr.Tag) bool {
			return t.Key() != "h" && t.Key() != "topic" && t.Key() != kind.WorkflowTag
		})
	}
	return ev.Kind == nostr.KindChat || ev.Kind == nostr.KindReaction || ev.Kind == nostr.KindOpenConversation
}

// Actor returns the user on whose behalf the relay signed the event, or else its author.
func (ve *ValidatedEvent) Actor() nostr.PubKey { return cmp.Or(ve.OnBehalfOf, ve.Event.PubKey) }

// checkWorkflowTag stops clients from posing as a workflow, which would let them evade triggers, or
// as an incoming webhook, a notice or another person's assistant.
func (ve *ValidatedEvent) checkWorkflowTag() Verdict {
	for _, name := range []string{kind.WebhookTag, kind.NoticeTag} {
		if !ve.RelaySigned && ve.Event.Tags.Count(name) > 0 {
			return Restricted("only the relay may set the " + name + " tag")
		}
	}
	for tag := range ve.Event.Tags.All(kind.AssistantTag) {
		if !ve.RelaySigned && (len(tag) != 3 || tag[2] != ve.Event.PubKey.String()) {
			return Restricted("the " + kind.AssistantTag + " tag must name the event's author")
		}
	}
	if kind.Of(ve.Event.Kind).Triggers && !ve.RelaySigned && ve.Event.Tags.Count(kind.WorkflowTag) > 0 {
		return Restricted("only the relay may set the " + kind.WorkflowTag + " tag")
	}
	return Verdict{}
}

// authorizeRelay authorizes one of the relay's own events, which needs no membership.
func authorizeRelay(ve *ValidatedEvent, st *State) Verdict {
	switch channel, exists := st.Channels[ve.ChannelKey()]; {
	case !exists:
		return NotChannelMember
	case channel.Archived:
		return ChannelArchived
	}
	return checkNotRemoved(ve, st)
}
