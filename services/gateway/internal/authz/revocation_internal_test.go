package authz

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

func TestRevocationLog_ChangedSince(t *testing.T) {
	t.Parallel()
	l := NewRevocationLog()
	mark := l.Mark()
	require.False(t, l.ChangedSince(1, mark))
	l.Record(1, 7)
	require.True(t, l.ChangedSince(1, mark))
	require.False(t, l.ChangedSince(2, mark), "other communities are unaffected")
	require.False(t, l.ChangedSince(1, l.Mark()))
	l.Record(1, 5)
	l.Record(1, 0)
	require.EqualValues(t, 7, l.Version(1), "an out-of-order message must not lower the version")
	mark = l.Mark()
	l.RecordGap()
	require.True(t, l.ChangedSince(1, mark))
	require.True(t, l.ChangedSince(2, mark))
	require.False(t, l.ChangedSince(2, l.Mark()))
}

func TestRevocationLog_EvictedCommunitiesCountAsChanged(t *testing.T) {
	t.Parallel()
	l := NewRevocationLog()
	l.Record(-1, 3)
	mark := l.Mark()
	for c := range int64(3 * generationSize) {
		l.Record(tenant.ID(c), 1)
		require.LessOrEqual(t, len(l.recent)+len(l.older), 2*generationSize)
	}
	require.True(t, l.ChangedSince(-1, mark))
	require.Zero(t, l.Version(-1))
	last := l.Mark()
	l.Record(2*generationSize, 9)
	require.False(t, l.ChangedSince(-1, last))
	require.EqualValues(t, 9, l.Version(2*generationSize))
}
