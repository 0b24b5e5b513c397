package nipsl_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nipsl"
)

func TestParse_AcceptsExactlyTheTwoForms(t *testing.T) {
	id := strings.Repeat("a", 32)
	valid := nostr.Tags{{"d", id}, {"generation", "2"}, {"not_before", "100"}, {"alt", "x"}}
	invalid := nostr.Tags{
		{"d", "short"}, {"d", id, "extra"}, {"generation", "0"}, {"generation", "02"}, {"not_before", "-1"}, {"h", "a"}, {},
	}
	random := rand.New(rand.NewPCG(1, 2))
	accepted := 0
	for range 5000 {
		ev := &nostr.Event{Content: []string{"", "{}"}[random.IntN(2)]}
		var counts [4]int
		for range random.IntN(5) {
			i := random.IntN(len(valid))
			counts[i]++
			ev.Tags = append(ev.Tags, valid[i])
		}
		want := counts[0] == 1 && counts[1] == 1 && counts[2] == min(len(ev.Content), 1) && counts[3] <= 1
		if random.IntN(4) == 0 {
			ev.Tags = append(ev.Tags, invalid[random.IntN(len(invalid))])
			want = false
		}
		in, err := nipsl.Parse(ev)
		require.Equal(t, want, err == nil, ev)
		if want {
			accepted++
			require.Equal(t, nipsl.Instruction{
				ID: id, Generation: 2, NotBefore: int64(100 * counts[2]), Cancel: ev.Content == "",
			}, in)
		}
	}
	require.Positive(t, accepted)
}
