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
	// Epoch is the database epoch that the versions belong to, or 0 if unknown. A failover or a
	// restore starts a new epoch, which can reuse version numbers.
	Epoch int64
	// Time is when the versions were read, in Unix microseconds on the database clock, or 0 if
	// unknown.
	Time int64
}

// Covers reports whether both versions in v are at least those in w, for the same channel and
// within the same epoch. It ignores Time.
func (v Versions) Covers(w Versions) bool {
	return v.Community >= w.Community && v.Channel >= w.Channel && v.ChannelID == w.ChannelID &&
		(v.Epoch == w.Epoch || w.Epoch == 0)
}

// beforeExpiry reports whether v.Time is before an expiry time, where 0 means no expiry.
func (v Versions) beforeExpiry(until int64) bool { return until == 0 || v.Time < until }

// Permission is the cached result of the access check for one key on one topic.
type Permission struct {
	checkResult

	key  nostr.PubKey
	refs int
}

// checkResult is the result of a check. The zero value allows nothing.
type checkResult struct {
	known      bool
	allowed    bool
	moderator  bool
	guest      bool
	peer       bool
	versions   Versions
	validUntil int64 // expiry time, exclusive; 0 for none
}

// Key returns the permission's public key.
func (p *Permission) Key() nostr.PubKey { return p.key }

// Fresh reports whether the permission applies to an event committed at versions v.
func (p *Permission) Fresh(v Versions) bool {
	return p.known && p.versions.Covers(v) && v.beforeExpiry(p.validUntil)
}

// Allows reports whether the key can read an event committed at versions v. The permission must be fresh
// or have just been checked for v. A check does not make it fresh if the channel was deleted or the
// database epoch has changed.
func (p *Permission) Allows(v Versions) bool { return p.allowed && p.versions.ChannelID == v.ChannelID }

// AllowedLater is like Allows, but true only if the channel's access rules have changed since v.
func (p *Permission) AllowedLater(v Versions) bool {
	return p.Allows(v) && p.versions.Epoch == v.Epoch && p.versions.Channel > v.Channel
}

// IsModerator reports whether the last check found the key to be a community owner or admin.
func (p *Permission) IsModerator() bool { return p.moderator }

// IsGuest reports whether the last check found the key to be a guest of the community.
func (p *Permission) IsGuest() bool { return p.guest }

// IsPeer reports whether the last check found the key to be a guest that shares a channel with the
// topic's Peer.
func (p *Permission) IsPeer() bool { return p.peer }

// Topic holds the permissions of the keys that are subscribed to one topic.
type Topic struct {
	// Community and Channel identify the topic. Channel is empty for the global topic.
	Community tenant.ID
	Channel   string
	// Peer, unless it is zero, makes checks report which guests share a channel with that key. No ACL
	// version covers the answer, so such a Topic must serve only one event.
	Peer nostr.PubKey
	// Changes holds the channel's recent changes.
	Changes aclchange.Log

	permissions map[nostr.PubKey]*Permission
}

// NewTopic returns a topic without permissions.
func NewTopic(community tenant.ID, channel string) *Topic {
	return &Topic{Community: community, Channel: channel, permissions: make(map[nostr.PubKey]*Permission)}
}

// Acquire returns the permissions for keys, creating unchecked ones if necessary. Permissions are reference
// counted; see Release.
func (t *Topic) Acquire(keys []nostr.PubKey) []*Permission {
	permissions := make([]*Permission, len(keys))
	for i, key := range keys {
		if t.permissions[key] == nil {
			t.permissions[key] = &Permission{key: key}
		}
		permissions[i] = t.permissions[key]
		permissions[i].refs++
	}
	return permissions
}

// Knows reports whether t has a permission for key, even a stale one.
func (t *Topic) Knows(key nostr.PubKey) bool {
	return t.permissions[key] != nil && t.permissions[key].known
}

// Carry advances p toward versions v, past the changes of the channel and of the community that do not
// concern its key.
func (t *Topic) Carry(p *Permission, community *aclchange.Log, v Versions) {
	have := &p.versions
	if !p.known || have.Epoch != v.Epoch {
		return
	}
	if community.Unchanged(aclchange.Scope{Epoch: v.Epoch}, p.key, have.Community, v.Community) {
		have.Community = v.Community
	}
	channel := aclchange.Scope{Epoch: v.Epoch, Channel: v.ChannelID}
	if have.ChannelID == v.ChannelID && t.Changes.Unchanged(channel, p.key, have.Channel, v.Channel) {
		have.Channel = v.Channel
	}
}

// Release drops a reference to each permission and evicts those that have none left.
func (t *Topic) Release(permissions []*Permission) {
	for _, p := range permissions {
		p.refs--
		if p.refs == 0 {
			delete(t.permissions, p.key)
		}
	}
}
