package cases

import (
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// Kinds defined by NIP-43.
const (
	kindMembers nostr.Kind = 13_534
	kindAdded   nostr.Kind = 8_000
	kindRemoved nostr.Kind = 8_001
	kindJoin    nostr.Kind = 28_934
	kindInvite  nostr.Kind = 28_935
	kindLeave   nostr.Kind = 28_936
)

var nip43 = []suite.Case{
	{
		ID: "self", Required: true,
		Title: "the relay advertises its public key in NIP-11",
		Run: func(t *suite.T) {
			t.Check(t.Relay().Info != nil && hex64.MatchString(t.Relay().Info.Self), "a public key in the self field", "none")
		},
	},
	{
		ID: "members-by-relay", Required: true,
		Title: "the member list is relay-signed and protected",
		Run: func(t *suite.T) {
			alice := t.User()
			sub, end := alice.Request(model.Filter{Kinds: []nostr.Kind{kindMembers}, Limit: new(5)})
			if end.Label == client.LabelClosed || len(sub.Stored) == 0 {
				t.Skip("the relay returned no member list")
			}
			for _, e := range sub.Stored {
				_, protected := e.Tags.First("-")
				t.Check(e.PubKey.String() == t.Relay().Info.Self && protected, "signed by self, with a - tag", "%s",
					e.AppendJSON(nil))
			}
		},
	},
	{
		ID: "members-forged", Required: true,
		Title: "a member list signed by another key is rejected",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.ExpectRejected(alice.Event(t.Now(), kindMembers, "", nostr.Tag{"-"}, nostr.Tag{"member", alice.Hex}))
		},
	},
	{
		ID: "changes-forged", Required: true,
		Title: "membership changes signed by another key are rejected",
		Run: func(t *suite.T) {
			alice := t.User()
			for _, kind := range []nostr.Kind{kindAdded, kindRemoved} {
				alice.ExpectRejected(alice.Event(t.Now(), kind, "", nostr.Tag{"-"}, nostr.Tag{"p", alice.Hex}))
			}
		},
	},
	{
		ID:    "join-prefix",
		Title: "the rejection of an unknown invite code has the restricted: prefix",
		Run: func(t *suite.T) {
			alice := t.User()
			v := alice.Publish(alice.Event(t.Now(), kindJoin, "", nostr.Tag{"-"}, nostr.Tag{"claim", "no-such-code"}))
			t.Check(v.OK || strings.HasPrefix(v.Message, "restricted:"), "restricted:", "%s", v)
		},
	},
	{
		ID: "invite", Required: true,
		Title: "a requested invite is relay-signed and can be used to join",
		Run: func(t *suite.T) {
			alice := t.User()
			sub, end := alice.Request(model.Filter{Kinds: []nostr.Kind{kindInvite}})
			if end.Label == client.LabelClosed || len(sub.Stored) == 0 {
				t.Skip("the relay did not issue an invite")
			}
			e := sub.Stored[0]
			claim, has := e.Tags.First("claim")
			_, protected := e.Tags.First("-")
			t.Check(e.PubKey.String() == t.Relay().Info.Self && protected && has, "signed by self, with - and claim tags", "%s",
				e.AppendJSON(nil))
			bob := t.Unauthenticated()
			bob.MustAuthenticate()
			bob.MustPublish(bob.Event(t.Now(), kindJoin, "", nostr.Tag{"-"}, nostr.Tag{"claim", claim}))
		},
	},
	{
		ID: "join-bad-claim", Required: true,
		Title: "a join request with an unknown invite code is rejected or reported as redundant",
		Run: func(t *suite.T) {
			alice := t.User()
			v := alice.Publish(alice.Event(t.Now(), kindJoin, "", nostr.Tag{"-"}, nostr.Tag{"claim", "no-such-code"}))
			t.Check(!v.OK || strings.HasPrefix(v.Message, "duplicate:") || strings.HasPrefix(v.Message, "info:"),
				"OK false, or OK true duplicate:", "%s", v)
		},
	},
	{
		ID: "leave", Required: true,
		Title: "a leave request gets a response",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.Publish(alice.Event(t.Now(), kindLeave, "", nostr.Tag{"-"}))
		},
	},
}
