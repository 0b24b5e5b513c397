package session

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// snapshotIncludes must agree with a naive model of pg_visible_in_snapshot.
func TestSnapshotIncludes_MatchesPostgres(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		xmax := rapid.Uint64Range(1, 60).Draw(t, "xmax")
		running := make(map[uint64]bool)
		snap := &commonv1.Snapshot{DatabaseId: 1, Xmax: xmax, Xmin: xmax}
		for xid := uint64(1); xid < xmax; xid++ {
			if rapid.Bool().Draw(t, "running") {
				running[xid] = true
				snap.Xmin = min(snap.Xmin, xid)
				snap.InProgress = append(snap.InProgress, xid)
			}
		}
		xid := rapid.Uint64Range(1, 70).Draw(t, "xid")
		want := xid < xmax && !running[xid]
		require.Equal(t, want, snapshotIncludes(snap, &commonv1.Header{CommitXid: xid, DatabaseId: 1}))
		require.False(t, snapshotIncludes(snap, &commonv1.Header{CommitXid: xid, DatabaseId: 2}))
		require.False(t, snapshotIncludes(snap, &commonv1.Header{DatabaseId: 1}), "ephemeral")
		require.False(t, snapshotIncludes(nil, &commonv1.Header{CommitXid: xid, DatabaseId: 1}))
	})
}

// After a crash, Postgres reuses the IDs of transactions that never reached the WAL.
func TestSnapshotIncludes_ExcludesReusedTransactionID(t *testing.T) {
	snap := &commonv1.Snapshot{DatabaseId: 1, Xmin: 100, Xmax: 100, TakenAt: 5000}
	before := &commonv1.Header{CommitXid: 99, DatabaseId: 1, BegunAt: 4999}
	reused := &commonv1.Header{CommitXid: 99, DatabaseId: 1, BegunAt: 5001}
	require.True(t, snapshotIncludes(snap, before))
	require.False(t, snapshotIncludes(snap, reused))

	// Without timestamps, the transaction ID alone decides.
	require.True(t, snapshotIncludes(snap, &commonv1.Header{CommitXid: 99, DatabaseId: 1}))
	require.True(t, snapshotIncludes(&commonv1.Snapshot{DatabaseId: 1, Xmin: 100, Xmax: 100}, reused))
}

func TestRecentIDs_EvictsOldest(t *testing.T) {
	var r recentIDs
	id := func(n byte) []byte { return append(make([]byte, 31), n) }
	require.False(t, r.seen(id(1)))
	require.True(t, r.seen(id(1)))
	for n := byte(2); n < 70; n++ {
		require.False(t, r.seen(id(n)))
	}
	require.False(t, r.seen(id(1)))
}
