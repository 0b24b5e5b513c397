package policy

import (
	"cmp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Target is a stored event that a candidate reacts, replies or refers to.
type Target struct {
	Kind   nostr.Kind
	PubKey nostr.PubKey
	// Channel is the h value of the target's channel, if any.
	Channel string
	// ExpiresAt is the NIP-40 expiration in Unix seconds, or 0 for none.
	ExpiresAt int64
	// Root and Depth give a reply's position in its thread. Depth is 0 for other events.
	Root  nostr.ID
	Depth int
}

// Relation describes how a candidate's author relates to its target.
type Relation struct {
	// OwnsAuthor is true if one of the author's agents wrote the target (NIP-OA).
	OwnsAuthor bool
	// Named is true if the target has a p tag for the author, and OwnsNamed if it has one for one of
	// the author's agents.
	Named, OwnsNamed bool
}

// Targets returns the events that Authorize needs in State.Targets. It excludes a deletion's
// targets, which need not exist.
func (c *Candidate) Targets() []nostr.ID {
	switch {
	case c.Reaction != nil:
		return []nostr.ID{c.Reaction.Target}
	case c.Reply != nil && !c.Reply.Root.IsZero() && c.Reply.Root != c.Reply.Parent:
		return []nostr.ID{c.Reply.Parent, c.Reply.Root}
	case c.Reply != nil:
		return []nostr.ID{c.Reply.Parent}
	case c.Reference != nil:
		return []nostr.ID{*c.Reference}
	}
	return nil
}

// InheritsChannel reports whether the candidate is stored in its target's channel.
func (c *Candidate) InheritsChannel() bool { return c.Reaction != nil && c.Channel == "" }

// ResolveTargets returns a copy of c with its thread position, inherited channel or expiration
// filled in. A reaction without an h tag whose target is missing or hidden becomes a plain global
// event, so the two cases are indistinguishable.
func ResolveTargets(c *Candidate, st *State) *Candidate {
	resolved := *c
	if c.Reply != nil {
		reply, _ := c.threadPosition(st)
		resolved.Reply = &reply
	}
	if c.Reference != nil && slices.Contains(DependentKinds, c.Event.Kind) {
		if t, _ := st.target(c.Community, *c.Reference); t.ExpiresAt != 0 {
			resolved.ExpiresAt = min(cmp.Or(c.ExpiresAt, t.ExpiresAt), t.ExpiresAt)
		}
	}
	if !c.InheritsChannel() {
		return &resolved
	}
	t, ok := st.target(c.Community, c.Reaction.Target)
	if ok {
		resolved.Channel = t.Channel
		ok = t.Channel == "" || c.Import != nil || channelVisible(&resolved, st)
	}
	if !ok {
		resolved.Channel = ""
		resolved.Reaction = nil
	}
	return &resolved
}

// target looks up a target. Kinds with restricted readers count as missing, so that their existence
// is not revealed.
func (st *State) target(community tenant.ID, id nostr.ID) (Target, bool) {
	t, ok := st.Targets[EventKey{community, id}]
	return t, ok && kind.Of(t.Kind).Readers == kind.Public
}

// authorizeTargets checks c against its targets. A stored event passes, so it is reported as a
// duplicate even if its target has since been deleted.
func authorizeTargets(c *Candidate, st *State) Verdict {
	switch {
	case st.Stored[c.Key()]:
		return Verdict{}
	case c.Reaction != nil:
		return c.authorizeReaction(st)
	case c.Reply != nil:
		_, v := c.threadPosition(st)
		return v
	case c.Reference != nil:
		return c.authorizeReference(st)
	}
	return Verdict{}
}
