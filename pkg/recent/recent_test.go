package recent

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestMap_HoldsMostRecentlyAddedKeys(t *testing.T) {
	const keys = 24
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.IntRange(1, keys/2).Draw(t, "size")
		m := New[int, int](size)
		var order []int // oldest first
		values := map[int]int{}
		for i, key := range rapid.SliceOfN(rapid.IntRange(0, keys), 3*keys, -1).Draw(t, "keys") {
			stored, added := m.Add(key, i)
			require.Equal(t, !slices.Contains(order, key), added)
			if added {
				order, values[key] = append(order, key), i
				order = order[max(len(order)-size, 0):]
			}
			require.Equal(t, values[key], *stored)
			*stored, values[key] = -i, -i

			for k := range keys + 1 {
				value, ok := m.Get(k)
				require.Equal(t, slices.Contains(order, k), ok)
				require.True(t, !ok || value == values[k])
			}
		}
	})
}

func TestMap_DoesNotGrow(t *testing.T) {
	m := New[[48]byte, int](1000)
	// AllocsPerRun calls the function once to warm up, which half fills the map.
	var key [48]byte
	require.Zero(t, testing.AllocsPerRun(1, func() {
		for i := range 500 {
			key[i%len(key)]++
			m.Add(key, i)
		}
	}))
}
