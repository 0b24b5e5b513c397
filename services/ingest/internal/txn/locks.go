package txn

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// The top byte of an advisory lock key is its class. Class 0 is reserved for migrations and schema
// functions.
const (
	classCommunity = 1
	classChannel   = 2
	classOwner     = 3
	classAddress   = 4

	classShift = 56
)

// Takes the locks in array order: unnest preserves the order and count consumes rows one at a
// time.
const sqlLock = `
SELECT count(CASE WHEN exclusive THEN pg_advisory_xact_lock(key)::text ELSE pg_advisory_xact_lock_shared(key)::text END)
FROM unnest($1::bigint[], $2::boolean[]) AS l (key, exclusive)`

// CommunityLock returns the key that guards a community's members, access settings and tombstones.
func CommunityLock(community int64) int64 {
	return classCommunity<<classShift | community&(1<<classShift-1)
}

// ChannelLock returns the key that guards a channel's existence, settings and members. It is
// derived from the h value, so a channel can be locked before it is looked up or created. Package
// events computes the same key in SQL.
func ChannelLock(k policy.ChannelKey) int64 {
	var buf [8 + nostr.MaxChannelID]byte
	binary.BigEndian.PutUint64(buf[:8], uint64(k.Community))
	return hashedLock(classChannel, append(buf[:8], k.H...))
}

// OwnerLock returns the key that guards the number of communities and API tokens a user owns.
func OwnerLock(owner nostr.PubKey) int64 { return hashedLock(classOwner, owner[:]) }

// AddressLock returns the key that serializes versions of a replaceable or addressable command.
func AddressLock(community int64, author nostr.PubKey, at policy.Coordinate) int64 {
	return hashedLock(classAddress, fmt.Appendf(nil, "%d:%d:%s:%s", community, at.Kind, author, at.D))
}

// hashedLock derives a key from name. A collision only causes extra waiting.
func hashedLock(class int64, name []byte) int64 {
	sum := sha256.Sum256(name)
	return class<<classShift | int64(binary.BigEndian.Uint64(sum[:8])>>(64-classShift))
}

// Locks is the set of advisory locks that a transaction needs. A true value means exclusive mode.
type Locks map[int64]bool

// Shared adds key in shared mode, unless it is already in the set.
func (l Locks) Shared(key int64) {
	if _, ok := l[key]; !ok {
		l[key] = false
	}
}

// Exclusive adds key in exclusive mode.
func (l Locks) Exclusive(key int64) { l[key] = true }

// Queue adds a statement to b that takes all locks in ascending key order.
func (l Locks) Queue(b *pgx.Batch) {
	keys, exclusive := l.Columns()
	b.Queue(sqlLock, keys, exclusive)
}

// Columns returns the keys in ascending order and their modes, for use as array parameters.
func (l Locks) Columns() (keys []int64, exclusive []bool) {
	keys = slices.Sorted(maps.Keys(l))
	exclusive = make([]bool, len(l))
	for i, key := range keys {
		exclusive[i] = l[key]
	}
	return keys, exclusive
}
