package chat_test

import (
	"fmt"
	"slices"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestParse_ChannelCommands(t *testing.T) {
	alice := nostrtest.PubKey("alice")
	tag, p := nostrtest.Tag, nostrtest.Tag("p", alice.String())
	text, yes, no := func(s string) *string { return &s }, true, false
	ttl := func(n int32) *int32 { return &n }
	for _, c := range []struct {
		name string
		kind nostr.Kind
		opts []nostrtest.Option
		want any
		msg  string
	}{
		{"bare", 9007, nil, &channel.Create{Spec: channel.Spec{Type: channel.Stream}}, ""},
		{
			"described", 9007,
			[]nostrtest.Option{tag("name", "N"), tag("about", "A"), tag("picture", "P"), tag("banner", "B"), tag("ttl", "60")},
			&channel.Create{
				Spec: channel.Spec{Type: channel.Stream, Name: "N", About: "A", Picture: "P", Banner: "B", TTL: 60},
			}, "",
		},
		{
			"name with # prefix", 9007,
			[]nostrtest.Option{tag("name", "#general")},
			&channel.Create{Spec: channel.Spec{Type: channel.Stream, Name: "general"}}, "",
		},
		{"empty name", 9007, []nostrtest.Option{tag("name", "#")}, nil, "channel name is required"},
		{
			"private", 9007,
			[]nostrtest.Option{tag("private")},
			&channel.Create{Spec: channel.Spec{Type: channel.Stream, Private: true}}, "",
		},
		{
			"private by visibility", 9007,
			[]nostrtest.Option{tag("visibility", "private")},
			&channel.Create{Spec: channel.Spec{Type: channel.Stream, Private: true}}, "",
		},
		{
			"open by visibility", 9007,
			[]nostrtest.Option{tag("visibility", "open")},
			&channel.Create{Spec: channel.Spec{Type: channel.Stream}}, "",
		},
		{
			"both", 9007,
			[]nostrtest.Option{tag("private"), tag("visibility", "open")},
			&channel.Create{Spec: channel.Spec{Type: channel.Stream, Private: true}}, "",
		},
		{
			"forum", 9007,
			[]nostrtest.Option{tag("channel_type", "forum")},
			&channel.Create{Spec: channel.Spec{Type: channel.Forum}}, "",
		},
		{"conversation", 9007, []nostrtest.Option{tag("channel_type", "dm")}, nil, "use kind 41010 to open a DM"},
		{
			"invalid type", 9007,
			[]nostrtest.Option{tag("channel_type", "x")},
			nil,
			"channel_type must be stream, forum, workflow or system",
		},

		{
			"empty edit", 9002, nil, nil,
			"an edit must have at least one of name, about, picture, banner, archived, topic, " +
				"purpose, visibility, ttl, t, join_role, auto_join",
		},
		{
			"edit", 9002,
			[]nostrtest.Option{
				tag("topic", "t"), tag("purpose", ""), tag("archived", "true"), tag("public"), tag("ttl", ""),
				tag("previous_required", "false"),
			},
			&channel.Edit{
				Topic: text("t"), Purpose: text(""), Archived: &yes, Private: &no, TTL: ttl(0), PreviousRequired: &no,
			}, "",
		},
		{"invalid archived", 9002, []nostrtest.Option{tag("archived", "yes")}, nil, "archived must be true or false"},
		{
			"invalid visibility", 9002,
			[]nostrtest.Option{tag("visibility", "secret")},
			nil,
			"visibility must be open or private",
		},
		{
			"negative ttl", 9002,
			[]nostrtest.Option{tag("ttl", "-1")},
			nil,
			"ttl must be a positive number of seconds, or empty for none",
		},
		{
			"ttl overflow", 9002,
			[]nostrtest.Option{tag("ttl", "2147483648")},
			nil,
			"ttl must be a positive number of seconds, or empty for none",
		},
		{
			"subgroup", 9002,
			[]nostrtest.Option{tag("name", "x"), tag("parent", "y")},
			nil,
			`kind 9002 does not support the tag "parent"`,
		},
		{"delete channel", 9008, nil, &channel.Delete{}, ""},

		{"put", 9000, []nostrtest.Option{p}, []channel.PutUser{{Target: alice}}, ""},
		{
			"put with a role", 9000,
			[]nostrtest.Option{p, tag("role", "bot")},
			[]channel.PutUser{{Target: alice, Role: channel.RoleBot}},
			"",
		},
		{
			"put with NIP-29 role", 9000,
			[]nostrtest.Option{tag("p", alice.String(), "admin")},
			[]channel.PutUser{{Target: alice, Role: channel.RoleAdmin}},
			"",
		},
		{"put with invalid role", 9000, []nostrtest.Option{p, tag("role", "king")}, nil, `invalid role: "king"`},
		{"put without target", 9000, nil, nil, "missing or invalid p tag"},
		{"put with a repeated target", 9000, []nostrtest.Option{p, p}, nil, "two p tags have the same key"},
		{"put with 101 targets", 9000, slices.Repeat([]nostrtest.Option{p}, 101), nil, "too many p tags (maximum 100)"},
		{"remove with two targets", 9001, []nostrtest.Option{p, p}, nil, "only one p tag is allowed"},
		{"remove", 9001, []nostrtest.Option{p}, &channel.RemoveUser{Target: alice}, ""},
		{"join", 9021, []nostrtest.Option{tag("code", "secret")}, &channel.Join{Code: "secret"}, ""},
		{"leave", 9022, nil, &channel.Leave{}, ""},
		{"delete", 9005, []nostrtest.Option{tag("e", nostr.ID{1}.String())}, &channel.DeleteEvent{Target: nostr.ID{1}}, ""},
		{"delete without target", 9005, nil, nil, "deletion events must reference exactly one target via e tag"},
		{"delete with malformed target", 9005, []nostrtest.Option{tag("e", "x")}, nil, "missing or invalid e tag"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ev := nostrtest.Event(t, "bob", append(c.opts, nostrtest.Kind(c.kind), nostrtest.Tag("h", "c"))...)
			got, v := storetest.Check(ev)
			if c.msg != "" {
				require.Equal(t, c.msg, v.Message)
				require.Contains(t, []fault.Reason{fault.Invalid, fault.Unsupported}, v.Reason)
				return
			}
			require.Equal(t, policy.Verdict{}, v)
			require.Equal(t, c.want, got.Command.Payload)
			require.False(t, got.AffectsCommunity(), "a channel command locks only its channel")
		})
	}
}

