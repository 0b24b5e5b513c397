package kind_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

var author, alice, bob = nostr.PubKey{1}, nostr.PubKey{2}, nostr.PubKey{3}

func p(k nostr.PubKey) nostr.Tag { return nostr.Tag{"p", k.String()} }

func TestAudience(t *testing.T) {
	type canRead struct{ author, alice, bob, moderator bool }
	all := canRead{true, true, true, true}
	for _, c := range []struct {
		name string
		kind nostr.Kind
		tags nostr.Tags
		want canRead
	}{
		{"note", 1, nostr.Tags{p(alice)}, all},
		{"unknown kind", 31234, nil, all},
		{"gift wrap", 1059, nostr.Tags{p(alice)}, canRead{author: true, alice: true}},
		{
			"direct message with two recipients", 4, nostr.Tags{p(alice), p(bob)}, canRead{author: true, alice: true, bob: true},
		},
		{"direct message with malformed recipients", 4, nostr.Tags{{"p", "x"}, {"p"}}, canRead{author: true}},
		{"notice", 44100, nostr.Tags{p(bob)}, canRead{author: true, bob: true}},
		{"memory", 30174, nostr.Tags{p(bob)}, canRead{author: true, bob: true}},
		{"agent frame", 24200, nostr.Tags{p(bob)}, canRead{author: true, bob: true}},
		{"reminder", 30300, nostr.Tags{p(alice)}, canRead{author: true}},
		{"private agent", 30179, nostr.Tags{{"shared", "true"}}, canRead{author: true}},
		{"report", 1984, nostr.Tags{p(alice)}, canRead{author: true, moderator: true}},
		{"persona", 30175, nil, canRead{author: true}},
		{"shared persona", 30175, nostr.Tags{{"d", "x"}, {"shared", "true"}}, all},
		{"shared without a value", 30175, nostr.Tags{{"shared"}}, canRead{author: true}},
		{"shared tag with an extra element", 30178, nostr.Tags{{"shared", "true", ""}}, canRead{author: true}},
		{"shared, but not true", 30178, nostr.Tags{{"shared", "TRUE"}}, canRead{author: true}},
		{"shared twice", 30178, nostr.Tags{{"shared", "true"}, {"shared", "true"}}, canRead{author: true}},
		{"conflicting shared tags", 30178, nostr.Tags{{"shared", "true"}, {"shared", "false"}}, canRead{author: true}},
		{"team", 30176, nil, all},
		{"metric", 44200, nostr.Tags{p(alice)}, canRead{alice: true}},
		{"metric with a repeated owner", 44200, nostr.Tags{p(alice), p(alice)}, canRead{alice: true}},
		{"metric with two owners", 44200, nostr.Tags{p(alice), p(bob)}, canRead{}},
		{"metric with a malformed second owner", 44200, nostr.Tags{p(alice), {"p", "x"}}, canRead{}},
		{"metric without an owner", 44200, nil, canRead{}},
		{"hidden conversations", 30622, nostr.Tags{p(bob)}, canRead{bob: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := kind.AudienceOf(&nostr.Event{PubKey: author, Kind: c.kind, Tags: c.tags})
			require.Equal(t, c.want, canRead{
				a.Has(author, false), a.Has(alice, false), a.Has(bob, false), a.Has(nostr.PubKey{9}, true),
			})
			require.Equal(t, c.want == all, a.IsPublic())
			require.Equal(t, c.want.alice || c.want.moderator, a.MayHave([]nostr.PubKey{alice}))
			require.Equal(t, c.want.alice || c.want.bob || c.want.moderator, a.MayHave([]nostr.PubKey{alice, bob}))

			named, public := kind.NamedReaders(&nostr.Event{PubKey: author, Kind: c.kind, Tags: c.tags})
			require.Equal(t, c.want == all, public)
			require.Equal(t, c.want.alice && !public, slices.Contains(named, alice))
			require.Equal(t, c.want.bob && !public, slices.Contains(named, bob))
		})
	}
}

