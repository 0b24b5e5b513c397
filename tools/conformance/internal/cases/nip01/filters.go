package nip01

import (
	"encoding/json"
	"math"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// invalidFilter returns a case in which the relay must reject the filter with CLOSED.
func invalidFilter(id, title string, bad any) suite.Case {
	return suite.Case{
		ID: "filters/" + id, Required: true,
		Title: "a REQ with " + title + " gets CLOSED",
		Run: func(t *suite.T) {
			alice := t.User()
			_, end := alice.Request(bad)
			t.Check(end.Label == client.LabelClosed, "CLOSED", "%s", end)
		},
	}
}

// nonMatchingFilter returns a case in which the relay must reject the filter or return no events.
func nonMatchingFilter(id, title string, newFilter func(alice *suite.User) any) suite.Case {
	return suite.Case{
		ID: "filters/" + id, Required: true,
		Title: "a REQ with " + title + " gets CLOSED or no events",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.MustPublish(alice.Note("must not match", nostr.Tag{"t", "x"}))
			sub, end := alice.Request(newFilter(alice))
			checkClosedOrEmpty(t, sub, end)
		},
	}
}

// matchingFilter returns a case in which the relay must reject the filter or return the event.
func matchingFilter(id, title string, newFilter func(alice *suite.User) any) suite.Case {
	return suite.Case{
		ID: "filters/" + id, Required: true,
		Title: "a REQ with " + title + " gets CLOSED, or the field has no effect",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("must match", nostr.Tag{"t", "x"})
			alice.MustPublish(e)
			sub, end := alice.Request(newFilter(alice))
			if end.Label == client.LabelEOSE {
				t.CheckOrdered("the event", []*nostr.Event{e}, sub.Stored)
			}
		},
	}
}

func authorFilterWith(alice *suite.User, key string, value any) any {
	return map[string]any{"authors": []string{alice.Hex}, key: value}
}

func rawJSON(s string) json.RawMessage { return json.RawMessage(s) }

