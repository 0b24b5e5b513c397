package policy

import (
	"cmp"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Reply is a message's position in a thread (NIP-10 marked e tags).
type Reply struct {
	// Parent is the event being replied to.
	Parent nostr.ID
	// Root is the thread's first event. Before ResolveTargets, it is the unverified root tag or zero.
	Root nostr.ID
	// Depth is 1 for a direct reply to the root. It is 0 before ResolveTargets.
	Depth int
	// Broadcast requests that the reply also appear in the channel timeline.
	Broadcast bool
}

// InThread reports whether the message appears only in its thread. Only direct replies can be
// broadcast.
func (r *Reply) InThread() bool { return r.Depth > 0 && (!r.Broadcast || r.Depth > 1) }

// MaxDepth is the maximum depth of a reply.
const MaxDepth = 100

const (
	// MaxParticipants is the maximum number of authors in a thread summary.
	MaxParticipants = 10
	// SummaryBytes is an upper bound on a thread summary's JSON size.
	SummaryBytes = 1536
)

// maxSummaries is the maximum number of thread summaries emitted for one deletion.
const maxSummaries = 32

// Summaries returns an upper bound on the thread summaries that the deletion causes.
func (d *Deletion) Summaries() int { return min(len(d.IDs), maxSummaries) }

var (
	// noParent rejects a reply whose parent is not stored in the same channel.
	noParent      = Invalid("reply parent not found").WithCode(errcode.ParentNotFound)
	wrongRoot     = Invalid("root tag does not match thread ancestry")
	threadTooDeep = Invalid(fmt.Sprintf("thread depth limit exceeded (maximum %d)", MaxDepth))
)

// CanReply reports whether an event of kind k can be a reply: a message, or an agent's approval request.
func CanReply(k nostr.Kind) bool { return kind.IsMessage(k) || k == nostr.KindApprovalRequested }

// markedTag returns the value of the first e tag with the given marker.
func markedTag(tags nostr.Tags, marker string) (string, bool) {
	for t := range tags.All("e") {
		if len(t) >= 4 && t[3] == marker {
			return t[1], true
		}
	}
	return "", false
}

// parseReply sets ve.Reply. A root marker without a reply marker does not make a reply.
func (ve *ValidatedEvent) parseReply() Verdict {
	parent, ok := markedTag(ve.Event.Tags, "reply")
	if !ok {
		return Verdict{}
	}
	r := &Reply{}
	var err error
	if r.Parent, err = nostr.ParseID(parent); err != nil {
		return noParent
	}
	if root, ok := markedTag(ve.Event.Tags, "root"); ok {
		if r.Root, err = nostr.ParseID(root); err != nil {
			return wrongRoot
		}
	}
	broadcast, _ := ve.Event.Tags.First("broadcast")
	r.Broadcast = broadcast == "1"
	ve.Reply = r
	return Verdict{}
}

// ReplyOf returns the unverified position that a message's tags name, or nil if they name none.
func ReplyOf(ev *nostr.Event) *Reply {
	ve := ValidatedEvent{Event: ev}
	ve.parseReply()
	return ve.Reply
}

// ThreadOf returns the ID of the root that a reply's tags name, or else that of its parent. It is nil for any
// other event.
func ThreadOf(ev *nostr.Event) []byte {
	if !CanReply(ev.Kind) {
		return nil
	}
	r := ReplyOf(ev)
	if r == nil {
		return nil
	}
	id := cmp.Or(r.Root, r.Parent)
	return id[:]
}

// threadPosition computes a reply's root and depth.
func (ve *ValidatedEvent) threadPosition(st *State) (Reply, Verdict) {
	r, v := ve.positionUnderParent(st)
	if !v.Accepted() && ve.Import != nil {
		if r, ok := ve.importedPosition(st); ok {
			return r, Verdict{}
		}
	}
	return r, v
}

// positionUnderParent derives the position from the stored parent. A parent that is not itself a
// reply is normally the root. The exception is a parent with an e tag for the root that the reply
// names, which puts the reply at depth 2.
//
// A thread outlives its root. Its remaining replies name the root to everyone who can read the
// channel, so accepting another reply there reveals nothing.
func (ve *ValidatedEvent) positionUnderParent(st *State) (Reply, Verdict) {
	r := *ve.Reply
	parent, ok := st.target(ve.Community, r.Parent)
	if !ok {
		parent.Channel, ok = st.Orphaned[EventKey{ve.Community, r.Parent}]
	}
	if !ok || parent.Channel != ve.Channel {
		return r, noParent
	}
	root := parent.Root
	depth := parent.Depth + 1
	if parent.Depth == 0 {
		root = r.Parent
		if named, ok := st.target(ve.Community, r.Root); ok && named.Channel == ve.Channel && named.Depth == 0 &&
			st.RootNamed[ve.Key()] {
			root = r.Root
			depth = 2
		}
	}
	switch {
	case !r.Root.IsZero() && r.Root != root:
		return r, wrongRoot
	case depth > MaxDepth:
		return r, threadTooDeep
	}
	r.Root = root
	r.Depth = depth
	return r, Verdict{}
}
