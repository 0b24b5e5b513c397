package nostrtest

import (
	"slices"

	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// The generators draw from these pools. They are small so that a generated filter matches a
// generated event about half of the time.
var (
	authors = []string{"alice", "bob", "carol"}
	kinds   = []nostr.Kind{0, 1, 3, 5, 7, 9, 1059, 10002, 20001, 30023}
	letters = []string{"a", "d", "e", "h", "p", "t", "E"}
	values  = []string{
		"", "x", "y", "lobby", "\x00", "a\"b\\c", "\u2028", "😀", "<&>",
		"5c83da77af1dec6d7289834998ad7aafbd9e2191396d75ec3cc27f5a77226f36",
	}
	names = []string{"-", "expiration", "alt", "", "hh"}
)

// numTimestamps is the number of distinct created_at values, starting at Epoch.
const numTimestamps = 8

// Text generates strings that stress encoders, with quotes, backslashes, control characters, U+2028
// and non-BMP characters.
func Text() *rapid.Generator[string] {
	return rapid.OneOf(
		rapid.SampledFrom(values),
		rapid.String(),
		rapid.StringOf(rapid.RuneFrom([]rune("\x00\x07\x08\t\n\x0b\f\r\x1f \"\\/<>&a\x7f\u0080\u2028\u2029\ufffd\uffff😀"))),
	)
}

// Tags generates up to six tags. Most have single-letter names, names may repeat, and each tag has
// zero to three values.
func Tags() *rapid.Generator[nostr.Tags] {
	tag := rapid.Custom(func(t *rapid.T) nostr.Tag {
		name := rapid.OneOf(rapid.SampledFrom(letters), rapid.SampledFrom(letters), rapid.SampledFrom(names)).Draw(t, "name")
		rest := rapid.SliceOfN(rapid.SampledFrom(values), 0, 3).Draw(t, "values")
		return append(nostr.Tag{name}, rest...)
	})
	return rapid.Custom(func(t *rapid.T) nostr.Tags {
		return append(nostr.Tags{}, rapid.SliceOfN(tag, 0, 6).Draw(t, "tags")...)
	})
}

// UnsignedEvent generates events with a valid ID but no signature. It is much faster than
// SignedEvent.
func UnsignedEvent() *rapid.Generator[*nostr.Event] {
	return rapid.Custom(func(t *rapid.T) *nostr.Event {
		e, author := draw(t)
		e.PubKey = PubKey(author)
		e.ID = e.ComputeID()
		return e
	})
}

// SignedEvent generates events with a valid ID and signature.
func SignedEvent() *rapid.Generator[*nostr.Event] {
	return rapid.Custom(func(t *rapid.T) *nostr.Event {
		e, author := draw(t)
		if err := e.Sign(Key(author)); err != nil {
			t.Fatalf("sign event: %v", err)
		}
		return e
	})
}

// Events generates between minLen and maxLen unsigned events with distinct IDs.
func Events(minLen, maxLen int) *rapid.Generator[[]*nostr.Event] {
	return rapid.SliceOfNDistinct(UnsignedEvent(), minLen, maxLen, func(e *nostr.Event) nostr.ID { return e.ID })
}

func draw(t *rapid.T) (e *nostr.Event, author string) {
	e = &nostr.Event{
		CreatedAt: timestamp(t),
		Kind:      rapid.SampledFrom(kinds).Draw(t, "kind"),
		Tags:      Tags().Draw(t, "tags"),
		Content:   Text().Draw(t, "content"),
	}
	return e, rapid.SampledFrom(authors).Draw(t, "author")
}

func timestamp(t *rapid.T) int64 {
	return Epoch + rapid.Int64Range(0, numTimestamps-1).Draw(t, "moment")
}

// Filter generates filters from the same pools as the events. About one in twenty has
// MatchesNothing set. IDs are drawn from events, which may be empty.
func Filter(events ...*nostr.Event) *rapid.Generator[nostr.Filter] {
	return rapid.Custom(func(t *rapid.T) nostr.Filter {
		var f nostr.Filter
		sometimes := func(label string) bool { return rapid.IntRange(0, 2).Draw(t, label) == 0 }
		if sometimes("with kinds") {
			f.Kinds = rapid.SliceOfN(rapid.SampledFrom(kinds), 1, 5).Draw(t, "kinds")
		}
		if sometimes("with authors") {
			for _, a := range rapid.SliceOfN(rapid.SampledFrom(authors), 1, 2).Draw(t, "authors") {
				f.Authors = append(f.Authors, PubKey(a))
			}
		}
		if len(events) > 0 && sometimes("with ids") {
			for _, e := range rapid.SliceOfN(rapid.SampledFrom(events), 1, 4).Draw(t, "ids") {
				f.IDs = append(f.IDs, e.ID)
			}
		}
		if sometimes("with tags") {
			f.Tags = conditions(t)
		}
		if sometimes("with since") {
			at := timestamp(t)
			f.Since = &at
		}
		if sometimes("with until") {
			at := timestamp(t)
			f.Until = &at
		}
		if sometimes("with limit") {
			n := rapid.IntRange(0, 6).Draw(t, "limit")
			f.Limit = &n
		}
		f.MatchesNothing = rapid.IntRange(0, 19).Draw(t, "with an empty list") == 19
		return f
	})
}

// Filters generates one to four filters.
func Filters(events ...*nostr.Event) *rapid.Generator[[]nostr.Filter] {
	return rapid.SliceOfN(Filter(events...), 1, 4)
}

// conditions draws one or two tag conditions on different letters.
func conditions(t *rapid.T) []nostr.TagCondition {
	var cs []nostr.TagCondition
	for _, l := range rapid.SliceOfNDistinct(rapid.SampledFrom(letters), 1, 2, rapid.ID).Draw(t, "letters") {
		vs := rapid.SliceOfN(rapid.SampledFrom(values), 1, 5).Draw(t, "values")
		slices.Sort(vs)
		cs = append(cs, nostr.TagCondition{Name: l[0], Values: slices.Compact(vs)})
	}
	return cs
}