func TestParse_ConversationCommands(t *testing.T) {
	p := func(name string) nostrtest.Option { return nostrtest.Tag("p", nostrtest.PubKey(name).String()) }
	many := func(n int) (opts []nostrtest.Option, keys []nostr.PubKey) {
		for i := range n {
			name := fmt.Sprint("friend ", i)
			opts, keys = append(opts, p(name)), append(keys, nostrtest.PubKey(name))
		}
		return opts, keys
	}
	eight, keys := many(8)
	nine, _ := many(9)
	tooFew, tooMany := "pubkeys must contain at least 1 other participant",
		"pubkeys must contain at most 8 other participants (9 total)"
	for _, c := range []struct {
		name string
		kind nostr.Kind
		opts []nostrtest.Option
		want any
		msg  string
	}{
		{"no participants", 41010, nil, nil, tooFew},
		{
			"only the author", 41010,
			[]nostrtest.Option{p("alice")},
			&channel.Open{Others: []nostr.PubKey{nostrtest.PubKey("alice")}}, "",
		},
		{
			"duplicates and author", 41010,
			[]nostrtest.Option{p("bob"), p("alice"), p("bob")},
			&channel.Open{Others: []nostr.PubKey{nostrtest.PubKey("bob")}}, "",
		},
		{
			"maximum participants", 41010, append(eight, p("alice"), p("friend 0")), &channel.Open{Others: keys}, "",
		},
		{"too many participants", 41010, nine, nil, tooMany},
		{"malformed key", 41010, []nostrtest.Option{nostrtest.Tag("p", "bob")}, nil, "missing or invalid p tag"},
		{"empty p tag", 41010, []nostrtest.Option{p("bob"), nostrtest.Tag("p")}, nil, "missing or invalid p tag"},
		{"add without h tag", 41011, []nostrtest.Option{p("bob")}, nil, "missing or invalid h tag"},
		{
			"add with invalid h tag", 41011,
			[]nostrtest.Option{p("bob"), nostrtest.Channel(":dm")},
			nil,
			"missing or invalid h tag",
		},
		{"add without participants", 41011, []nostrtest.Option{nostrtest.Channel("dm")}, nil, tooFew},
		{
			"add one participant", 41011,
			[]nostrtest.Option{nostrtest.Channel("dm"), p("bob")},
			&channel.Open{Base: "dm", Others: []nostr.PubKey{nostrtest.PubKey("bob")}}, "",
		},
		{"hide without h tag", 41012, nil, nil, "missing or invalid h tag"},
		{"hide", 41012, []nostrtest.Option{nostrtest.Channel("dm")}, &channel.Hide{H: "dm"}, ""},
	} {
		ev := nostrtest.Event(t, "alice", append(c.opts, nostrtest.Kind(c.kind))...)
		got, v := storetest.Check(ev)
		require.Equal(t, c.msg, v.Message, c.name)
		if c.msg != "" {
			continue
		}
		require.Equal(t, c.want, got.Command.Payload, c.name)
		require.Empty(t, got.Channel, c.name)
		require.False(t, got.AffectsCommunity(), c.name)
		key, ok := got.Scope()
		require.True(t, ok, c.name)
		require.Equal(t, tenant.ID(1), key.Community)
		require.False(t, nostr.ValidChannelID(key.H), "the lock name must not collide with a channel")
	}
}

func TestCheck_BoundsSizes(t *testing.T) {
	type options = []nostrtest.Option
	hall := nostrtest.Channel("hall")
	padded := func(n int) nostrtest.Option {
		return nostrtest.Content(fmt.Sprintf("%-*s", n, `{"ephemeral_channel_id":"`+uuid.New().String()+`"}`))
	}
	for want, tc := range map[string]struct {
		kind  nostr.Kind
		limit int
		build func(n int) options
	}{
		"huddle content exceeds": {nostr.KindHuddleEnded, 512, func(n int) options { return options{hall, padded(n)} }},
		"content exceeds maximum size": {nostr.KindIdentityArchiveRequest, 4096, func(n int) options {
			return options{nostrtest.Tag("-"), storetest.P("bob"), padded(n)}
		}},
		"the note must have at most": {nostr.KindGrantApproval, 4096, func(n int) options {
			return options{nostrtest.Tag("d", nostr.ID{1}.String()), padded(n)}
		}},
		"too many imeta tags": {nostr.KindChat, 100, func(n int) options {
			return append(slices.Repeat(options{nostrtest.Tag("imeta", "url /a")}, n), hall)
		}},
		"after 2242": {nostr.KindChat, 0, func(n int) options {
			return options{hall, nostrtest.CreatedAt(commitlog.MaxCreatedAt + int64(n))}
		}},
	} {
		check := func(n int) string {
			_, v := storetest.Check(nostrtest.Event(t, "bob", append(tc.build(n), nostrtest.Kind(tc.kind))...))
			return v.Message
		}
		require.Empty(t, check(tc.limit), want)
		require.Contains(t, check(tc.limit+1), want)
	}
}
