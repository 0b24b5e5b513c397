package nip01

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// corpus is a small set of events by two authors, one second apart.
type corpus struct {
	alice, bob *suite.User
	// The events are listed oldest first. noteB is by bob, and the rest are by alice.
	note, noteAB, reaction, upper, noteB *nostr.Event
	a, b                                 string // t tag values unique to this corpus
}

func newCorpus(t *suite.T) *corpus {
	c := &corpus{alice: t.User(), bob: t.User()}
	c.a = "a-" + c.alice.Hex
	c.b = "b-" + c.alice.Hex
	at := t.Timestamps(5)
	c.note = c.alice.Event(at[0], nostr.KindText, "no tags")
	c.noteAB = c.alice.Event(at[1], nostr.KindText, "a and b", nostr.Tag{"t", c.a}, nostr.Tag{"t", c.b},
		nostr.Tag{"r", c.b, c.a})
	c.reaction = c.alice.Event(at[2], nostr.KindReaction, "+", nostr.Tag{"e", c.note.ID.String()},
		nostr.Tag{"p", c.alice.Hex}, nostr.Tag{"t", c.a})
	c.upper = c.alice.Event(at[3], nostr.KindText, "uppercase", nostr.Tag{"T", c.a}, nostr.Tag{"tt", c.a})
	c.noteB = c.bob.Event(at[4], nostr.KindText, "b", nostr.Tag{"t", c.b}, nostr.Tag{"p", c.alice.Hex})
	c.alice.MustPublish(c.note, c.noteAB, c.reaction, c.upper)
	c.bob.MustPublish(c.noteB)
	return c
}

// queryCase returns a case that queries a new corpus. build returns the filters and the expected
// events.
func queryCase(id, title string, build func(c *corpus) ([]any, []*nostr.Event)) suite.Case {
	return suite.Case{
		ID: "find/" + id, Required: true,
		Title: title,
		Run: func(t *suite.T) {
			c := newCorpus(t)
			filters, want := build(c)
			t.CheckUnordered("stored", want, sortedUnique(c.alice.Query(filters...)))
		},
	}
}

