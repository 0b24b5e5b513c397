package nip01

import (
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// replaceableKind is a template for the versions of a replaceable or addressable event.
type replaceableKind struct {
	id   string
	kind nostr.Kind
	tags nostr.Tags
	// content is a JSON object for kinds that require one.
	content string
}

var replaceableKinds = []replaceableKind{
	{"metadata", nostr.KindMetadata, nil, "{}"},
	{"contacts", nostr.KindContacts, nil, ""},
	{"replaceable", suite.KindReplaceable, nil, ""},
	{"addressable", suite.KindAddressable, nostr.Tags{{"d", "one"}}, ""},
}

// version signs a version with the given timestamp.
func (v *replaceableKind) version(u *suite.User, createdAt int64, extra ...nostr.Tag) *nostr.Event {
	return u.Event(createdAt, v.kind, v.content, append(v.tags[:len(v.tags):len(v.tags)], extra...)...)
}

// filter returns a filter for u's versions.
func (v *replaceableKind) filter(u *suite.User) model.Filter {
	f := model.Filter{Kinds: []nostr.Kind{v.kind}, Authors: []string{u.Hex}}
	if v.kind.IsAddressable() {
		f.Tags = map[string][]string{"d": {v.tags[0].Value()}}
	}
	return f
}

// replaceableCases returns the replacement cases for each kind, followed by addressCases.
func replaceableCases() []suite.Case {
	var list []suite.Case
	for _, v := range replaceableKinds {
		add := func(id, title string, required bool, run func(t *suite.T)) {
			list = append(list, suite.Case{
				ID: "replaceable/" + v.id + "-" + id, Required: required,
				Title: fmt.Sprintf("kind %d: %s", v.kind, title),
				Run:   run,
			})
		}
		add("found", "an event is accepted and found", true, func(t *suite.T) {
			alice := t.User()
			e := v.version(alice, t.Now())
			alice.MustPublish(e)
			t.CheckUnchanged(e, alice.Query(v.filter(alice)))
		})
		add("newer", "a newer version replaces an older one", true, func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			for _, createdAt := range at {
				e := v.version(alice, createdAt)
				alice.MustPublish(e)
				t.CheckOrdered("only the newest version", []*nostr.Event{e}, alice.Query(v.filter(alice)))
				t.CheckOrdered("only the newest version", []*nostr.Event{e}, alice.Query(suite.ByAuthor(alice)))
			}
		})
		add("older", "an older version does not replace a newer one", true, func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			newest := v.version(alice, at[2])
			alice.MustPublish(newest)
			for _, createdAt := range at[:2] {
				alice.Publish(v.version(alice, createdAt)) // either verdict is allowed
				t.CheckOrdered("only the newest version", []*nostr.Event{newest}, alice.Query(v.filter(alice)))
			}
		})
		add("older-removed", "a replaced version is not returned by ID", false, func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(2)
			older := v.version(alice, at[0])
			newer := v.version(alice, at[1])
			alice.MustPublish(older, newer)
			t.Check(!alice.Has(older), "no events", "the older version")
		})
		add("tie", "the lower ID wins when timestamps are equal", true, func(t *suite.T) {
			for first := range 2 { // the winner arrives first, and then last
				alice := t.User()
				now := t.Now()
				a := v.version(alice, now, nostr.Tag{"x", "a"})
				b := v.version(alice, now, nostr.Tag{"x", "b"})
				ordered := suite.NewestFirst(a, b)
				alice.Publish(ordered[first])
				alice.Publish(ordered[1-first])
				t.CheckOrdered("the lower id", ordered[:1], alice.Query(v.filter(alice)))
			}
		})
		add("by-author", "events by different authors do not replace each other", true, func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(2)
			byAlice := v.version(alice, at[0])
			byBob := v.version(bob, at[1])
			alice.MustPublish(byAlice)
			bob.MustPublish(byBob)
			t.CheckOrdered("alice's", []*nostr.Event{byAlice}, bob.Query(v.filter(alice)))
			t.CheckOrdered("bob's", []*nostr.Event{byBob}, bob.Query(v.filter(bob)))
		})
		add("live", "a newer event is delivered live", true, func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(v.filter(alice))
			for _, createdAt := range t.Timestamps(3) {
				e := v.version(alice, createdAt)
				alice.MustPublish(e)
				sub.Expect(e)
			}
		})
		add("older-not-live", "an older event is not delivered", false, func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(2)
			alice.MustPublish(v.version(alice, at[1]))
			sub := bob.Subscribe(v.filter(alice))
			alice.Publish(v.version(alice, at[0]))
			sub.ExpectNothing("nothing for a version that is older than the stored one")
		})
	}
	return append(list, addressCases...)
}