var filterCases = []suite.Case{
	invalidFilter("null", "null instead of a filter", nil),
	invalidFilter("array", "an array instead of a filter", []any{}),
	invalidFilter("text", "a string instead of a filter", "kinds"),
	invalidFilter("number", "a number instead of a filter", 1),
	invalidFilter("kinds-number", "a non-array kinds field", map[string]any{"kinds": 1}),
	invalidFilter("kinds-string", "a kind that is a string", map[string]any{"kinds": []string{"1"}}),
	invalidFilter("kinds-null", "a kind that is null", map[string]any{"kinds": []any{nil}}),
	invalidFilter("kinds-fraction", "kind 1.5", map[string]any{"kinds": []float64{1.5}}),
	invalidFilter("ids-string", "a non-array ids field", map[string]any{"ids": strings.Repeat("0", 64)}),
	invalidFilter("ids-number", "an id that is a number", map[string]any{"ids": []int{1}}),
	invalidFilter("authors-object", "an object for authors", map[string]any{"authors": map[string]any{}}),
	invalidFilter("tag-string", "a non-array tag condition", map[string]any{"#t": "x"}),
	invalidFilter("tag-number", "a tag value that is a number", map[string]any{"#t": []int{1}}),
	invalidFilter("since-string", "a string for since", map[string]any{"since": "now"}),
	invalidFilter("until-object", "an object for until", map[string]any{"until": map[string]any{}}),
	invalidFilter("limit-string", "a string for limit", map[string]any{"limit": "5"}),

	{
		ID: "filters/none", Required: true,
		Title: "a REQ without a filter gets CLOSED",
		Run: func(t *suite.T) {
			alice := t.User()
			_, end := alice.Request()
			t.Check(end.Label == client.LabelClosed, "CLOSED", "%s", end)
		},
	},
	{
		ID: "filters/one-bad-of-two", Required: true,
		Title: "a REQ with one invalid filter is rejected entirely",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.MustPublish(alice.Note("must not match"))
			sub, end := alice.Request(suite.ByAuthor(alice), map[string]any{"kinds": "x"})
			t.Check(end.Label == client.LabelClosed && len(sub.Stored) == 0, "CLOSED and no event", "%d events and %s",
				len(sub.Stored), end)
		},
	},

	nonMatchingFilter("kinds-empty", "kinds: []", func(a *suite.User) any {
		return authorFilterWith(a, "kinds", []int{})
	}),
	nonMatchingFilter("ids-empty", "ids: []", func(a *suite.User) any { return authorFilterWith(a, "ids", []string{}) }),
	nonMatchingFilter("authors-empty", "authors: []", func(*suite.User) any {
		return map[string]any{"authors": []string{}, "#t": []string{"x"}}
	}),
	nonMatchingFilter("tag-empty", "#t: []", func(a *suite.User) any { return authorFilterWith(a, "#t", []string{}) }),
	nonMatchingFilter("kinds-too-high", "kind 65536", func(a *suite.User) any {
		return authorFilterWith(a, "kinds", []int{65_536})
	}),
	nonMatchingFilter("kinds-wrapped", "kind 65537 (1 if truncated to 16 bits)", func(a *suite.User) any {
		return authorFilterWith(a, "kinds", []int{65_537})
	}),
	nonMatchingFilter("kinds-negative", "kind -1", func(a *suite.User) any {
		return authorFilterWith(a, "kinds", []int{-1})
	}),
	nonMatchingFilter("kinds-huge", "a kind beyond 64 bits", func(a *suite.User) any {
		return authorFilterWith(a, "kinds", []json.RawMessage{rawJSON("18446744073709551617")})
	}),
	nonMatchingFilter("ids-not-hex", "an id that is not hex", func(a *suite.User) any {
		return authorFilterWith(a, "ids", []string{strings.Repeat("zz", 32)})
	}),
	nonMatchingFilter("ids-blank", "an empty id", func(a *suite.User) any {
		return authorFilterWith(a, "ids", []string{""})
	}),
	nonMatchingFilter("authors-uppercase", "an author in uppercase", func(a *suite.User) any {
		return map[string]any{"authors": []string{strings.ToUpper(a.Hex)}}
	}),
	nonMatchingFilter("nul", "a NUL in a tag value", func(a *suite.User) any {
		return authorFilterWith(a, "#t", []string{"x\x00"})
	}),
	nonMatchingFilter("tag-unused", "a tag that no event has", func(a *suite.User) any {
		return authorFilterWith(a, "#z", []string{"x"})
	}),
	nonMatchingFilter("until-negative", "until before 1970", func(a *suite.User) any {
		return authorFilterWith(a, "until", -1)
	}),
	nonMatchingFilter("since-huge", "since beyond 64 bits", func(a *suite.User) any {
		return authorFilterWith(a, "since", rawJSON("92233720368547758080"))
	}),
	nonMatchingFilter("since-max", "since set to the maximum int64", func(a *suite.User) any {
		return authorFilterWith(a, "since", int64(math.MaxInt64))
	}),
	nonMatchingFilter("until-min", "until set to the minimum int64", func(a *suite.User) any {
		return authorFilterWith(a, "until", int64(math.MinInt64))
	}),

	matchingFilter("since-negative", "since before 1970", func(a *suite.User) any {
		return authorFilterWith(a, "since", -1)
	}),
	matchingFilter("since-min", "since set to the minimum int64", func(a *suite.User) any {
		return authorFilterWith(a, "since", int64(math.MinInt64))
	}),
	matchingFilter("until-max", "until set to the maximum int64", func(a *suite.User) any {
		return authorFilterWith(a, "until", int64(math.MaxInt64))
	}),
	matchingFilter("until-huge", "until beyond 64 bits", func(a *suite.User) any {
		return authorFilterWith(a, "until", rawJSON("92233720368547758080"))
	}),
	matchingFilter("limit-huge", "limit set to the maximum int64", func(a *suite.User) any {
		return authorFilterWith(a, "limit", int64(math.MaxInt64))
	}),
	matchingFilter("limit-null", "limit: null", func(a *suite.User) any { return authorFilterWith(a, "limit", nil) }),
	matchingFilter("since-null", "since: null", func(a *suite.User) any { return authorFilterWith(a, "since", nil) }),
	matchingFilter("kinds-null-list", "kinds: null", func(a *suite.User) any { return authorFilterWith(a, "kinds", nil) }),
	matchingFilter("unknown-key", "an unknown filter key", func(a *suite.User) any {
		return authorFilterWith(a, "since_when", 5)
	}),
	matchingFilter("exponent", "since: 1e3", func(a *suite.User) any {
		return authorFilterWith(a, "since", rawJSON("1e3"))
	}),

	{
		ID: "filters/limit-negative", Required: true,
		Title: "a REQ with limit -1 gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.Request(authorFilterWith(alice, "limit", -1))
		},
	},
	{
		ID: "filters/many-authors", Required: true,
		Title: "a filter with 1,000 authors gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("one of many")
			alice.MustPublish(e)
			f := suite.ByAuthor(alice)
			for i := range 999 {
				f.Authors = append(f.Authors, nostr.PubKey{byte(i), byte(i >> 8), 1}.String())
			}
			sub, end := alice.Request(f)
			if end.Label == client.LabelEOSE {
				t.CheckOrdered("the event", []*nostr.Event{e}, sub.Stored)
			}
		},
	},
	{
		ID: "filters/many-kinds", Required: true,
		Title: "a filter with 1,000 kinds gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("one of many")
			alice.MustPublish(e)
			f := suite.ByAuthor(alice)
			for k := range nostr.Kind(1000) {
				f.Kinds = append(f.Kinds, k)
			}
			sub, end := alice.Request(f)
			if end.Label == client.LabelEOSE {
				t.CheckOrdered("the event", []*nostr.Event{e}, sub.Stored)
			}
		},
	},
	{
		ID: "filters/ten-thousand", Required: true,
		Title: "a REQ with 10,000 filters gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			list := make([]any, 10_000)
			for i := range list {
				list[i] = map[string]any{"kinds": []int{i % 100}, "limit": 0}
			}
			alice.Request(list...)
		},
	},
	{
		ID: "filters/deep", Required: true,
		Title: "a filter nested 5,000 levels deep gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.Request(map[string]any{"#t": rawJSON(strings.Repeat("[", 5_000) + strings.Repeat("]", 5_000))})
		},
	},
	{
		ID: "filters/duplicate-key", Required: true,
		Title: "a filter with a duplicate key gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.Request(rawJSON(`{"kinds":[1],"kinds":[2],"authors":["` + alice.Hex + `"]}`))
		},
	},
}
