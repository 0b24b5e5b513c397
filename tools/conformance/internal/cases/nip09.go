package cases

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// deletion signs a deletion request for the events that tags refer to.
func deletion(u *suite.User, at int64, tags ...nostr.Tag) *nostr.Event {
	return u.Event(at, nostr.KindDeletion, "deleted", tags...)
}

func refID(e *nostr.Event) nostr.Tag      { return nostr.Tag{"e", e.ID.String()} }
func refAddress(e *nostr.Event) nostr.Tag { return nostr.Tag{"a", model.Address(e)} }

// eventsExcept returns author's stored events, without those of one kind.
func eventsExcept(kind nostr.Kind, reader, author *suite.User) []*nostr.Event {
	return slices.DeleteFunc(reader.Query(suite.ByAuthor(author)), func(e *nostr.Event) bool { return e.Kind == kind })
}

var nip09 = []suite.Case{
	{
		ID: "by-id", Required: true,
		Title: "an e tag deletes the author's event",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(3)
			alice.MustPublish(deletion(alice, t.Now(), refID(list[0]), refID(list[2])))
			t.CheckOrdered("the other event", list[1:2], eventsExcept(nostr.KindDeletion, alice, alice))
			t.Check(!alice.Has(list[0]) && !alice.Has(list[2]), "no events by id", "a deleted event")
		},
	},
	{
		ID: "by-address", Required: true,
		Title: "an a tag deletes the author's addressable event",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			a := alice.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", "a:b"})
			b := alice.Event(at[1], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(a, b)
			alice.MustPublish(deletion(alice, at[2], refAddress(a)))
			t.CheckOrdered("the other address", []*nostr.Event{b}, eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
	{
		ID: "by-address-replaceable", Required: true,
		Title: "an a tag deletes the author's replaceable event",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			a := alice.Event(at[0], suite.KindReplaceable, "")
			b := alice.Event(at[1], 10_003, "")
			alice.MustPublish(a, b)
			alice.MustPublish(deletion(alice, at[2], refAddress(a)))
			t.CheckOrdered("the other kind", []*nostr.Event{b}, eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
	{
		ID: "addressable-by-id", Required: true,
		Title: "an e tag deletes an addressable event, too",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Event(t.Now(), suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(e)
			alice.MustPublish(deletion(alice, t.Now(), refID(e)))
			t.CheckOrdered("no events", nil, eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
	{
		ID: "only-referenced", Required: true,
		Title: "a deletion affects only the events it references",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(8)
			list := append(alice.Notes(at[:6]), alice.Event(at[6], suite.KindAddressable, "", nostr.Tag{"d", "a"}))
			alice.MustPublish(list...)
			// Some relays treated a request without e tags as an empty ID list that matched everything.
			alice.MustPublish(deletion(alice, at[7], refAddress(list[6])))
			t.CheckUnordered("all but the addressable event", list[:6], eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
	{
		ID: "only-older", Required: true,
		Title: "an a tag does not delete versions newer than the request",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(2)
			e := alice.Event(at[1], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(e)
			alice.Publish(deletion(alice, at[0], refAddress(e)))
			t.CheckOrdered("the newer event", []*nostr.Event{e}, eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
	{
		ID: "same-second", Required: true,
		Title: "an a tag deletes a version with the same timestamp as the request",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Event(t.Now(), suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(e)
			alice.MustPublish(deletion(alice, e.CreatedAt, refAddress(e)))
			t.CheckOrdered("no events", nil, eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
	{
		ID: "not-others-by-id", Required: true,
		Title: "an e tag does not delete another author's event",
		Run: func(t *suite.T) {
			alice := t.User()
			mallory := t.User()
			e := alice.Note("mine")
			alice.MustPublish(e)
			mallory.Publish(deletion(mallory, t.Now(), refID(e)))
			t.CheckOrdered("the event", []*nostr.Event{e}, mallory.Query(suite.ByID(e)))
		},
	},
	{
		ID: "not-others-by-address", Required: true,
		Title: "an a tag does not delete another author's event",
		Run: func(t *suite.T) {
			alice := t.User()
			mallory := t.User()
			at := t.Timestamps(2)
			e := alice.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(e)
			mallory.Publish(deletion(mallory, at[1], refAddress(e)))
			t.CheckOrdered("the event", []*nostr.Event{e}, mallory.Query(suite.ByID(e)))
		},
	},
	{
		ID: "own-address-untouched", Required: true,
		Title: "an a tag for another author does not affect the requester's own event",
		Run: func(t *suite.T) {
			alice := t.User()
			mallory := t.User()
			at := t.Timestamps(2)
			byAlice := alice.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			byMallory := mallory.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(byAlice)
			mallory.MustPublish(byMallory)
			mallory.Publish(deletion(mallory, at[1], refAddress(byAlice)))
			t.CheckUnordered("both authors' events", []*nostr.Event{byAlice, byMallory},
				alice.Query(model.Filter{Authors: []string{alice.Hex, mallory.Hex}, Kinds: []nostr.Kind{suite.KindAddressable}}))
		},
	},
	{
		ID: "is-served", Required: true,
		Title: "the deletion itself is stored and served",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			e := alice.Note("removed")
			alice.MustPublish(e)
			d := deletion(alice, t.Now(), refID(e), nostr.Tag{"k", "1"})
			sub := bob.Subscribe(model.Filter{Kinds: []nostr.Kind{nostr.KindDeletion}, Authors: []string{alice.Hex}})
			alice.MustPublish(d)
			sub.Expect(d)
			t.CheckUnchanged(d, bob.Query(model.Filter{
				Kinds: []nostr.Kind{nostr.KindDeletion}, Tags: map[string][]string{"e": {e.ID.String()}},
			}))
		},
	},
	{
		ID: "resubmission", Required: true,
		Title: "a deleted event that is sent again stays deleted",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			e := alice.Note("removed")
			alice.MustPublish(e)
			alice.MustPublish(deletion(alice, t.Now(), refID(e)))
			sub := bob.Subscribe(model.Filter{Kinds: []nostr.Kind{nostr.KindText}, Authors: []string{alice.Hex}})
			alice.Publish(e)
			t.Check(!alice.Has(e), "no events", "the deleted event")
			sub.ExpectNothing("no live delivery of a deleted event")
		},
	},
	{
		ID:    "resubmission-rejected",
		Title: "a deleted event that is sent again gets OK false",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("removed")
			alice.MustPublish(e)
			alice.MustPublish(deletion(alice, t.Now(), refID(e)))
			alice.ExpectRejected(e)
		},
	},
	{
		ID: "resubmission-older", Required: true,
		Title: "older versions of a deleted address cannot be republished",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			older := alice.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			e := alice.Event(at[1], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(e)
			alice.MustPublish(deletion(alice, at[2], refAddress(e)))
			alice.Publish(older)
			alice.Publish(e)
			t.CheckOrdered("no events", nil, eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
	{
		ID: "resubmission-newer", Required: true,
		Title: "a version that is newer than the deletion is accepted",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			e := alice.Event(at[0], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			newer := alice.Event(at[2], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(e)
			alice.MustPublish(deletion(alice, at[1], refAddress(e)))
			alice.MustPublish(newer)
			t.CheckOrdered("the newer version", []*nostr.Event{newer}, eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
	{
		ID:    "before-its-target",
		Title: "a deletion applies to an event that arrives later",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("late")
			alice.MustPublish(deletion(alice, t.Now(), refID(e)))
			alice.Publish(e)
			t.Check(!alice.Has(e), "no events", "the deleted event")
		},
	},
	{
		ID: "deletion-of-deletion", Required: true,
		Title: "deleting a deletion request has no effect",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("removed")
			alice.MustPublish(e)
			d := deletion(alice, t.Now(), refID(e))
			alice.MustPublish(d)
			alice.Publish(deletion(alice, t.Now(), refID(d)))
			t.CheckOrdered("the first deletion", []*nostr.Event{d}, alice.Query(suite.ByID(d)))
			alice.Publish(e)
			t.Check(!alice.Has(e), "no events", "the deleted event")
		},
	},
	{
		ID: "multiple-targets", Required: true,
		Title: "one request can delete by both ID and address",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(12)
			list := alice.Notes(at[:10])
			a := alice.Event(at[10], suite.KindAddressable, "", nostr.Tag{"d", "a"})
			alice.MustPublish(append(list, a)...)
			refs := []nostr.Tag{refAddress(a)}
			for _, e := range list[:9] {
				refs = append(refs, refID(e))
			}
			alice.MustPublish(deletion(alice, at[11], refs...))
			t.CheckOrdered("the event that was not named", list[9:], eventsExcept(nostr.KindDeletion, alice, alice))
		},
	},
}
