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
	// reaction or deletion that has neither an h tag nor a target to inherit a channel from.
	PublicSource bool
	// Complete states that the source's bans and workflows are imported too. A ban then does not
	// reject its target's history, and a workflow's definition is stored.
	Complete bool
}

var (
	// Withheld is the result of an imported deletion that was applied but not stored.
	Withheld = reject(fault.Duplicate, "deletion was applied but not stored")

	channelNotImported = Restricted("the channel was not imported from this source; see --source-key and --merge")
	orphanedReaction   = Restricted("the reaction's target is missing and may have been private")
)

// importChecks replaces checks for an imported event.
var importChecks = []func(*Candidate, Limits, time.Time) Verdict{(*Candidate).checkImport}

func (c *Candidate) checkImport(lim Limits, now time.Time) Verdict {
	v := cmp.Or(
		c.checkImportKind(), c.checkAge(lim.Skew, now), checkContent(c.Event.Content, lim.Content), c.checkExpiry(now),
		c.checkChannel(), checkAddress(c.Event), checkShape(c.Event),
	)
	c.Stale = false
	if !v.Accepted() {
		return v
	}
	c.parseAttachments() // history may exceed the limit, which then bounds the files that it shares
	return c.checkKindRules(now)
}

func (c *Candidate) checkImportKind() Verdict {
	rules := kind.Of(c.Event.Kind)
	_, addressed := c.Addressed()
	bySource := slices.Contains(c.Import.SourceKeys, c.Event.PubKey)
	switch {
	case rules.Class == kind.Ephemeral, rules.Class == kind.Unstored, rules.Sender == kind.Reserved:
		return Invalid(fmt.Sprintf("kind %d is never stored", c.Event.Kind))
	case rules.Sender == kind.Relay && !bySource:
		return Restricted("relay-only kind is not signed by a source key")
	case c.Event.Kind == nostr.KindWorkflow && c.Import.Complete:
	case addressed && (rules.Sender == kind.Relay || rules.Sender == kind.Command):
		return Restricted(fmt.Sprintf("kind %d describes state that an import cannot restore", c.Event.Kind))
	case rules.Sender == kind.Command && len(c.Import.SourceKeys) == 0:
		return Restricted("importing a command requires a source key")
	case bySource:
		return Verdict{}
	}
	return c.checkWorkflowTag()
}

// Allows reports whether the channel with the given database key may receive events.
func (im *Import) Allows(channel int64) bool {
	_, listed := slices.BinarySearch(im.Channels, channel)
	return channel != 0 && (listed || im.AnyChannel)
}

// authorizeImport is Authorize for an imported event. The community's moderation decisions apply.
func authorizeImport(c *Candidate, st *State, community Community) Verdict {
	_, reacts := ReactionOf(c.Event)
	author := MemberKey{c.Community, c.Event.PubKey}
	allowed := c.Channel == "" || c.Import.Allows(st.Channels[c.ChannelKey()].ID)
	switch {
	case c.Vanish != nil:
		return authorizeVanish(c, st)
	case st.Stored[c.Key()] && (allowed || c.Event.Kind != nostr.KindDeleteEvent): // duplicate removals are reapplied
		return Duplicate
	case st.Banned[author] && !st.Lapsed[author] && !st.Retired[author] && !c.Import.Complete:
		return reject(fault.Blocked, "the author is banned from this community")
	case !allowed && c.Import.Complete:
		return Restricted("the channel was deleted here, or did not come from the source")
	case !allowed:
		return channelNotImported
	case reacts && c.Reaction == nil && c.Channel == "" && !c.Import.PublicSource:
		return orphanedReaction
	}
	community.MinPow = 0
	return cmp.Or(checkNotRemoved(c, st), authorizeKind(c, st, community), authorizeTargets(c, st))
}

// importedPosition places an imported reply by its own tags, because the source may have deleted
// its ancestors. It fails if a stored ancestor contradicts the tags.
func (c *Candidate) importedPosition(st *State) (Reply, bool) {
	r := *c.Reply
	r.Root = cmp.Or(r.Root, r.Parent)
	parent, hasParent := st.Targets[EventKey{c.Community, r.Parent}]
	root, hasRoot := st.Targets[EventKey{c.Community, r.Root}]
	r.Depth = 1
	if r.Root != r.Parent {
		r.Depth = max(parent.Depth+1, 2)
	}
	return r, r.Depth <= MaxDepth && (!hasParent || parent.Channel == c.Channel) &&
		(!hasRoot || root.Channel == c.Channel && root.Depth == 0)
}
