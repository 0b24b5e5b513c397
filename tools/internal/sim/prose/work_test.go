package prose

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWork_HasWhatPeopleSearchFor(t *testing.T) {
	w := NewWriter(rand.New(rand.NewPCG(1, 2)))
	var text strings.Builder
	for range 500 {
		text.WriteString(w.Work(500) + " ")
	}
	has := func(words string) bool { return strings.Contains(text.String(), words) } // a failure would print all text
	for _, query := range slices.Concat(Hot, Medium, Pairs) {
		require.True(t, has(" "+query+" "), query)
	}
	for range 100 {
		query := EntityQuery(w.Rand)
		require.True(t, has(query), query)
	}
	for _, word := range Absent {
		require.False(t, has(word), word)
	}
}
