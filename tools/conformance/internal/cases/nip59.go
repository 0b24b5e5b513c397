package cases

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

const kindEphemeralGiftWrap nostr.Kind = 21_059

// giftWrap signs a gift wrap for the recipient with a one-time key. Relays treat the content as
// opaque.
func giftWrap(t *suite.T, kind nostr.Kind, to *suite.User) *nostr.Event {
	e := &nostr.Event{CreatedAt: t.Now(), Kind: kind, Content: "sealed", Tags: nostr.Tags{{"p", to.Hex}}}
	err := e.Sign(t.Key())
	t.Check(err == nil, "a signature", "%v", err)
	return e
}

func wrapsFor(u *suite.User) model.Filter {
	return model.Filter{Kinds: []nostr.Kind{nostr.KindGiftWrap}, Tags: map[string][]string{"p": {u.Hex}}}
}

var nip59 = []suite.Case{
	{
		ID: "one-time-key", Required: true,
		Title: "a gift wrap is accepted although its key never authenticated",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			alice.MustPublish(giftWrap(t, nostr.KindGiftWrap, bob))
		},
	},
	{
		ID: "recipient", Required: true,
		Title: "the recipient gets a gift wrap, live and stored",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(wrapsFor(bob))
			e := giftWrap(t, nostr.KindGiftWrap, bob)
			alice.MustPublish(e)
			sub.Expect(e)
			t.CheckUnchanged(e, bob.Query(wrapsFor(bob)))
		},
	},
	{
		ID:    "hidden-from-others",
		Title: "only the recipient can read a gift wrap, live or stored",
		Run: func(t *suite.T) {
			checkHiddenFromOthers(t, func(_, bob *suite.User, _ string) *nostr.Event {
				return giftWrap(t, nostr.KindGiftWrap, bob)
			})
		},
	},
	{
		ID: "count-hidden-from-others", Needs: []int{45},
		Title: "only the recipient can count gift wraps (NIP-45)",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			eve := t.User()
			alice.MustPublish(giftWrap(t, nostr.KindGiftWrap, bob))
			f := eve.Count(wrapsFor(bob))
			t.Check(f.Label == client.LabelClosed || *f.Count.Count == 0, "CLOSED, or 0", "%s", f)
			checkCount(t, 1, bob.Count(wrapsFor(bob)))
		},
	},
	{
		ID: "deleted-by-recipient", Needs: []int{9},
		Title: "the recipient can delete a gift wrap (NIP-09)",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			e := giftWrap(t, nostr.KindGiftWrap, bob)
			alice.MustPublish(e)
			bob.MustPublish(deletion(bob, t.Now(), refID(e)))
			t.CheckOrdered("no events", nil, bob.Query(wrapsFor(bob)))
		},
	},
	{
		ID: "not-deleted-by-others", Required: true, Needs: []int{9},
		Title: "other users cannot delete a gift wrap",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			eve := t.User()
			e := giftWrap(t, nostr.KindGiftWrap, bob)
			alice.MustPublish(e)
			eve.Publish(deletion(eve, t.Now(), refID(e)))
			alice.Publish(deletion(alice, t.Now(), refID(e)))
			t.CheckOrdered("the gift wrap", []*nostr.Event{e}, bob.Query(wrapsFor(bob)))
		},
	},
	{
		ID: "ephemeral", Required: true,
		Title: "a gift wrap of kind 21059 is delivered live but not stored",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			f := model.Filter{Kinds: []nostr.Kind{kindEphemeralGiftWrap}, Tags: map[string][]string{"p": {bob.Hex}}}
			sub := bob.Subscribe(f)
			e := giftWrap(t, kindEphemeralGiftWrap, bob)
			alice.MustPublish(e)
			sub.Expect(e)
			t.CheckOrdered("nothing stored", nil, bob.Query(f))
		},
	},
}
