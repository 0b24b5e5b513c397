package nip01

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

var eventCases = []suite.Case{
	{
		ID: "events/accepted", Required: true,
		Title: "a valid event gets OK true and is stored unchanged",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("hello", nostr.Tag{"t", "conformance"}, nostr.Tag{"x", "1", "2"})
			alice.MustPublish(e)
			t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
		},
	},
	{
		ID: "events/without-tags", Required: true,
		Title: "an event without tags is accepted",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("no tags")
			e.Tags = nostr.Tags{}
			alice.MustPublish(e)
			t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
		},
	},
	{
		ID: "events/duplicate", Required: true,
		Title: "a duplicate event gets OK true and is stored once",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("once")
			alice.MustPublish(e)
			alice.MustPublish(e)
			alice.NewConn().MustPublish(e)
			t.CheckOrdered("the event, once", []*nostr.Event{e}, alice.Query(suite.ByAuthor(alice)))
		},
	},
	{
		ID:    "events/duplicate-prefix",
		Title: "the OK for a duplicate event has the duplicate: prefix",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("once")
			alice.MustPublish(e)
			v := alice.Publish(e)
			t.Check(v.OK && len(v.Message) > 10 && v.Message[:10] == "duplicate:", `OK true "duplicate: …"`, "%s", v)
		},
	},
	{
		ID: "events/duplicate-live", Required: true,
		Title: "a duplicate event is not delivered again",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			e := alice.Note("once")
			sub := bob.Subscribe(suite.ByAuthor(alice))
			alice.MustPublish(e)
			sub.Expect(e)
			alice.MustPublish(e)
			sub.ExpectNothing("no delivery of the duplicate")
		},
	},
	{
		ID: "events/bad-signature", Required: true,
		Title: "an event with a wrong signature is rejected and not stored",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("forged")
			e.Sig[40] ^= 1
			alice.ExpectRejected(e)
			t.Check(!alice.Has(e), "nothing stored", "the event with the wrong signature")
		},
	},
	{
		ID: "events/other-signature", Required: true,
		Title: "an event signed by another key is rejected and not stored",
		Run: func(t *suite.T) {
			alice := t.User()
			mallory := t.User()
			e := alice.Note("mine")
			other := mallory.Note("mine")
			other.PubKey = alice.Pub
			other.ID = other.ComputeID()
			alice.ExpectRejected(other)
			alice.MustPublish(e)
			t.CheckOrdered("only the correctly signed event", []*nostr.Event{e}, alice.Query(suite.ByAuthor(alice)))
		},
	},
	{
		ID: "events/bad-id", Required: true,
		Title: "an event whose ID is not its hash is rejected and not stored",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("this")
			e.Content = "that"
			alice.ExpectRejected(e)
			t.Check(len(alice.Query(suite.ByAuthor(alice))) == 0, "nothing stored", "the event with the wrong id")
		},
	},
	{
		ID: "events/bad-id-live", Required: true,
		Title: "a rejected event is not delivered",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(suite.ByAuthor(alice))
			e := alice.Note("forged")
			good := alice.Note("good")
			e.Sig[40] ^= 1
			alice.ExpectRejected(e)
			alice.MustPublish(good)
			sub.Expect(good)
			sub.ExpectNothing("only the accepted event")
		},
	},
	{
		ID:    "events/highest-kind",
		Title: "an event of kind 65535 is stored",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Event(t.Now(), 65_535, "the last kind")
			alice.PublishOrSkip(e)
			t.CheckUnchanged(e, alice.Query(model.Filter{Kinds: []nostr.Kind{65_535}, Authors: []string{alice.Hex}}))
		},
	},
	{
		ID: "events/large-contact-list", Required: true,
		Title: "a contact list with 1,000 keys is stored and fully indexed",
		Run: func(t *suite.T) {
			alice := t.User()
			n := 1000
			if maxTags := t.Relay().Limits().MaxEventTags; maxTags != nil {
				n = min(n, int(*maxTags))
			}
			var tags []nostr.Tag
			for i := range n {
				tags = append(tags, nostr.Tag{"p", nostr.PubKey{byte(i), byte(i >> 8), 1}.String()})
			}
			e := alice.Event(t.Now(), nostr.KindContacts, "", tags...)
			alice.PublishOrSkip(e)
			t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
			last := suite.ByTag("p", tags[n-1].Value())
			last.Authors = []string{alice.Hex}
			t.CheckOrdered("the list, by its last key", []*nostr.Event{e}, alice.Query(last))
		},
	},
	{
		ID:    "public/write",
		Title: "an unauthenticated client can publish",
		Run: func(t *suite.T) {
			anon := t.Unauthenticated()
			anon.PublishOrSkip(anon.Note("hello"))
		},
	},
	{
		ID:    "public/read",
		Title: "an unauthenticated client can query",
		Run: func(t *suite.T) {
			anon := t.Unauthenticated()
			_, end := anon.Request(model.Filter{Kinds: []nostr.Kind{nostr.KindText}, Limit: new(1)})
			t.Check(end.Label == client.LabelEOSE, "stored events, then EOSE", "%s", end)
		},
	},
	{
		ID:    "public/relay-list",
		Title: "an unknown key may publish its relay list (kind 10002)",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Event(t.Now(), 10_002, "", nostr.Tag{"r", "wss://relay.example"})
			alice.PublishOrSkip(e)
			t.CheckUnchanged(e, alice.Query(model.Filter{Kinds: []nostr.Kind{10_002}, Authors: []string{alice.Hex}}))
		},
	},
	{
		ID:    "public/dm-relay-list",
		Title: "an unknown key may publish its relay list for direct messages (kind 10050)",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Event(t.Now(), 10_050, "", nostr.Tag{"relay", "wss://relay.example"})
			alice.PublishOrSkip(e)
			t.CheckUnchanged(e, alice.Query(model.Filter{Kinds: []nostr.Kind{10_050}, Authors: []string{alice.Hex}}))
		},
	},
	{
		ID:    "public/ephemeral",
		Title: "an unknown key may publish ephemeral events",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(suite.ByAuthor(alice))
			e := alice.Event(t.Now(), suite.KindEphemeral, "ephemeral")
			alice.PublishOrSkip(e)
			sub.Expect(e)
		},
	},
	{
		ID: "ephemeral/live", Required: true,
		Title: "an ephemeral event is delivered live",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(model.Filter{Kinds: []nostr.Kind{suite.KindEphemeral}, Authors: []string{alice.Hex}})
			e := alice.Event(t.Now(), suite.KindEphemeral, "now")
			alice.MustPublish(e)
			sub.Expect(e)
		},
	},
	{
		ID:    "ephemeral/not-stored",
		Title: "an ephemeral event is not stored",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Event(t.Now(), suite.KindEphemeral, "now")
			alice.Publish(e) // without subscribers, the relay may reject it with "mute:"
			t.Check(!alice.Has(e) && len(alice.Query(suite.ByAuthor(alice))) == 0, "nothing stored", "the ephemeral event")
		},
	},
}
