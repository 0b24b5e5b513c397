package access

import (
	"github.com/apiary-relay/apiary/pkg/model/access/aclchange"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Versions holds the ACL versions of a community and a channel.
type Versions struct {
	Community uint64
	// Channel is the channel's version and ChannelID its surrogate key. Both are 0 on the global topic
	// and for a channel that does not exist.
	Channel   uint64
	ChannelID int64
	// History is the database history that the versions belong to, or 0 if unknown. A failover or a
	// restore starts a new history, which can reuse version numbers.
	History int64
	// Time is when the versions were read, in Unix microseconds on the database clock, or 0 if
	// unknown.
	Time int64
}

// Covers reports whether both versions in v are at least those in w, for the same channel and
// within the same history. It ignores Time.
func (v Versions) Covers(w Versions) bool {
	return v.Community >= w.Community && v.Channel >= w.Channel && v.ChannelID == w.ChannelID &&
		(v.History == w.History || w.History == 0)
}

// beforeExpiry reports whether v.Time is before an expiry time, where 0 means no expiry.
func (v Versions) beforeExpiry(until int64) bool { return until == 0 || v.Time < until }

// Grant is the cached verdict for one key on one topic.
type Grant struct {
	verdict

	key  nostr.PubKey
	refs int
}

// verdict is the result of a check. The zero value grants nothing.
type verdict struct {
	known      bool
	allowed    bool
	moderator  bool
	guest      bool
	peer       bool
	versions   Versions
	validUntil int64 // expiry time, exclusive; 0 for none
}

// Key returns the grant's public key.
func (g *Grant) Key() nostr.PubKey { return g.key }

// Fresh reports whether the verdict applies to an event committed at versions v.
func (g *Grant) Fresh(v Versions) bool {
	return g.known && g.versions.Covers(v) && v.beforeExpiry(g.validUntil)
}

// Allows reports whether the key can read an event committed at versions v. The grant must be fresh
// or have just been checked for v. A check does not make it fresh if the channel was deleted or the
// database history has changed.
func (g *Grant) Allows(v Versions) bool { return g.allowed && g.versions.ChannelID == v.ChannelID }

// AllowedLater is like Allows, but true only if the channel's access rules have changed since v.
func (g *Grant) AllowedLater(v Versions) bool {
	return g.Allows(v) && g.versions.History == v.History && g.versions.Channel > v.Channel
}

// IsModerator reports whether the last check found the key to be a community owner or admin.
func (g *Grant) IsModerator() bool { return g.moderator }

// IsGuest reports whether the last check found the key to be a guest of the community.
func (g *Grant) IsGuest() bool { return g.guest }

// IsPeer reports whether the last check found the key to be a guest that shares a channel with the
// topic's Peer.
func (g *Grant) IsPeer() bool { return g.peer }

// Topic holds the grants of the keys that are subscribed to one topic.
type Topic struct {
	// Community and Channel identify the topic. Channel is empty for the global topic.
	Community tenant.ID
	Channel   string
	// Peer, unless it is zero, makes checks report which guests share a channel with that key. No ACL
	// version covers the answer, so such a Topic must serve only one event.
	Peer nostr.PubKey
	// Changes holds the channel's recent changes.
	Changes aclchange.Log

	grants map[nostr.PubKey]*Grant
}

// NewTopic returns a topic without grants.
func NewTopic(community tenant.ID, channel string) *Topic {
	return &Topic{Community: community, Channel: channel, grants: make(map[nostr.PubKey]*Grant)}
}

// Acquire returns the grants for keys, creating unchecked ones if necessary. Grants are reference
// counted; see Release.
func (t *Topic) Acquire(keys []nostr.PubKey) []*Grant {
	grants := make([]*Grant, len(keys))
	for i, key := range keys {
		if t.grants[key] == nil {
			t.grants[key] = &Grant{key: key}
		}
		grants[i] = t.grants[key]
		grants[i].refs++
	}
	return grants
}

// Knows reports whether t has a verdict for key, even a stale one.
func (t *Topic) Knows(key nostr.PubKey) bool { return t.grants[key] != nil && t.grants[key].known }

// Carry advances g toward versions v, past the changes of the channel and of the community that do not
// concern its key.
func (t *Topic) Carry(g *Grant, community *aclchange.Log, v Versions) {
	have := &g.versions
	if !g.known || have.History != v.History {
		return
	}
	if community.Unchanged(aclchange.Scope{History: v.History}, g.key, have.Community, v.Community) {
		have.Community = v.Community
	}
	channel := aclchange.Scope{History: v.History, Channel: v.ChannelID}
	if have.ChannelID == v.ChannelID && t.Changes.Unchanged(channel, g.key, have.Channel, v.Channel) {
		have.Channel = v.Channel
	}
}

// Release drops a reference to each grant and evicts those that have none left.
func (t *Topic) Release(grants []*Grant) {
	for _, g := range grants {
		g.refs--
		if g.refs == 0 {
			delete(t.grants, g.key)
		}
	}
}
