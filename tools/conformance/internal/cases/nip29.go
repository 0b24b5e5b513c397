package cases

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// Kinds defined by NIP-29.
const (
	kindPutUser     nostr.Kind = 9_000
	kindRemoveUser  nostr.Kind = 9_001
	kindEditGroup   nostr.Kind = 9_002
	kindDeleteEvent nostr.Kind = 9_005
	kindCreateGroup nostr.Kind = 9_007
	kindDeleteGroup nostr.Kind = 9_008
	kindInviteCode  nostr.Kind = 9_009
	kindUpdatePins  nostr.Kind = 9_010
	kindJoinGroup   nostr.Kind = 9_021
	kindLeaveGroup  nostr.Kind = 9_022
	kindGroup       nostr.Kind = 39_000
	kindGroupAdmins nostr.Kind = 39_001
	kindGroupPins   nostr.Kind = 39_005
	kindGroupChat   nostr.Kind = 9
)

// groupState lists the relay-signed group state kinds.
var groupState = []nostr.Kind{39_000, 39_001, 39_002, 39_003}

// group is a NIP-29 group with a unique ID, created by a case.
type group struct {
	*suite.T
	id    string
	owner *suite.User
}

// newGroup creates a group with the given extra tags, or skips the case if that is not allowed.
func newGroup(t *suite.T, tags ...nostr.Tag) *group {
	g := &group{T: t, owner: t.User()}
	g.id = g.owner.Hex[:24]
	create := g.owner.Event(t.Now(), kindCreateGroup, "",
		append(tags, nostr.Tag{"h", g.id}, nostr.Tag{"name", "Conformance"})...)
	if v := g.owner.Publish(create); !v.OK {
		t.Skip("the relay rejected group creation: %s", v)
	}
	return g
}

// event signs an event with the group's h tag.
func (g *group) event(author *suite.User, kind nostr.Kind, content string, tags ...nostr.Tag) *nostr.Event {
	return author.Event(g.Now(), kind, content, append(tags, nostr.Tag{"h", g.id})...)
}

// join adds user to the group, or skips the case if the request is rejected.
func (g *group) join(user *suite.User) {
	if v := user.Publish(g.event(user, kindJoinGroup, "")); !v.OK {
		g.Skip("the relay rejected the join request: %s", v)
	}
}

// eventFilter returns a filter for the group's events of the given kinds.
func (g *group) eventFilter(kinds ...nostr.Kind) model.Filter {
	f := suite.ByTag("h", g.id)
	f.Kinds = kinds
	return f
}

// stateFilter returns a filter for the group's relay-signed state.
func (g *group) stateFilter(kinds ...nostr.Kind) model.Filter {
	f := suite.ByTag("d", g.id)
	f.Kinds = kinds
	return f
}

