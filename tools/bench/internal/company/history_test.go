package company

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
)

func TestReference_RejectsWrongResults(t *testing.T) {
	r := newReference(corpus.New(youngDays, 40, 2_000_000_000))
	s := selection{reader: corpus.Typical, limit: 10, match: (*message).isMessage}
	newest := r.newest(30, s.selects)
	hidden := r.newest(1, func(m *message) bool { return m.isMessage() && !s.selects(m) })
	require.NoError(t, r.verify(s, newest[:10]))
	for name, got := range map[string][]*message{
		"short":    newest[:9],
		"long":     newest[:11],
		"stale":    newest[20:],
		"repeated": slices.Concat(newest[:9], newest[:1]),
		"hidden":   slices.Concat(newest[:9], hidden),
	} {
		require.Error(t, r.verify(s, got), name)
	}
}

func TestReference_RequiresTheOldRareMessage(t *testing.T) {
	r := newReference(corpus.New(oldDays, 10, 2_000_000_000))
	s := selection{reader: corpus.Typical, limit: searchPage, ranked: true, match: word(corpus.RareWord).match}
	require.ErrorContains(t, r.verify(s, nil), "of day 0")
}

func TestGrew_NeedsBothLimitsAndAllowsForLargerResults(t *testing.T) {
	young := outcome{Buffers: 1000, Results: 10}
	require.True(t, grew(young, outcome{Buffers: 3001, Results: 10}))
	require.True(t, grew(young, outcome{Buffers: 3001, Results: 1}))
	require.False(t, grew(young, outcome{Buffers: 3000, Results: 10}))
	require.False(t, grew(young, outcome{Buffers: 6000, Results: 20}))
	require.False(t, grew(outcome{Buffers: 10}, outcome{Buffers: 2000}))
}
