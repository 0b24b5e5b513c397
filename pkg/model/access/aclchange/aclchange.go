// Package aclchange tells whether a cached access decision survives a change of an ACL version.
//
// Ingest announces which keys a version concerns, in a busv1.AccessChange. Announcements are best
// effort. A version without one concerns every key, so a lost message costs only extra checks.
package aclchange

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// maxKeys is the number of keys at which a Log starts over.
const maxKeys = 1 << 14

// Scope identifies a sequence of ACL versions.
type Scope struct {
	// Epoch is the database epoch. 0 is unknown, and matches no change.
	Epoch int64
	// Channel is a channel's surrogate key, or 0 for the community.
	Channel int64
}

// Log holds the latest unbroken run of changes in one scope. The zero value is empty. It is not safe
// for concurrent use.
type Log struct {
	scope Scope
	// The run has the versions after from, up to and including upto.
	from, upto uint64
	latest     map[nostr.PubKey]uint64 // the newest version that concerns each key
}

// Record adds a change. One that does not continue the run starts a new run.
func (l *Log) Record(c *busv1.AccessChange) {
	scope := Scope{Epoch: c.GetEpoch(), Channel: c.GetChannelId()}
	version := c.GetAclVersion()
	if scope.Epoch == 0 || version == 0 || scope == l.scope && version <= l.upto {
		return
	}
	if scope != l.scope || version != l.upto+1 || len(l.latest) >= maxKeys {
		*l = Log{scope: scope, from: version - 1, latest: map[nostr.PubKey]uint64{}}
	}
	l.upto = version
	for _, key := range c.GetPubkeys() {
		if len(key) != len(nostr.PubKey{}) {
			*l = Log{}
			return
		}
		l.latest[nostr.PubKey(key)] = version
	}
}

// Unchanged reports whether key is known to have the same access at both versions of a scope.
func (l *Log) Unchanged(scope Scope, key nostr.PubKey, from, to uint64) bool {
	return scope.Epoch != 0 &&
		(from == to || scope == l.scope && l.from <= from && from < to && to <= l.upto && l.latest[key] <= from)
}
