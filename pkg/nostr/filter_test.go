package nostr_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestFilter_Match(t *testing.T) {
	t.Parallel()
	alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
	ev := nostrtest.Event(t, "alice", nostrtest.Kind(9), nostrtest.CreatedAt(100),
		nostrtest.Tag("e", "one", "two"), nostrtest.Tag("e", "three"), nostrtest.Tag("E", "upper"),
		nostrtest.Tag("d"), nostrtest.Tag("t", ""), nostrtest.Tag("tt", "x"), nostrtest.Tag("x", "\x00"))
	cond := func(name byte, values ...string) []nostr.TagCondition {
		return []nostr.TagCondition{{Name: name, Values: values}}
	}
	for name, c := range map[string]struct {
		filter nostr.Filter
		want   bool
	}{
		"empty filter":             {nostr.Filter{}, true},
		"empty list":               {nostr.Filter{MatchesNothing: true}, false},
		"empty list and a match":   {nostr.Filter{MatchesNothing: true, Kinds: []nostr.Kind{9}}, false},
		"id":                       {nostr.Filter{IDs: []nostr.ID{{}, ev.ID}}, true},
		"other id":                 {nostr.Filter{IDs: []nostr.ID{{}}}, false},
		"author":                   {nostr.Filter{Authors: []nostr.PubKey{bob, alice}}, true},
		"other author":             {nostr.Filter{Authors: []nostr.PubKey{bob}}, false},
		"kind":                     {nostr.Filter{Kinds: []nostr.Kind{1, 9}}, true},
		"other kind":               {nostr.Filter{Kinds: []nostr.Kind{1}}, false},
		"since, inclusive":         {nostr.Filter{Since: new(int64(100))}, true},
		"since, later":             {nostr.Filter{Since: new(int64(101))}, false},
		"until, inclusive":         {nostr.Filter{Until: new(int64(100))}, true},
		"until, earlier":           {nostr.Filter{Until: new(int64(99))}, false},
		"since after until":        {nostr.Filter{Since: new(int64(101)), Until: new(int64(99))}, false},
		"limit is ignored":         {nostr.Filter{Limit: new(0)}, true},
		"search is ignored":        {nostr.Filter{Search: "no match"}, true},
		"tag":                      {nostr.Filter{Tags: cond('e', "x", "three")}, true},
		"second value of a tag":    {nostr.Filter{Tags: cond('e', "two")}, false},
		"other value":              {nostr.Filter{Tags: cond('e', "four")}, false},
		"prefix of a value":        {nostr.Filter{Tags: cond('e', "on")}, false},
		"names are case-sensitive": {nostr.Filter{Tags: cond('E', "one")}, false},
		"uppercase letter":         {nostr.Filter{Tags: cond('E', "upper")}, true},
		"tag without value":        {nostr.Filter{Tags: cond('d', "")}, false},
		"empty value":              {nostr.Filter{Tags: cond('t', "")}, true},
		"two-letter name":          {nostr.Filter{Tags: cond('t', "x")}, false},
		"NUL":                      {nostr.Filter{Tags: cond('x', "\x00")}, true},
		"NUL and no value differ":  {nostr.Filter{Tags: cond('x', "")}, false},
		"both conditions match":    {nostr.Filter{Tags: append(cond('e', "one"), cond('E', "upper")...)}, true},
		"one of two conditions":    {nostr.Filter{Tags: append(cond('e', "one"), cond('E', "lower")...)}, false},
		"all attributes": {
			nostr.Filter{
				IDs: []nostr.ID{ev.ID}, Authors: []nostr.PubKey{alice}, Kinds: []nostr.Kind{9}, Tags: cond('e', "one"),
				Since: new(int64(1)), Until: new(int64(200)),
			}, true,
		},
		"all attributes but one": {
			nostr.Filter{
				IDs: []nostr.ID{ev.ID}, Authors: []nostr.PubKey{bob}, Kinds: []nostr.Kind{9}, Tags: cond('e', "one"),
			}, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, c.filter.Match(ev))
		})
	}
}

// matchBySets is an independent implementation of NIP-01 matching, based on set intersection.
func matchBySets(f nostr.Filter, e *nostr.Event) bool {
	if f.MatchesNothing {
		return false
	}
	present := map[string]map[string]bool{
		"id": {e.ID.String(): true}, "author": {e.PubKey.String(): true}, "kind": {string(rune(e.Kind)): true},
	}
	for _, t := range e.Tags {
		if len(t) > 1 {
			if present["#"+t[0]] == nil {
				present["#"+t[0]] = map[string]bool{}
			}
			present["#"+t[0]][t[1]] = true
		}
	}
	conditions := map[string][]string{}
	for _, id := range f.IDs {
		conditions["id"] = append(conditions["id"], id.String())
	}
	for _, p := range f.Authors {
		conditions["author"] = append(conditions["author"], p.String())
	}
	for _, k := range f.Kinds {
		conditions["kind"] = append(conditions["kind"], string(rune(k)))
	}
	for _, c := range f.Tags {
		conditions["#"+string(rune(c.Name))] = c.Values
	}
	for field, values := range conditions {
		if !slices.ContainsFunc(values, func(v string) bool { return present[field][v] }) {
			return false
		}
	}
	return (f.Since == nil || *f.Since <= e.CreatedAt) && (f.Until == nil || e.CreatedAt <= *f.Until)
}

func TestFilter_MatchAgreesWithModel(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		e := nostrtest.UnsignedEvent().Draw(t, "event")
		f := nostrtest.Filter(e).Draw(t, "filter")
		require.Equal(t, matchBySets(f, e), f.Match(e))
	})
}

// The property tests are only useful if generated filters often match and often do not.
func TestFilterGenerator_MatchRate(t *testing.T) {
	t.Parallel()
	gen := rapid.Custom(func(t *rapid.T) bool {
		e := nostrtest.UnsignedEvent().Draw(t, "event")
		f := nostrtest.Filter(e).Draw(t, "filter")
		return f.Match(e)
	})
	matches := 0
	const n = 1000
	for seed := range n {
		if gen.Example(seed) {
			matches++
		}
	}
	require.Greater(t, matches, n/10)
	require.Less(t, matches, n*9/10)
}

func TestFilter_Tag(t *testing.T) {
	t.Parallel()
	f := nostr.Filter{
		Tags: []nostr.TagCondition{{Name: 'e', Values: []string{"x"}}, {Name: 'h', Values: []string{"a", "b"}}},
	}
	values, ok := f.Tag('h')
	require.True(t, ok)
	require.Equal(t, []string{"a", "b"}, values)
	_, ok = f.Tag('H')
	require.False(t, ok)
}

func BenchmarkMatch(b *testing.B) {
	e := nostrtest.Event(b, "alice", nostrtest.Kind(9), nostrtest.Channel("lobby"),
		nostrtest.Tag("p", nostrtest.PubKey("bob").String()))
	f := nostr.Filter{
		Kinds:   []nostr.Kind{7, 9, 40002},
		Authors: []nostr.PubKey{nostrtest.PubKey("bob"), nostrtest.PubKey("alice")},
		Tags:    []nostr.TagCondition{{Name: 'h', Values: []string{"garden", "lobby"}}},
		Since:   new(nostrtest.Epoch),
	}
	b.ReportAllocs()
	for b.Loop() {
		if !f.Match(e) {
			b.Fatal("no match")
		}
	}
}
