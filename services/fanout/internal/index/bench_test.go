package index

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const subscriptions = 10_000

func testKey(n int) nostr.PubKey {
	var k nostr.PubKey
	binary.BigEndian.PutUint64(k[:], uint64(n))
	return k
}

// BenchmarkMatch matches an event against 10,000 subscriptions, of which one or all match.
func BenchmarkMatch(b *testing.B) {
	event := &nostr.Event{
		PubKey: testKey(7), Kind: nostr.KindChat, CreatedAt: 1,
		Tags: nostr.Tags{{"h", "hive"}, {"p", testKey(7).String()}, {"e", "root"}},
	}
	cases := []struct {
		name   string
		want   int
		filter func(n int) nostr.Filter
	}{
		{"few/mentions", 1, func(n int) nostr.Filter {
			return nostr.Filter{Tags: []nostr.TagCondition{{Name: 'p', Values: []string{testKey(n).String()}}}}
		}},
		{"few/authors", 1, func(n int) nostr.Filter {
			return nostr.Filter{Authors: []nostr.PubKey{testKey(n)}, Kinds: []nostr.Kind{nostr.KindChat}}
		}},
		{"few/other-kind-of-one-author", 1, func(n int) nostr.Filter {
			return nostr.Filter{Authors: []nostr.PubKey{testKey(7)}, Kinds: []nostr.Kind{nostr.KindChat + nostr.Kind(n)}}
		}},
		{"many/kind", subscriptions, func(int) nostr.Filter {
			return nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat, nostr.KindReaction}}
		}},
		{"many/everything", subscriptions, func(int) nostr.Filter { return nostr.Filter{} }},
	}
	for _, c := range cases {
		b.Run(c.name, func(b *testing.B) {
			x := New[int]()
			for n := range subscriptions {
				x.Add(n, NewPlan([]nostr.Filter{c.filter(n)}))
			}
			var matched []int
			b.ReportAllocs()
			for b.Loop() {
				matched = x.Match(event, matched[:0])
			}
			require.Len(b, matched, c.want)
		})
	}
}

// sparseIndex returns an index with n subscriptions that do not match chatEvent and numMatching
// that do.
func sparseIndex(n int) *Index[int] {
	x := New[int]()
	for i := range n {
		f := nostr.Filter{Authors: []nostr.PubKey{testKey(100 + i)}}
		switch i % 3 {
		case 0:
			f = nostr.Filter{Tags: []nostr.TagCondition{{Name: 'p', Values: []string{testKey(100 + i).String()}}}}
		case 1:
			f.Kinds = []nostr.Kind{nostr.KindChat, nostr.KindReaction}
		}
		x.Add(i, NewPlan([]nostr.Filter{f}))
	}
	for i := range numMatching {
		x.Add(-1-i, NewPlan([]nostr.Filter{{Kinds: []nostr.Kind{nostr.KindChat}}}))
	}
	return x
}

const numMatching = 10

func chatEvent() *nostr.Event {
	return &nostr.Event{
		PubKey: testKey(7), Kind: nostr.KindChat, CreatedAt: 1, Tags: nostr.Tags{{"h", "hive"}, {"p", testKey(7).String()}},
	}
}

// BenchmarkNotMatching varies the number of non-matching subscriptions, which should not affect the
// cost.
func BenchmarkNotMatching(b *testing.B) {
	event := chatEvent()
	for _, c := range []struct {
		name string
		n    int
	}{{"1k", 1000}, {"100k", 100_000}} {
		b.Run(c.name, func(b *testing.B) {
			x := sparseIndex(c.n)
			var matched []int
			b.ReportAllocs()
			for b.Loop() {
				matched = x.Match(event, matched[:0])
			}
			require.Len(b, matched, numMatching)
		})
	}
}

// This is the deterministic counterpart of BenchmarkNotMatching.
func TestMatch_SkipsUnrelatedSubscriptions(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1000, 100_000} {
		x := sparseIndex(n)
		require.Len(t, candidates(x, chatEvent()), numMatching, "with %d non-matching subscriptions", n)
		require.Len(t, x.Match(chatEvent(), nil), numMatching)
	}
}

// BenchmarkChurn adds and removes one subscription in a large index.
func BenchmarkChurn(b *testing.B) {
	x := New[int]()
	for n := range subscriptions {
		x.Add(n, NewPlan([]nostr.Filter{{Kinds: []nostr.Kind{nostr.KindChat}}}))
	}
	f := []nostr.Filter{{Kinds: []nostr.Kind{nostr.KindChat, nostr.KindReaction}}}
	b.ReportAllocs()
	for b.Loop() {
		x.Remove(x.Add(-1, NewPlan(f)))
	}
}

// BenchmarkLargeFilter compares the cost of planning and indexing a filter with 5,000 authors.
func BenchmarkLargeFilter(b *testing.B) {
	f := []nostr.Filter{{Authors: make([]nostr.PubKey, 5000)}}
	for i := range f[0].Authors {
		binary.BigEndian.PutUint64(f[0].Authors[i][:], rand.Uint64())
	}
	plan := NewPlan(f)
	b.Run("plan", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			NewPlan(f)
		}
	})
	b.Run("index", func(b *testing.B) {
		x := New[int]()
		b.ReportAllocs()
		for b.Loop() {
			x.Remove(x.Add(0, plan))
		}
	})
}
