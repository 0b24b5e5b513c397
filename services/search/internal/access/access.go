// Package access defines which events a reader can see.
//
// The rules are:
//
//   - An open community is readable by anyone. A closed one is readable by its members and, if it
//     allows agents, by their agents. An archived one is not readable.
//   - The zero key is an anonymous reader. It has access only to a public community, and is never
//     a member or a recipient.
//   - A banned key has no access, and neither do its agents.
//   - An open channel is readable by anyone with access to the community. A private one also
//     requires channel membership. A single key must satisfy both conditions.
//   - Restricted kinds are readable only by their audience (see pkg/nostr/kind).
//   - A NIP-62 vanish request hides the key's earlier events and the gift wraps sent to it.
//   - Hidden data is indistinguishable from nonexistent data.
//
// The rules have two implementations that must agree. SQL fragments embed them in every event
// query, so permissions and events come from the same snapshot. Topic.Allowed evaluates the
// community and channel rules for a batch of keys.
package access

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Reader is the identity and time that a query runs under.
type Reader struct {
	// Community is the tenant.
	Community tenant.ID
	// Keys are the authenticated keys, at most 16. The reader has the union of their access.
	Keys []nostr.PubKey
	// Now is the time for NIP-40 expiration, in Unix seconds.
	Now int64
}

// Topic is a snapshot of one topic's access state. Its key lists include only the keys being
// checked.
type Topic struct {
	// Exists is false if the community is missing or archived.
	Exists bool
	// Open is true if the community does not require membership.
	Open bool
	// Public is true if the community admits anonymous readers.
	Public bool
	// CommunityVersion is the community's ACL version.
	CommunityVersion uint64
	// History is the postgres.HistoryID under which the versions were read.
	History int64
	// Members lists the members of a closed community and the agents that inherit their access.
	Members []nostr.PubKey
	// Banned lists the keys that are banned directly or through their owner.
	Banned []nostr.PubKey
	// Agents lists the keys that are agents. It is set only for the global topic.
	Agents []Agent
	// Moderators lists the community's owners and admins.
	Moderators []nostr.PubKey
	// Channel is nil if the topic is global or the channel does not exist.
	Channel *Channel
	// Standby is true if the snapshot came from a Postgres standby, which may lag.
	Standby bool
	// Time is when expirations were evaluated, in Unix microseconds on the database clock.
	Time int64
	// Expiries lists the keys that have a ban or attestation expiring after Time.
	Expiries []Expiry
}

// Expiry is the next time a key's access may change, in Unix microseconds.
type Expiry struct {
	Key nostr.PubKey
	At  int64
}

// Agent is a NIP-OA agent key and its owner.
type Agent struct{ Key, Owner nostr.PubKey }

// Channel is the access state of one channel.
type Channel struct {
	// Open is true if the channel does not require membership.
	Open bool
	// Version is the channel's ACL version.
	Version uint64
	// Members lists the checked keys that are members, if the channel is private.
	Members []nostr.PubKey
}

// Allowed reports whether each key can read channel h, or the global topic if h is empty.
func (t *Topic) Allowed(h string, keys []nostr.PubKey) []bool {
	allowed := make([]bool, len(keys))
	if !t.Exists || (h != "" && t.Channel == nil) {
		return allowed
	}
	admitted := set(t.Open, t.Members)
	banned := set(false, t.Banned)
	readable := set(true, nil)
	if h != "" {
		readable = set(t.Channel.Open, t.Channel.Members)
	}
	for i, k := range keys {
		if k.IsZero() {
			allowed[i] = t.Public && (h == "" || t.Channel.Open)
			continue
		}
		allowed[i] = !banned(k) && admitted(k) && readable(k)
	}
	return allowed
}

// CanModerate reports whether each key is an owner or admin who is not banned.
func (t *Topic) CanModerate(keys []nostr.PubKey) []bool {
	isModerator := set(false, t.Moderators)
	banned := set(false, t.Banned)
	result := make([]bool, len(keys))
	if !t.Exists {
		return result
	}
	for i, k := range keys {
		result[i] = isModerator(k) && !banned(k)
	}
	return result
}

// ValidUntil returns, for each key, when the results of Allowed and CanModerate expire, or 0 if
// they last until the next ACL change.
func (t *Topic) ValidUntil(keys []nostr.PubKey) []int64 {
	expiries := make(map[nostr.PubKey]int64, len(t.Expiries))
	for _, e := range t.Expiries {
		expiries[e.Key] = e.At
	}
	until := make([]int64, len(keys))
	for i, k := range keys {
		until[i] = expiries[k]
	}
	return until
}

// set returns a predicate that matches the given keys, or any key if all is true.
func set(all bool, keys []nostr.PubKey) func(nostr.PubKey) bool {
	if all {
		return func(nostr.PubKey) bool { return true }
	}
	in := make(map[nostr.PubKey]struct{}, len(keys))
	for _, k := range keys {
		in[k] = struct{}{}
	}
	return func(k nostr.PubKey) bool {
		_, ok := in[k]
		return ok
	}
}

// MinState is the oldest state that is acceptable for an access check.
type MinState struct {
	// Community and Channel are ACL versions.
	Community, Channel uint64
	// Time is in Unix microseconds on the database clock.
	Time int64
}

// Behind reports whether t is older than want, in which case the caller should wait and retry.
//
// Versions are compared only on a standby. A primary has every committed version, so a lower one
// there means that the channel was deleted. Time is always compared, because the clock of a standby
// or a newly promoted primary may be behind.
func (t *Topic) Behind(want MinState) bool {
	if t.Time < want.Time {
		return true
	}
	if !t.Standby {
		return false
	}
	have := uint64(0)
	if t.Channel != nil {
		have = t.Channel.Version
	}
	return t.CommunityVersion < want.Community || have < want.Channel
}

// maxChannelBytes matches the constraint on ingest.channels.h.
const maxChannelBytes = 64

// IsChannel reports whether h is a valid channel ID: 1 to 64 characters from [A-Za-z0-9_-]. Check
// it before passing client input to Postgres, which rejects text that contains NUL.
func IsChannel(h string) bool {
	for i := range len(h) {
		switch c := h[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '_', c == '-':
		default:
			return false
		}
	}
	return h != "" && len(h) <= maxChannelBytes
}
