package write_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestCheck_EnforcesKindShape(t *testing.T) {
	d, tag := func(s string) nostrtest.Option { return nostrtest.Tag("d", s) }, nostrtest.Tag
	hash := strings.Repeat("0a", 32)
	for _, c := range []struct {
		kind nostr.Kind
		opts []nostrtest.Option
		want string
	}{
		{nostr.KindPersona, []nostrtest.Option{d("cook-2_b")}, ""},
		{nostr.KindPersona, []nostrtest.Option{d("2")}, ""},
		{nostr.KindPersona, []nostrtest.Option{d(strings.Repeat("a", 64))}, ""},
		{
			nostr.KindPersona,
			[]nostrtest.Option{d(strings.Repeat("a", 65))},
			"d tag must be a slug of up to 64 characters matching [a-z0-9][a-z0-9_-]*",
		},
		{
			nostr.KindPersona,
			[]nostrtest.Option{d("-cook")},
			"d tag must be a slug of up to 64 characters matching [a-z0-9][a-z0-9_-]*",
		},
		{
			nostr.KindPersona,
			[]nostrtest.Option{d("Cook")},
			"d tag must be a slug of up to 64 characters matching [a-z0-9][a-z0-9_-]*",
		},
		{
			nostr.KindPersona,
			[]nostrtest.Option{d("a/b")},
			"d tag must be a slug of up to 64 characters matching [a-z0-9][a-z0-9_-]*",
		},
		{nostr.KindPersona, nil, "missing d tag"},
		{nostr.KindPersona, []nostrtest.Option{d("a"), d("a")}, "duplicate d tag"},
		{nostr.KindPersona, []nostrtest.Option{d("")}, "empty d tag"},
		{nostr.KindPersona, []nostrtest.Option{d("a"), tag("shared", "true")}, ""},
		{
			nostr.KindPersona,
			[]nostrtest.Option{d("a"), tag("shared", "false")},
			`a shared tag must be exactly ["shared","true"] and appear at most once`,
		},
		{
			nostr.KindPersona,
			[]nostrtest.Option{d("a"), tag("shared")},
			`a shared tag must be exactly ["shared","true"] and appear at most once`,
		},
		{
			nostr.KindPersona,
			[]nostrtest.Option{d("a"), tag("shared", "true", "")},
			`a shared tag must be exactly ["shared","true"] and appear at most once`,
		},
		{
			nostr.KindPersona,
			[]nostrtest.Option{d("a"), tag("shared", "true"), tag("shared", "true")},
			`a shared tag must be exactly ["shared","true"] and appear at most once`,
		},
		{nostr.KindTeamCatalog, []nostrtest.Option{d("Any Name")}, ""},
		{nostr.KindTeamCatalog, []nostrtest.Option{d("")}, "empty d tag"},
		{
			nostr.KindTeamCatalog,
			[]nostrtest.Option{d("a"), tag("shared", "1")},
			`a shared tag must be exactly ["shared","true"] and appear at most once`,
		},
		{nostr.KindTeam, []nostrtest.Option{d("a"), tag("shared", "whatever")}, ""},
		{nostr.KindTeam, nil, "missing d tag"},
		{nostr.KindManagedAgent, nil, "missing d tag"},
		{nostr.KindPrivateManagedAgent, []nostrtest.Option{d("a"), encrypted(99)}, ""},
		{nostr.KindPrivateManagedAgent, []nostrtest.Option{d("a")}, "kind:30179 content must be encrypted (NIP-44)"},
		{nostr.KindAgentMemory, []nostrtest.Option{d(hash), keyTag("p", "alice"), encrypted(99)}, ""},
		{nostr.KindAgentMemory, []nostrtest.Option{d(hash), keyTag("p", "alice"), encrypted(1 + 32 + 65_538 + 32)}, ""},
		{
			nostr.KindAgentMemory,
			[]nostrtest.Option{d(hash), keyTag("p", "alice"), encrypted(98)},
			"kind:30174 content must be encrypted (NIP-44)",
		},
		{
			nostr.KindAgentMemory,
			[]nostrtest.Option{d(hash), keyTag("p", "alice"), encrypted(1 + 32 + 65_538 + 33)},
			"kind:30174 content must be encrypted (NIP-44)",
		},
		{
			nostr.KindAgentMemory, []nostrtest.Option{
				d(hash), keyTag("p", "alice"), nostrtest.Content(strings.Repeat("AQ", 100)),
			}, "kind:30174 content must be encrypted (NIP-44)",
		},
		{
			nostr.KindAgentMemory, []nostrtest.Option{
				d(hash), keyTag("p", "alice"), nostrtest.Content(strings.Repeat("{}", 100)),
			}, "kind:30174 content must be encrypted (NIP-44)",
		},
		{
			nostr.KindAgentMemory,
			[]nostrtest.Option{d(hash[1:]), keyTag("p", "alice"), encrypted(99)},
			"d tag must be 64 lower-case hexadecimal digits",
		},
		{
			nostr.KindAgentMemory,
			[]nostrtest.Option{d(strings.ToUpper(hash)), keyTag("p", "alice"), encrypted(99)},
			"d tag must be 64 lower-case hexadecimal digits",
		},
		{
			nostr.KindAgentMemory,
			[]nostrtest.Option{d(hash), encrypted(99)},
			"kind:30174 must have exactly one p tag, with a public key",
		},
		{
			nostr.KindAgentMemory,
			[]nostrtest.Option{d(hash), keyTag("p", "alice"), keyTag("p", "bob"), encrypted(99)},
			"kind:30174 must have exactly one p tag, with a public key",
		},
		{
			nostr.KindAgentMemory,
			[]nostrtest.Option{d(hash), tag("p", "alice"), encrypted(99)},
			"kind:30174 must have exactly one p tag, with a public key",
		},
	} {
		_, got := checkAsBot(t, c.kind, c.opts...)
		require.Equal(t, c.want, got, "kind %d: %s", c.kind, fmt.Sprint(nostrtest.Event(t, "bot", c.opts...).Tags))
	}
	for _, k := range kind.List(func(r kind.Rules) bool {
		return r.Shape != kind.Shape{} && r.Sender != kind.Command && r.Sender != kind.Relay
	}) {
		_, got := checkAsBot(t, k)
		require.NotEmpty(t, got, "kind %d", k)
	}
}
