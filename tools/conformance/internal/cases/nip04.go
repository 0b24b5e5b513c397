package cases

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

const kindDirectMessage nostr.Kind = 4

// nip04 checks that legacy direct messages are visible only to their sender and recipient.
var nip04 = []suite.Case{
	{
		ID:    "visible-to-parties",
		Title: "the sender and recipient can read a direct message",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			e := alice.Event(t.Now(), kindDirectMessage, "?iv=", nostr.Tag{"p", bob.Hex})
			alice.MustPublish(e)
			f := model.Filter{Kinds: []nostr.Kind{kindDirectMessage}, Tags: map[string][]string{"p": {bob.Hex}}}
			t.CheckOrdered("the message, for its recipient", []*nostr.Event{e}, bob.Query(f))
			f.Authors = []string{alice.Hex}
			t.CheckOrdered("the message, for its sender", []*nostr.Event{e}, alice.Query(f))
		},
	},
	{
		ID:    "hidden-from-others",
		Title: "other users cannot read a direct message, stored or live",
		Run: func(t *suite.T) {
			checkHiddenFromOthers(t, func(alice, bob *suite.User, content string) *nostr.Event {
				return alice.Event(t.Now(), kindDirectMessage, content, nostr.Tag{"p", bob.Hex})
			})
		},
	},
}

// checkHiddenFromOthers sends two events from alice to bob, one before and one after other users
// subscribe with various filters. Only bob may receive them.
func checkHiddenFromOthers(t *suite.T, sign func(alice, bob *suite.User, content string) *nostr.Event) {
	alice := t.User()
	bob := t.User()
	others := []*suite.User{t.User(), t.Unauthenticated()}
	stored := sign(alice, bob, "stored")
	live := sign(alice, bob, "live")
	alice.MustPublish(stored)
	for _, f := range []model.Filter{
		suite.ByID(stored, live),
		{Authors: []string{stored.PubKey.String(), live.PubKey.String()}},
		suite.ByTag("p", bob.Hex),
		{Kinds: []nostr.Kind{stored.Kind}, Since: new(stored.CreatedAt - 10), Limit: new(20)},
	} {
		for _, u := range others {
			u.Request(f) // CLOSED is acceptable
		}
	}
	inbox := bob.Subscribe(model.Filter{Kinds: []nostr.Kind{stored.Kind}, Tags: map[string][]string{"p": {bob.Hex}}})
	t.CheckOrdered("the event for its recipient", []*nostr.Event{stored}, inbox.Stored)
	alice.MustPublish(live)
	inbox.Expect(live)
	t.Sleep(t.Options().QuietPeriod)
	for _, u := range others {
		for _, f := range u.Conn().Since(0) {
			leaked := f.Label == client.LabelEvent && f.Event != nil && (f.Event.ID == stored.ID || f.Event.ID == live.ID)
			t.Check(!leaked, "no delivery to third parties", "%s", &f)
		}
	}
}
