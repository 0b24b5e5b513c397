package recent

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMap_EvictsInInsertionOrder(t *testing.T) {
	m := New[int, string](2)
	require.True(t, m.Add(0, "first"))
	for i := 1; i < 6; i++ {
		require.True(t, m.Add(i, "first"))
		require.False(t, m.Add(i, "ignored"))
		m.Set(i-1, "replaced")
		require.Equal(t, map[int]string{i - 1: "replaced", i: "first"}, m.values)
		require.Len(t, m.ring, 2)
	}
}
