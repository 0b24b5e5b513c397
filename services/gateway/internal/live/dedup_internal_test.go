package live

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

func header(community int64, n int) *commonv1.Header {
	id := make([]byte, 32)
	id[0], id[1] = byte(n>>8), byte(n)
	return &commonv1.Header{Community: community, Id: id}
}

func (r dedupCache) isDuplicate(partition uint32, h *commonv1.Header, p position) bool {
	duplicate, _ := r.record(origin{partition: partition, stream: ephemeral}, h, p)
	return duplicate
}

func TestDedup_ReportsOnlyLaterCopies(t *testing.T) {
	r := newDedupCache(2)
	at := func(sequence uint64, index uint32) position {
		return position{epoch: 1, sequence: sequence, index: index}
	}
	require.False(t, r.isDuplicate(0, header(1, 1), at(5, 3)))
	require.False(t, r.isDuplicate(0, header(1, 1), at(5, 3)), "same position")
	require.True(t, r.isDuplicate(0, header(1, 1), at(5, 4)))
	require.False(t, r.isDuplicate(0, header(1, 1), at(4, 9)), "earlier position")
	require.True(t, r.isDuplicate(0, header(1, 1), at(5, 3)))
	require.True(t, r.isDuplicate(0, header(1, 1), position{epoch: 2, sequence: 1}), "later epoch")

	due := header(1, 1)
	due.DueAt = 7
	require.False(t, r.isDuplicate(0, due, at(6, 0)), "due reminder")
	require.True(t, r.isDuplicate(0, due, at(6, 1)))
	require.False(t, r.isDuplicate(0, header(2, 1), at(6, 0)), "different community")
	require.False(t, r.isDuplicate(1, header(1, 1), at(6, 0)), "different partition")
	require.False(t, r.isDuplicate(2, header(1, 1), at(6, 0)), "no such partition")
	require.False(t, r.isDuplicate(0, &commonv1.Header{}, at(6, 0)))
	require.False(t, r.isDuplicate(0, &commonv1.Header{}, at(7, 0)), "missing ID")
}

func TestDedup_IsBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newDedupCache(1)
		n := rapid.IntRange(1, 3*dedupEvents).Draw(t, "events")
		for i := range n {
			require.False(t, r.isDuplicate(0, header(1, i), position{epoch: 1, sequence: uint64(i)}))
		}
		for i := max(0, n-dedupEvents); i < n; i++ {
			require.True(t, r.isDuplicate(0, header(1, i), position{epoch: 1, sequence: uint64(n)}))
		}
		if n > dedupEvents {
			require.False(t, r.isDuplicate(0, header(1, n-dedupEvents-1), position{epoch: 1, sequence: uint64(n)}))
		}
	})
}