var nip29 = []suite.Case{
	{
		ID: "state-by-relay", Required: true,
		Title: "group state is signed by the relay, with one event per kind",
		Run: func(t *suite.T) {
			g := newGroup(t)
			seen := map[nostr.Kind]bool{}
			for _, e := range g.owner.Query(g.stateFilter(groupState...)) {
				t.Check(t.Relay().Info != nil && e.PubKey.String() == t.Relay().Info.Self, "signed by self", "%s",
					e.AppendJSON(nil))
				t.Check(!seen[e.Kind], "one event per kind", "another one: %s", e.AppendJSON(nil))
				seen[e.Kind] = true
			}
		},
	},
	{
		ID: "state-forged", Required: true,
		Title: "group state signed by another key is not served",
		Run: func(t *suite.T) {
			g := newGroup(t)
			forged := g.owner.Event(t.Now(), kindGroup, "", nostr.Tag{"d", g.id}, nostr.Tag{"name", "Forged"})
			g.owner.Publish(forged)
			t.Check(!g.owner.Has(forged), "no events", "the forged event")
		},
	},
	{
		ID:    "initial-state",
		Title: "a new group's state has its name and lists its creator as an admin",
		Run: func(t *suite.T) {
			g := newGroup(t)
			t.Eventually("kinds 39000 and 39001", func() (string, bool) {
				named := false
				listed := false
				for _, e := range g.owner.Query(g.stateFilter(kindGroup, kindGroupAdmins)) {
					name, _ := e.Tags.First("name")
					named = named || (e.Kind == kindGroup && name == "Conformance")
					for p := range e.Tags.All("p") {
						listed = listed || (e.Kind == kindGroupAdmins && p.Value() == g.owner.Hex)
					}
				}
				return "the name or the admin is missing", named && listed
			})
		},
	},
	{
		ID: "join-duplicate", Required: true,
		Title: "a member's join request is rejected with duplicate:",
		Run: func(t *suite.T) {
			g := newGroup(t)
			bob := t.User()
			g.join(bob)
			again := g.event(bob, kindJoinGroup, "again")
			v := bob.Publish(again)
			t.Check(!v.OK && strings.HasPrefix(v.Message, "duplicate:"), "OK false duplicate:", "%s", v)
		},
	},
	{
		ID:    "join-event",
		Title: "joining produces a kind 9000 event for the user",
		Run: func(t *suite.T) {
			g := newGroup(t)
			bob := t.User()
			g.join(bob)
			f := g.eventFilter(kindPutUser)
			f.Tags["p"] = []string{bob.Hex}
			t.Eventually("kind 9000 with the p tag", func() (string, bool) { return "none", len(bob.Query(f)) > 0 })
		},
	},
	{
		ID:    "leave-event",
		Title: "leaving produces a kind 9001 event for the user",
		Run: func(t *suite.T) {
			g := newGroup(t)
			bob := t.User()
			g.join(bob)
			bob.MustPublish(g.event(bob, kindLeaveGroup, ""))
			f := g.eventFilter(kindRemoveUser)
			f.Tags["p"] = []string{bob.Hex}
			t.Eventually("kind 9001 with the p tag", func() (string, bool) { return "none", len(bob.Query(f)) > 0 })
		},
	},
	{
		ID:    "moderation-requires-role",
		Title: "a user without a role cannot moderate a group",
		Run: func(t *suite.T) {
			g := newGroup(t)
			eve := t.User()
			for _, e := range []*nostr.Event{
				g.event(eve, kindEditGroup, "", nostr.Tag{"name", "Taken"}),
				g.event(eve, kindRemoveUser, "", nostr.Tag{"p", g.owner.Hex}),
				g.event(eve, kindPutUser, "", nostr.Tag{"p", eve.Hex, "admin"}),
				g.event(eve, kindUpdatePins, ""),
				g.event(eve, kindDeleteGroup, ""),
			} {
				eve.ExpectRejected(e)
			}
		},
	},
	{
		ID:    "private",
		Title: "messages in a private group are hidden from non-members",
		Run: func(t *suite.T) {
			g := newGroup(t, nostr.Tag{"private"})
			eve := t.User()
			message := g.event(g.owner, kindGroupChat, "secret")
			g.owner.MustPublish(message)
			t.Check(!eve.Has(message), "no events", "the message")
		},
	},
	{
		ID:    "invite",
		Title: "joining a closed group requires a valid invite code",
		Run: func(t *suite.T) {
			g := newGroup(t, nostr.Tag{"private"}, nostr.Tag{"closed"})
			bob := t.User()
			code := g.owner.Hex[24:48]
			if v := g.owner.Publish(g.event(g.owner, kindInviteCode, "", nostr.Tag{"code", code})); !v.OK {
				t.Skip("the relay rejected the invite: %s", v)
			}
			bob.ExpectRejected(g.event(bob, kindJoinGroup, "", nostr.Tag{"code", bob.Hex[:24]}))
			bob.MustPublish(g.event(bob, kindJoinGroup, "", nostr.Tag{"code", code}))
		},
	},
	{
		ID:    "delete-event",
		Title: "an admin can delete another member's event",
		Run: func(t *suite.T) {
			g := newGroup(t)
			bob := t.User()
			g.join(bob)
			message := g.event(bob, kindGroupChat, "to be deleted")
			bob.MustPublish(message)
			g.owner.MustPublish(g.event(g.owner, kindDeleteEvent, "", nostr.Tag{"e", message.ID.String()}))
			t.Check(!bob.Has(message), "no events", "the message")
		},
	},
	{
		ID:    "pins",
		Title: "kind 39005 mirrors the latest pin list, in order",
		Run: func(t *suite.T) {
			g := newGroup(t)
			message := g.event(g.owner, kindGroupChat, "to be pinned")
			g.owner.MustPublish(message)
			e := nostr.Tag{"e", message.ID.String()}
			a := nostr.Tag{"a", "30023:" + g.owner.Hex + ":notes"}
			for _, want := range []nostr.Tags{{e, a}, {a, e}, {}} {
				if v := g.owner.Publish(g.event(g.owner, kindUpdatePins, "", want...)); !v.OK {
					t.Skip("the relay rejected the pin list: %s", v)
				}
				t.Eventually(fmt.Sprint("one list with ", want), func() (string, bool) {
					lists := g.owner.Query(g.stateFilter(kindGroupPins))
					if len(lists) != 1 {
						return fmt.Sprint(len(lists), " lists"), false
					}
					got := slices.DeleteFunc(lists[0].Tags, func(t nostr.Tag) bool { return t.Key() != "e" && t.Key() != "a" })
					return fmt.Sprint(got), slices.EqualFunc(got, want, slices.Equal)
				})
			}
		},
	},
	{
		ID: "subgroups-cycle", Required: true,
		Title: "a group cannot be its own parent",
		Run: func(t *suite.T) {
			g := newGroup(t)
			g.owner.ExpectRejected(g.event(g.owner, kindEditGroup, "", nostr.Tag{"name", "Conformance"},
				nostr.Tag{"parent", g.id}))
		},
	},
	{
		ID: "subgroups-missing-parent", Required: true,
		Title: "a group's parent must exist",
		Run: func(t *suite.T) {
			g := newGroup(t)
			g.owner.ExpectRejected(g.event(g.owner, kindEditGroup, "", nostr.Tag{"name", "Conformance"},
				nostr.Tag{"parent", g.owner.Hex[30:60]}))
		},
	},
}
