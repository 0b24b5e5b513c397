package policy

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// Import holds the options of an operator's import. Imported events are history, so their age and
// their authors' current permissions do not matter, and commands are stored without being executed.
type Import struct {
	// SourceKeys are the signing keys of the source relay. If there are any, the source is trusted to
	// have authorized the commands that it stored.
	SourceKeys []nostr.PubKey
	// Channels holds the sorted database keys of the channels that may receive events.
	Channels []int64
	// AnyChannel overrides Channels.
	AnyChannel bool
	// PublicSource states that the source had no private channels. Only then is it safe to store a
	// comment, reaction or deletion that has neither an h tag nor a target to inherit a channel from.
	PublicSource bool
	// Complete states that the source's bans, workflows and scheduled messages are imported too. A ban then
	// does not reject its target's history, and the events that define the other two are stored.
	Complete bool
}

var (
	// Withheld is the result of an imported deletion that was applied but not stored.
	Withheld = reject(fault.Duplicate, "deletion was applied but not stored")

	channelNotImported = Restricted("the channel was not imported from this source; see --source-key and --merge")
	orphanedReaction   = Restricted("the reaction's target is missing and may have been private")
)

// LacksTarget reports whether v rejects an imported event only because what it refers to is not stored yet.
func (v Verdict) LacksTarget() bool { return v == noSubject || v == orphanedReaction }

// importChecks replaces checks for an imported event.
var importChecks = []func(*ValidatedEvent, Limits, time.Time) Verdict{(*ValidatedEvent).checkImport}

func (ve *ValidatedEvent) checkImport(lim Limits, now time.Time) Verdict {
	v := cmp.Or(
		ve.checkImportKind(), ve.checkAge(lim.Skew, now), checkContent(ve.Event.Content, lim.Content), ve.checkExpiry(now),
		ve.checkChannel(), checkAddress(ve.Event), checkShape(ve.Event),
	)
	ve.Stale = false
	if !v.Accepted() {
		return v
	}
	ve.parseAttachments() // history may exceed the limit, which then bounds the files that it shares
	return ve.checkKindRules(now)
}

func (ve *ValidatedEvent) checkImportKind() Verdict {
	rules := kind.Of(ve.Event.Kind)
	_, addressed := ve.Addressed()
	bySource := slices.Contains(ve.Import.SourceKeys, ve.Event.PubKey)
	switch {
	case rules.Class == kind.Ephemeral, rules.Class == kind.Unstored, rules.Sender == kind.Reserved:
		return Invalid(fmt.Sprintf("kind %d is never stored", ve.Event.Kind))
	case rules.Sender == kind.Relay && !bySource:
		return Restricted("relay-only kind is not signed by a source key")
	case ve.Import.Complete && (ve.Event.Kind == nostr.KindWorkflow || ve.Event.Kind == nostr.KindSendLater):
	case addressed && (rules.Sender == kind.Relay || rules.Sender == kind.Command):
		return Restricted(fmt.Sprintf("kind %d describes state that an import cannot restore", ve.Event.Kind))
	case rules.Sender == kind.Command && len(ve.Import.SourceKeys) == 0:
		return Restricted("importing a command requires a source key")
	case bySource:
		return Verdict{}
	}
	return ve.checkWorkflowTag()
}

// Allows reports whether the channel with the given database key may receive events.
func (im *Import) Allows(channel int64) bool {
	_, listed := slices.BinarySearch(im.Channels, channel)
	return channel != 0 && (listed || im.AnyChannel)
}

// authorizeImport is Authorize for an imported event. The community's moderation decisions apply.
func authorizeImport(ve *ValidatedEvent, st *State, community Community) Verdict {
	_, reacts := ReactionOf(ve.Event)
	author := MemberKey{ve.Community, ve.Event.PubKey}
	allowed := ve.Channel == "" || ve.Import.Allows(st.Channels[ve.ChannelKey()].ID)
	switch {
	case ve.Vanish != nil:
		return authorizeVanish(ve, st)
	case st.Stored[ve.Key()] && st.BannedEvents[ve.Key()]:
		return BannedEvent
	case st.Stored[ve.Key()] && (allowed || ve.Event.Kind != nostr.KindDeleteEvent): // duplicate removals are reapplied
		return Duplicate
	case st.LockedOut[author] && !st.Lapsed[author] && !st.Retired[author] && !ve.Import.Complete:
		return reject(fault.Blocked, "the author is banned from this community")
	case !allowed && ve.Import.Complete:
		return Restricted("the channel was deleted here, or did not come from the source")
	case !allowed:
		return channelNotImported
	case reacts && ve.Reaction == nil && ve.Channel == "" && !ve.Import.PublicSource:
		return orphanedReaction
	}
	community.MinPow = 0
	return cmp.Or(checkNotRemoved(ve, st), authorizeKind(ve, st, community), authorizeTargets(ve, st))
}

// importedPosition places an imported reply by its own tags, because the source may have deleted
// its ancestors. It fails if a stored ancestor contradicts the tags.
func (ve *ValidatedEvent) importedPosition(st *State) (Reply, bool) {
	r := *ve.Reply
	r.Root = cmp.Or(r.Root, r.Parent)
	parent, hasParent := st.Targets[EventKey{ve.Community, r.Parent}]
	root, hasRoot := st.Targets[EventKey{ve.Community, r.Root}]
	r.Depth = 1
	if r.Root != r.Parent {
		r.Depth = max(parent.Depth+1, 2)
	}
	return r, r.Depth <= MaxDepth && (!hasParent || parent.Channel == ve.Channel) &&
		(!hasRoot || root.Channel == ve.Channel && root.Depth == 0)
}
