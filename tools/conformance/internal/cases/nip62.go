package cases

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

const kindVanish nostr.Kind = 62

// vanish signs a request to vanish from a relay.
func vanish(u *suite.User, at int64, relay string) *nostr.Event {
	return u.Event(at, kindVanish, "goodbye", nostr.Tag{"relay", relay})
}

// awaitNone polls query until it returns no events, because a relay may remove them in the background.
func awaitNone(t *suite.T, query func() []*nostr.Event) {
	t.Eventually("no events", func() (string, bool) {
		events := query()
		return suite.FormatEvents(events), len(events) == 0
	})
}

var nip62 = []suite.Case{
	{
		ID: "vanish", Required: true,
		Title: "a request to vanish removes all of the author's events, including deletions",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(6)
			list := append(alice.Notes(at[:3]), alice.Event(at[3], suite.KindReplaceable, ""),
				alice.Event(at[4], suite.KindAddressable, "", nostr.Tag{"d", "a"}))
			alice.MustPublish(list...)
			alice.MustPublish(deletion(alice, at[4], refID(list[0])))
			alice.MustPublish(vanish(alice, at[5], t.Relay().URL))
			awaitNone(t, func() []*nostr.Event { return eventsExcept(kindVanish, bob, alice) })
			t.Check(!bob.Has(list[1]), "no events by id", "an event by the vanished author")
		},
	},
	{
		ID: "all-relays", Required: true,
		Title: "a request to vanish from ALL_RELAYS is honored",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(2)
			alice.MustPublish(alice.Event(at[0], nostr.KindText, "removed"))
			alice.MustPublish(vanish(alice, at[1], "ALL_RELAYS"))
			awaitNone(t, func() []*nostr.Event { return eventsExcept(kindVanish, bob, alice) })
		},
	},
	{
		ID: "another-relay", Required: true,
		Title: "a request to vanish from another relay has no effect",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(2)
			e := alice.Event(at[0], nostr.KindText, "stays")
			alice.MustPublish(e)
			alice.Publish(vanish(alice, at[1], "wss://another-relay.example"))
			t.CheckOrdered("the event", []*nostr.Event{e}, eventsExcept(kindVanish, bob, alice))
		},
	},
	{
		ID: "other-authors-kept", Required: true,
		Title: "a request to vanish does not affect other authors",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(2)
			e := bob.Event(at[0], nostr.KindText, "stays", nostr.Tag{"p", alice.Hex})
			bob.MustPublish(e)
			alice.MustPublish(vanish(alice, at[1], t.Relay().URL))
			t.CheckOrdered("the event", []*nostr.Event{e}, eventsExcept(kindVanish, bob, bob))
		},
	},
	{
		ID: "no-republish", Required: true,
		Title: "events older than a request to vanish cannot be published",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(3)
			e := alice.Event(at[0], nostr.KindText, "removed")
			late := alice.Event(at[1], nostr.KindText, "never here before")
			alice.MustPublish(e)
			alice.MustPublish(vanish(alice, at[2], t.Relay().URL))
			alice.Publish(e)
			alice.Publish(late)
			t.CheckOrdered("no events", nil, eventsExcept(kindVanish, bob, alice))
		},
	},
	{
		ID: "newer-events-kept", Required: true,
		Title: "events newer than a request to vanish are stored",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(3)
			alice.MustPublish(alice.Event(at[0], nostr.KindText, "removed"))
			alice.MustPublish(vanish(alice, at[1], t.Relay().URL))
			e := alice.Event(at[2], nostr.KindText, "a new beginning")
			alice.MustPublish(e)
			t.Eventually("only the newer event", func() (string, bool) {
				events := eventsExcept(kindVanish, bob, alice)
				return suite.FormatEvents(events), len(events) == 1 && events[0].ID == e.ID
			})
		},
	},
	{
		ID: "gift-wraps", Needs: []int{59},
		Title: "a request to vanish removes gift wraps addressed to the author",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			alice.MustPublish(giftWrap(t, nostr.KindGiftWrap, bob))
			bob.MustPublish(vanish(bob, t.Now(), t.Relay().URL))
			awaitNone(t, func() []*nostr.Event { return bob.Query(wrapsFor(bob)) })
		},
	},
	{
		ID: "not-deletable", Required: true, Needs: []int{9},
		Title: "deleting a request to vanish has no effect (NIP-09)",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(3)
			e := alice.Event(at[0], nostr.KindText, "removed")
			v := vanish(alice, at[1], t.Relay().URL)
			alice.MustPublish(e)
			alice.MustPublish(v)
			alice.Publish(deletion(alice, at[2], refID(v)))
			alice.Publish(e)
			t.Check(!bob.Has(e), "no events", "the event that vanished")
		},
	},
	{
		ID: "no-relay", Required: true,
		Title: "a request to vanish without a relay tag has no effect",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			at := t.Timestamps(2)
			e := alice.Event(at[0], nostr.KindText, "stays")
			alice.MustPublish(e)
			alice.Publish(alice.Event(at[1], kindVanish, ""))
			t.CheckOrdered("the event", []*nostr.Event{e}, eventsExcept(kindVanish, bob, alice))
		},
	},
}
