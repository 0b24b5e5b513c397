package access

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Versions holds the ACL versions of a community and a channel. Channel is 0 on the global topic.
type Versions struct {
	Community uint64
	Channel   uint64
	// History is the database history that the versions belong to, or 0 if unknown. A failover or a
	// restore starts a new history, which can reuse version numbers.
	History int64
	// Time is when the versions were read, in Unix microseconds on the database clock, or 0 if
	// unknown.
	Time int64
}

// Covers reports whether both versions in v are at least those in w, within the same history. It
// ignores Time.
func (v Versions) Covers(w Versions) bool {
	return v.Community >= w.Community && v.Channel >= w.Channel && (v.History == w.History || w.History == 0)
}

// Grant is the cached verdict for one key on one topic.
type Grant struct {
	key         nostr.PubKey
	refs        int
	known       bool
	allowed     bool
	everAllowed bool
	moderator   bool
	guest       bool
	peer        bool
	versions    Versions
	validUntil  int64    // expiry time, exclusive; 0 for none
	requested   Versions // Min of the last check; exceeds versions if the channel was deleted
}

// Key returns the grant's public key.
func (g *Grant) Key() nostr.PubKey { return g.key }

// Fresh reports whether the verdict applies to an event committed at versions v.
func (g *Grant) Fresh(v Versions) bool {
	return g.known && g.versions.Covers(v) && v.beforeExpiry(g.validUntil)
}

// beforeExpiry reports whether v.Time is before an expiry time, where 0 means no expiry.
func (v Versions) beforeExpiry(until int64) bool { return until == 0 || v.Time < until }

// Allowed reports whether the last check allowed the key to read the topic.
func (g *Grant) Allowed() bool { return g.known && g.allowed }

// Revoked reports whether the key was previously allowed and is now denied.
func (g *Grant) Revoked() bool { return g.known && g.everAllowed && !g.allowed }

// Denied reports whether the last check denied access. An unchecked key is neither allowed nor
// denied.
func (g *Grant) Denied() bool { return g.known && !g.allowed }

// IsModerator reports whether the last check found the key to be a community owner or admin.
func (g *Grant) IsModerator() bool { return g.known && g.moderator }

// IsGuest reports whether the last check found the key to be a guest of the community.
func (g *Grant) IsGuest() bool { return g.known && g.guest }

// IsPeer reports whether the last check found the key to be a guest that shares a channel with the
// topic's Peer.
func (g *Grant) IsPeer() bool { return g.known && g.peer }

// Topic holds the grants of the keys that are subscribed to one topic.
type Topic struct {
	// Community and Channel identify the topic. Channel is empty for the global topic.
	Community int64
	Channel   string
	// Peer, unless it is zero, makes checks report which guests share a channel with that key. No ACL
	// version covers the answer, so such a Topic must serve only one event.
	Peer nostr.PubKey

	grants    map[nostr.PubKey]*Grant
	unchecked int // number of grants without a verdict
}

// NewTopic returns a topic without grants.
func NewTopic(community int64, channel string) *Topic {
	return &Topic{Community: community, Channel: channel, grants: make(map[nostr.PubKey]*Grant)}
}

// Acquire returns the grant for key, creating an unchecked one if necessary. Grants are reference
// counted; see Release.
func (t *Topic) Acquire(key nostr.PubKey) *Grant {
	g := t.grants[key]
	if g == nil {
		g = &Grant{key: key}
		t.grants[key] = g
		t.unchecked++
	}
	g.refs++
	return g
}

// Release drops a reference to g and evicts it when none remain.
func (t *Topic) Release(g *Grant) {
	g.refs--
	if g.refs > 0 {
		return
	}
	delete(t.grants, g.key)
	if !g.known {
		t.unchecked--
	}
}

// Len returns the number of keys.
func (t *Topic) Len() int { return len(t.grants) }

// HasUnchecked reports whether any key has never been checked.
func (t *Topic) HasUnchecked() bool { return t.unchecked > 0 }

// Stale returns up to limit keys whose verdicts are stale at versions v. Keys in required come
// first, and the topic's other stale keys fill the rest of the batch. Those others are skipped if
// they were already checked for v, because verdicts on a deleted channel never become fresh.
func (t *Topic) Stale(v Versions, required []*Grant, limit int) []nostr.PubKey {
	var keys []nostr.PubKey
	seen := make(map[nostr.PubKey]struct{}, len(required))
	add := func(g *Grant) bool {
		if _, ok := seen[g.key]; !ok && !g.Fresh(v) {
			seen[g.key] = struct{}{}
			keys = append(keys, g.key)
		}
		return len(keys) < limit
	}
	for _, g := range required {
		if !add(g) {
			return keys
		}
	}
	for _, g := range t.grants {
		if g.known && g.requested.Covers(v) && v.beforeExpiry(g.validUntil) {
			continue
		}
		if !add(g) {
			return keys
		}
	}
	return keys
}

// Apply stores the verdicts in res and reports whether any key lost access. It ignores keys that
// were released during the check. The verdicts are tagged with res.Versions even if those are lower
// than requested, in which case they remain stale.
func (t *Topic) Apply(res Result) (revoked bool) {
	for i, key := range res.Keys {
		g := t.grants[key]
		if g == nil {
			continue
		}
		if !g.known {
			t.unchecked--
		}
		revoked = revoked || (g.allowed && !res.Allowed[i])
		g.known = true
		g.allowed = res.Allowed[i]
		g.moderator = res.Moderator[i]
		g.peer, g.guest = res.Guests[key]
		g.versions = res.Versions
		g.validUntil = res.ValidUntil[i]
		g.everAllowed = g.everAllowed || g.allowed
		g.requested = res.Min
	}
	return revoked
}