var queryCases = []suite.Case{
	queryCase("by-id", "events are found by id", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByID(c.note)}, []*nostr.Event{c.note}
	}),
	queryCase("by-ids", "events of any author are found by several ids", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByID(c.noteB, c.note, c.reaction)}, []*nostr.Event{c.note, c.reaction, c.noteB}
	}),
	queryCase("by-repeated-id", "a filter may list the same ID twice", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByID(c.note, c.note)}, []*nostr.Event{c.note}
	}),
	queryCase("by-author", "events are found by author", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByAuthor(c.alice)}, []*nostr.Event{c.note, c.noteAB, c.reaction, c.upper}
	}),
	queryCase("by-authors", "events are found by several authors", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByAuthor(c.alice, c.bob)}, []*nostr.Event{c.note, c.noteAB, c.reaction, c.upper, c.noteB}
	}),
	queryCase("by-author-and-kind", "events are found by author and kind", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{model.Filter{Authors: []string{c.alice.Hex}, Kinds: []nostr.Kind{nostr.KindReaction}}},
			[]*nostr.Event{c.reaction}
	}),
	queryCase("by-author-and-kinds", "events are found by author and several kinds",
		func(c *corpus) ([]any, []*nostr.Event) {
			return []any{model.Filter{Authors: []string{c.alice.Hex}, Kinds: []nostr.Kind{nostr.KindReaction, nostr.KindText}}},
				[]*nostr.Event{c.note, c.noteAB, c.reaction, c.upper}
		}),
	queryCase("by-tag", "events are found by a tag", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByTag("t", c.b)}, []*nostr.Event{c.noteAB, c.noteB}
	}),
	queryCase("by-tag-values", "a tag condition matches any of its values", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByTag("t", c.a, c.b)}, []*nostr.Event{c.noteAB, c.reaction, c.noteB}
	}),
	queryCase("by-several-tags", "all tag conditions must match", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{model.Filter{Tags: map[string][]string{"t": {c.a}, "e": {c.note.ID.String()}}}},
			[]*nostr.Event{c.reaction}
	}),
	queryCase("by-author-and-tag", "events are found by author and tag", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{model.Filter{Authors: []string{c.bob.Hex}, Tags: map[string][]string{"p": {c.alice.Hex}}}},
			[]*nostr.Event{c.noteB}
	}),
	queryCase("by-kind-and-tag", "events are found by kind and tag", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{
			model.Filter{Kinds: []nostr.Kind{nostr.KindReaction}, Tags: map[string][]string{"e": {c.note.ID.String()}}},
		}, []*nostr.Event{c.reaction}
	}),
	queryCase("by-id-and-more", "other conditions still apply when IDs are given",
		func(c *corpus) ([]any, []*nostr.Event) {
			return []any{model.Filter{IDs: suite.ByID(c.note, c.noteB).IDs, Authors: []string{c.bob.Hex}}},
				[]*nostr.Event{c.noteB}
		}),
	queryCase("by-first-value", "only the first value of a tag is matched", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{model.Filter{Authors: []string{c.alice.Hex}, Tags: map[string][]string{"r": {c.a}}}}, nil
	}),
	queryCase("by-uppercase-tag", "tag names are case-sensitive", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByTag("T", c.a)}, []*nostr.Event{c.upper}
	}),
	queryCase("by-exact-tag", "tag values must match exactly", func(c *corpus) ([]any, []*nostr.Event) {
		return []any{suite.ByTag("t", c.a[:len(c.a)-1])}, nil
	}),
	queryCase("by-one-of-filters", "an event that matches one of the filters is found",
		func(c *corpus) ([]any, []*nostr.Event) {
			return []any{
					suite.ByID(c.note), model.Filter{Authors: []string{c.alice.Hex}, Kinds: []nostr.Kind{nostr.KindReaction}},
				},
				[]*nostr.Event{c.note, c.reaction}
		}),
	{
		ID:    "find/once",
		Title: "an event that matches several filters is returned once",
		Run: func(t *suite.T) {
			c := newCorpus(t)
			t.CheckUnordered("the event, once", []*nostr.Event{c.note},
				c.alice.Query(suite.ByID(c.note), model.Filter{IDs: suite.ByID(c.note).IDs, Authors: []string{c.alice.Hex}}))
		},
	},
	{
		ID: "find/no-match", Required: true,
		Title: "a query with no matches gets EOSE",
		Run: func(t *suite.T) {
			alice := t.User()
			t.CheckOrdered("no events", nil, alice.Query(suite.ByAuthor(alice)))
			t.CheckOrdered("no events", nil, alice.Query(suite.ByID(alice.Note("never published"))))
		},
	},
	{
		ID: "find/id-prefix", Required: true,
		Title: "an ID prefix does not match",
		Run: func(t *suite.T) {
			c := newCorpus(t)
			sub, end := c.alice.Request(map[string]any{"ids": []string{c.note.ID.String()[:16]}})
			checkClosedOrEmpty(t, sub, end)
		},
	},
	{
		ID: "find/author-prefix", Required: true,
		Title: "a public key prefix does not match",
		Run: func(t *suite.T) {
			c := newCorpus(t)
			sub, end := c.alice.Request(map[string]any{"authors": []string{c.alice.Hex[:16]}})
			checkClosedOrEmpty(t, sub, end)
		},
	},
	{
		ID: "find/long-tag-name", Required: true,
		Title: "a multi-letter tag condition is rejected or applied, never ignored",
		Run: func(t *suite.T) {
			c := newCorpus(t)
			sub, end := c.alice.Request(map[string]any{"#tt": []string{c.a}, "authors": []string{c.alice.Hex}})
			t.Check(end.Label == client.LabelClosed || len(sub.Stored) <= 1, "CLOSED, or only the event with this tag",
				"%d events", len(sub.Stored))
		},
	},
	{
		ID:    "find/since-only",
		Title: "a filter with only since and limit returns events newest first",
		Run: func(t *suite.T) {
			c := newCorpus(t)
			sub, end := c.alice.Request(model.Filter{Since: new(c.note.CreatedAt), Limit: new(50)})
			t.Check(end.Label == client.LabelEOSE, "stored events, then EOSE", "%s", end)
			t.Check(len(sub.Stored) > 0 && len(sub.Stored) <= 50, "up to 50 events", "%d", len(sub.Stored))
			t.CheckOrdered("newest first", suite.NewestFirst(sub.Stored...), sub.Stored)
		},
	},
	{
		ID:    "find/limit-only",
		Title: "a filter with only a limit returns events newest first",
		Run: func(t *suite.T) {
			alice := t.User()
			sub, end := alice.Request(map[string]any{"limit": 20})
			t.Check(end.Label == client.LabelEOSE, "stored events, then EOSE", "%s", end)
			t.CheckOrdered("newest first", suite.NewestFirst(sub.Stored...), sub.Stored)
		},
	},
}
