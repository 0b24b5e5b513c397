package negentropy

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

func TestSet_FindsDifferences(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		seconds, maxBytes := rapid.Int64Range(1, 1<<40).Draw(t, "seconds"), rapid.IntRange(4096, 20000).Draw(t, "max")
		draw := func(label string, ids map[nostr.ID]bool) (items []Item) {
			for range rapid.SampledFrom([]int{0, 1, 31, 32, 700, 3000}).Draw(t, label) {
				it := Item{random.Int64N(seconds), sha256.Sum256(fmt.Append(nil, random.Uint64()))}
				items, ids[it.ID] = append(items, it), true
			}
			return items
		}
		want, got := NewDiff(), NewDiff()
		shared := draw("shared", map[nostr.ID]bool{})
		ours := NewSet(slices.Concat(shared, draw("have", want.Have)))
		relay := NewSet(slices.Concat(shared, shared, draw("need", want.Need)))
		for msg, round := ours.Initiate(), 0; msg != nil; round++ {
			require.Less(t, round, 1000)
			response, err := relay.Respond(msg, maxBytes)
			require.NoError(t, err)
			require.LessOrEqual(t, max(len(msg), len(response)), maxBytes)
			msg, err = ours.Continue(response, maxBytes, got)
			require.NoError(t, err)
		}
		require.Equal(t, want, got)
	})
}

func TestRespond_RejectsMalformedMessages(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"empty":             "",
		"not a version":     "00",
		"unknown mode":      "61000003",
		"short fingerprint": "61000001aa",
		"huge ID count":     "61000002ffffffffffffffff7f",
		"varint overflow":   "61ffffffffffffffffffff7f0000",
		"long prefix":       "610121" + strings.Repeat("01", 33) + "00",
		"descending bounds": "610101020001010100",
	} {
		msg, err := hex.DecodeString(text)
		require.NoError(t, err)
		_, err = Set{}.Respond(msg, 4096)
		require.ErrorIs(t, err, ErrMalformed, name)
	}
}

func FuzzRespond(f *testing.F) {
	var items []Item
	for i := range 500 {
		items = append(items, Item{int64(i / 40), sha256.Sum256(fmt.Append(nil, i))})
	}
	s := NewSet(items)
	f.Add(s[3:].Initiate())
	f.Add(Set{}.Initiate())
	f.Fuzz(func(t *testing.T, msg []byte) {
		if response, err := s.Respond(msg, 4096); err == nil {
			require.LessOrEqual(t, len(response), 4096)
			_, err = s.Continue(response, 4096, NewDiff())
			require.NoError(t, err)
		}
	})
}
