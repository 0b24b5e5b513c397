package cases

import (
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// articleKinds selects long-form articles (NIP-23), which any relay with search should index. Team
// relays may not index short notes.
var articleKinds = []nostr.Kind{30023}

// searchCorpus is a set of events that contain unique search terms.
type searchCorpus struct {
	alice          *suite.User
	apple, pear    string
	both, pearOnly *nostr.Event
	profile        *nostr.Event
	byBob          *nostr.Event
}

func newSearchCorpus(t *suite.T) *searchCorpus {
	c := &searchCorpus{alice: t.User()}
	bob := t.User()
	c.apple = "apple" + c.alice.Hex[:12]
	c.pear = "pear" + c.alice.Hex[:12]
	at := t.Timestamps(4)
	c.both = c.alice.Event(at[0], articleKinds[0], fmt.Sprintf("An %s and a %s.", c.apple, c.pear), nostr.Tag{"d", "both"})
	c.pearOnly = c.alice.Event(at[1], articleKinds[0], "Only the "+c.pear+" here", nostr.Tag{"d", "one"})
	c.profile = c.alice.Event(at[2], nostr.KindMetadata, `{"about":"All about the `+c.apple+`"}`)
	c.byBob = bob.Event(at[3], articleKinds[0], c.apple+" of another", nostr.Tag{"d", "another"})
	c.alice.MustPublish(c.both, c.pearOnly, c.profile)
	bob.MustPublish(c.byBob)
	return c
}

// expectResults polls until f returns exactly want, because indexing may be asynchronous.
func (c *searchCorpus) expectResults(t *suite.T, f model.Filter, want ...*nostr.Event) {
	t.Eventually(fmt.Sprintf("%d events for %s", len(want), f), func() (string, bool) {
		got := c.alice.Query(f)
		same := slices.EqualFunc(suite.NewestFirst(got...), suite.NewestFirst(want...), func(a, b *nostr.Event) bool {
			return model.Order(a, b) == 0
		})
		return fmt.Sprintf("%d events", len(got)), same
	})
}

var nip50 = []suite.Case{
	{
		ID: "word", Required: true,
		Title: "search matches a word in the content",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			c.expectResults(t, model.Filter{Search: c.pear, Kinds: articleKinds}, c.both, c.pearOnly)
		},
	},
	{
		ID:    "case",
		Title: "search is case-insensitive",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			c.expectResults(t, model.Filter{Search: "PEAR" + c.pear[4:], Kinds: articleKinds}, c.both, c.pearOnly)
		},
	},
	{
		ID: "all-words", Required: true,
		Title: "an event that contains all search terms ranks first",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			t.Eventually("the event with both words", func() (string, bool) {
				got := c.alice.Query(model.Filter{
					Search: c.apple + " " + c.pear, Kinds: articleKinds, Authors: []string{c.alice.Hex},
				})
				return fmt.Sprintf("%d events", len(got)), len(got) > 0 && got[0].ID == c.both.ID
			})
		},
	},
	{
		ID: "with-author", Required: true,
		Title: "search can be combined with authors",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			c.expectResults(t, model.Filter{Search: c.apple, Kinds: articleKinds, Authors: []string{c.alice.Hex}}, c.both)
		},
	},
	{
		ID: "with-kind", Required: true,
		Title: "search can be combined with kinds",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			c.expectResults(t, model.Filter{Search: c.apple, Kinds: []nostr.Kind{nostr.KindMetadata}}, c.profile)
		},
	},
	{
		ID: "limit", Required: true,
		Title: "limit applies to search results",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			c.expectResults(t, model.Filter{Search: c.pear, Kinds: articleKinds}, c.both, c.pearOnly)
			got := c.alice.Query(model.Filter{Search: c.pear, Kinds: articleKinds, Limit: new(1)})
			t.Check(len(got) == 1, "one event", "%d", len(got))
		},
	},
	{
		ID: "no-match", Required: true,
		Title: "a search for an absent word returns no events",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			c.expectResults(t, model.Filter{Search: c.pear, Kinds: articleKinds}, c.both, c.pearOnly)
			t.CheckOrdered("no events", nil, c.alice.Query(model.Filter{Search: "plum" + c.alice.Hex[:12], Kinds: articleKinds}))
		},
	},
	{
		ID: "extension", Required: true,
		Title: "an extension is not treated as a search term",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			c.expectResults(t, model.Filter{Search: c.pear + " include:spam", Kinds: articleKinds}, c.both, c.pearOnly)
		},
	},
	{
		ID: "special-characters", Required: true,
		Title: "a search with operators, quotes or whitespace gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			for _, q := range []string{`"`, "'", "a & | !", "( : *", " ", "\\", "-- x", "%", "a\x00b", "😀", "and or not"} {
				alice.Request(model.Filter{Search: q, Kinds: articleKinds, Limit: new(1)})
			}
		},
	},
	{
		ID: "deleted", Required: true, Needs: []int{9},
		Title: "a deleted event is not found (NIP-09)",
		Run: func(t *suite.T) {
			c := newSearchCorpus(t)
			c.expectResults(t, model.Filter{Search: c.pear, Kinds: articleKinds}, c.both, c.pearOnly)
			c.alice.MustPublish(deletion(c.alice, t.Now(), refID(c.pearOnly)))
			c.expectResults(t, model.Filter{Search: c.pear, Kinds: articleKinds}, c.both)
		},
	},
}
