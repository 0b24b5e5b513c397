package cases

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

const (
	kindRepost        nostr.Kind = 6
	kindGenericRepost nostr.Kind = 16
)

var nip70 = []suite.Case{
	{
		ID: "unauthenticated", Required: true,
		Title: "a protected event from an unauthenticated client is rejected",
		Run: func(t *suite.T) {
			u := t.Unauthenticated()
			u.ExpectRejected(u.Note("protected", nostr.Tag{"-"}), "auth-required", "restricted", "blocked", "invalid")
		},
	},
	{
		ID: "other-user", Required: true,
		Title: "a protected event sent by another user is rejected",
		Run: func(t *suite.T) {
			alice := t.User()
			mallory := t.User()
			e := alice.Note("protected", nostr.Tag{"-"})
			mallory.ExpectRejected(e)
			t.Check(!alice.Has(e), "nothing stored", "the protected event")
		},
	},
	{
		ID:    "author",
		Title: "a protected event from its authenticated author is accepted",
		Run: func(t *suite.T) {
			u := t.Unauthenticated()
			u.MustAuthenticate()
			e := u.Note("protected", nostr.Tag{"-"})
			u.PublishOrSkip(e)
			t.CheckUnchanged(e, u.Query(suite.ByID(e)))
		},
	},
	{
		ID: "resent-by-other-user", Required: true,
		Title: "a stored protected event resent by another user is rejected or reported as a duplicate",
		Run: func(t *suite.T) {
			alice := t.Unauthenticated()
			mallory := t.User()
			alice.MustAuthenticate()
			e := alice.Note("protected", nostr.Tag{"-"})
			alice.PublishOrSkip(e)
			v := mallory.Publish(e)
			t.Check(!v.OK || len(v.Message) > 0, "OK false, or OK true duplicate:", "%s", v)
		},
	},
	{
		ID:    "repost",
		Title: "a repost that embeds a protected event is rejected",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			e := alice.Note("protected", nostr.Tag{"-"})
			for _, kind := range []nostr.Kind{kindRepost, kindGenericRepost} {
				bob.ExpectRejected(bob.Event(t.Now(), kind, string(e.AppendJSON(nil)), refID(e), nostr.Tag{"p", alice.Hex}))
			}
		},
	},
	{
		ID: "repost-unprotected", Required: true,
		Title: "a repost of an unprotected event is accepted",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			e := alice.Note("for all", nostr.Tag{"x", "-"})
			alice.MustPublish(e)
			bob.MustPublish(bob.Event(t.Now(), kindRepost, string(e.AppendJSON(nil)), refID(e), nostr.Tag{"p", alice.Hex}))
		},
	},
}
