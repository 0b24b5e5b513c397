package api

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// writableKinds lists what ScopeMessagesWrite publishes. It omits edits and deletions, which could change the
// person's own words.
var writableKinds = []nostr.Kind{
	nostr.KindChat, nostr.KindForumPost, nostr.KindForumComment, nostr.KindReaction, nostr.KindCanvas,
}

// MayPublish reports whether g allows publishing events of kind k. The issuer's own permissions apply too.
func (g *Grant) MayPublish(k nostr.Kind) bool {
	return g.HasScope(ScopeAccount) || g.HasScope(ScopeMessagesWrite) && slices.Contains(writableKinds, k)
}

// MayRead reports whether g allows reading events of kind k. The issuer's own permissions apply too.
func (g *Grant) MayRead(k nostr.Kind) bool {
	return g.HasScope(ScopeAccount) || g.HasScope(ScopeMessagesRead) && kind.Of(k).Readers == kind.Public
}