var addressCases = []suite.Case{
	{
		ID: "replaceable/by-kind", Required: true,
		Title: "events of different kinds do not replace each other",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(2)
			a := alice.Event(at[0], 10_002, "")
			b := alice.Event(at[1], 10_003, "")
			alice.MustPublish(a, b)
			t.CheckUnordered("both", []*nostr.Event{a, b}, alice.Query(suite.ByAuthor(alice)))
		},
	},
	{
		ID: "replaceable/by-d", Required: true,
		Title: "events with different d tags do not replace each other",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			a := alice.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			b := alice.Event(at[1], suite.KindAddressable, "", nostr.Tag{"d", "b"})
			a2 := alice.Event(at[2], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(a, b, a2)
			t.CheckUnordered("the newest of each", []*nostr.Event{a2, b}, alice.Query(suite.ByAuthor(alice)))
		},
	},
	{
		ID: "replaceable/no-d-is-empty-d", Required: true,
		Title: "missing, empty and valueless d tags are the same address",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			list := []*nostr.Event{
				alice.Event(at[0], suite.KindAddressable, ""), alice.Event(at[1], suite.KindAddressable, "", nostr.Tag{"d", ""}),
				alice.Event(at[2], suite.KindAddressable, "", nostr.Tag{"d"}),
			}
			for _, e := range list {
				alice.MustPublish(e)
				t.CheckOrdered("only the newest version", []*nostr.Event{e}, alice.Query(suite.ByAuthor(alice)))
			}
		},
	},
	{
		ID: "replaceable/first-d", Required: true,
		Title: "the first d tag determines the address",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(2)
			a := alice.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", "a"}, nostr.Tag{"d", "b"})
			b := alice.Event(at[1], suite.KindAddressable, "", nostr.Tag{"d", "b"})
			alice.MustPublish(a, b)
			t.CheckUnordered("both", []*nostr.Event{a, b}, alice.Query(suite.ByAuthor(alice)))
		},
	},
	{
		ID: "replaceable/long-d", Required: true,
		Title: "long d tags that differ only at the end are different addresses",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(2)
			long := strings.Repeat("0123456789", 60)
			a := alice.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", long + "a"})
			b := alice.Event(at[1], suite.KindAddressable, "", nostr.Tag{"d", long + "b"})
			alice.MustPublish(a, b)
			t.CheckUnordered("both", []*nostr.Event{a, b}, alice.Query(suite.ByAuthor(alice)))
		},
	},
	{
		ID: "replaceable/regular-not-replaced", Required: true,
		Title: "regular events do not replace each other",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(2)
			var list []*nostr.Event
			for _, kind := range []nostr.Kind{1, 7, 1111, 9999, 40_000} {
				list = append(list, alice.Event(at[0], kind, "", nostr.Tag{"d", "x"}),
					alice.Event(at[1], kind, "", nostr.Tag{"d", "x"}))
			}
			alice.MustPublish(list...)
			t.CheckUnordered("all of them", list, alice.Query(suite.ByAuthor(alice)))
		},
	},
}
