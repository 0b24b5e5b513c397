package aclchange

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

func change(epoch int64, version int, key byte) *busv1.AccessChange {
	named := nostr.PubKey{key}
	return &busv1.AccessChange{Epoch: epoch, AclVersion: uint64(version), Pubkeys: [][]byte{named[:]}}
}

func TestLog_KeepsTheKeysThatNoChangeNames(t *testing.T) {
	var l Log
	l.Record(change(1, 5, 'a'))
	l.Record(change(1, 6, 'b'))
	require.True(t, l.Unchanged(Scope{Epoch: 1}, nostr.PubKey{'c'}, 4, 6))
	require.True(t, l.Unchanged(Scope{Epoch: 1}, nostr.PubKey{'a'}, 5, 6))
	require.False(t, l.Unchanged(Scope{Epoch: 1, Channel: 7}, nostr.PubKey{'c'}, 4, 6))

	l.Record(&busv1.AccessChange{Epoch: 1, AclVersion: 7, Pubkeys: [][]byte{{'a'}}})
	require.False(t, l.Unchanged(Scope{Epoch: 1}, nostr.PubKey{'c'}, 6, 7), "a malformed key could be anyone's")
}

// Messages are lost, repeated and reordered, and a failover reuses version numbers.
func TestLog_NeverHidesAChange(t *testing.T) {
	const versions = 8
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.SliceOfN(rapid.ByteRange(0, 3), versions+1, versions+1)
		named := map[int64][]byte{1: keys.Draw(t, "first"), 2: keys.Draw(t, "second")}
		var l Log
		for range rapid.IntRange(1, 20).Draw(t, "messages") {
			epoch := rapid.Int64Range(1, 2).Draw(t, "epoch")
			version := rapid.IntRange(1, versions).Draw(t, "version")
			l.Record(change(epoch, version, named[epoch][version]))
			for epoch, list := range named {
				for from := range versions {
					for to := from + 1; to <= versions; to++ {
						for key := range slices.Values(list[from+1 : to+1]) {
							require.False(t, l.Unchanged(Scope{Epoch: epoch}, nostr.PubKey{key}, uint64(from), uint64(to)))
						}
					}
				}
			}
		}
	})
}