func TestFilterRejection(t *testing.T) {
	const (
		byP      = "p-gated events require #p matching your pubkey"
		byAuthor = "author-only kinds require authors=[self]"
		byEither = "agent-engram reads require authors=[self] or #p=[self]"
	)
	withP := func(values ...string) []nostr.TagCondition { return []nostr.TagCondition{{Name: 'p', Values: values}} }
	ids := []nostr.ID{{7}}
	me, other := []nostr.PubKey{alice}, []nostr.PubKey{bob}
	for _, c := range []struct {
		name   string
		filter nostr.Filter
		want   string
	}{
		{"no kinds", nostr.Filter{}, ""},
		{"public kinds", nostr.Filter{Kinds: []nostr.Kind{1, 9, 30176}}, ""},
		{"notices", nostr.Filter{Kinds: []nostr.Kind{44100}}, byP},
		{"notices to me", nostr.Filter{Kinds: []nostr.Kind{44100, 44101}, Tags: withP(alice.String())}, ""},
		{"another user's notices", nostr.Filter{Kinds: []nostr.Kind{44100}, Tags: withP(bob.String())}, byP},
		{"notices to both", nostr.Filter{Kinds: []nostr.Kind{44100}, Tags: withP(alice.String(), bob.String())}, byP},
		{"notices with a malformed key", nostr.Filter{Kinds: []nostr.Kind{44100}, Tags: withP("x")}, byP},
		{
			"notices in a channel", nostr.Filter{
				Kinds: []nostr.Kind{44100}, Tags: []nostr.TagCondition{{Name: 'h', Values: []string{"c"}}},
			}, byP,
		},
		{"gift wraps among others", nostr.Filter{Kinds: []nostr.Kind{1, 1059}}, byP},
		{"gift wraps by id", nostr.Filter{Kinds: []nostr.Kind{1059}, IDs: ids}, ""},
		{"metric by id", nostr.Filter{Kinds: []nostr.Kind{44200}, IDs: ids}, byP},
		{"metric by id among others", nostr.Filter{Kinds: []nostr.Kind{1059, 44200}, IDs: ids}, byP},
		{"memories", nostr.Filter{Kinds: []nostr.Kind{30174}}, byEither},
		{"my memories", nostr.Filter{Kinds: []nostr.Kind{30174}, Authors: me}, ""},
		{"memories for me", nostr.Filter{Kinds: []nostr.Kind{30174}, Authors: other, Tags: withP(alice.String())}, ""},
		{"another user's memories", nostr.Filter{Kinds: []nostr.Kind{30174}, Authors: other}, byEither},
		{"reminders", nostr.Filter{Kinds: []nostr.Kind{30300}}, byAuthor},
		{"my reminders", nostr.Filter{Kinds: []nostr.Kind{30300, 30350}, Authors: me}, ""},
		{"another user's reminders", nostr.Filter{Kinds: []nostr.Kind{30300}, Authors: []nostr.PubKey{alice, bob}}, byAuthor},
		{"reminders by id", nostr.Filter{Kinds: []nostr.Kind{30300}, IDs: ids}, ""},
		{"reminders among others", nostr.Filter{Kinds: []nostr.Kind{1, 30300}}, ""},
		{"direct messages", nostr.Filter{Kinds: []nostr.Kind{4}}, ""},
		{"reports", nostr.Filter{Kinds: []nostr.Kind{1984}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Equal(t, c.want, kind.FilterRejection(&c.filter, me))
		})
	}
	require.Equal(t, byP, kind.FilterRejection(&nostr.Filter{
		Kinds: []nostr.Kind{44100}, Tags: withP(alice.String()),
	}, nil),
		"unauthenticated reader")
}

func TestReaders_UnknownRuleAllowsNobody(t *testing.T) {
	const unknown = kind.Readers(200)
	audience := unknown.Audience(&nostr.Event{PubKey: author, Tags: nostr.Tags{p(alice), {"shared", "true"}}})
	require.False(t, audience.MayHave([]nostr.PubKey{{}, author, alice, bob}))
	require.True(t, unknown.IsPrivate())
}
