package write_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// Stored commands are a channel's permanent history. In unstored commands, the tag is an argument.
func TestCheck_StoredCommandsCannotExpire(t *testing.T) {
	bob := nostrtest.PubKey("bob").String()
	later := nostrtest.Tag("expiration", "1700003600")
	for kind, stored := range map[nostr.Kind]bool{
		nostr.KindPutUser: true, nostr.KindRemoveUser: true, nostr.KindLeaveRequest: true, nostr.KindDeleteChannel: true,
		nostr.KindCreateChannel: true, nostr.KindCreateInvite: false, nostr.KindTimeout: false,
	} {
		opts := []nostrtest.Option{nostrtest.Channel("hall"), nostrtest.Tag("code", "12345678")}
		if kind == nostr.KindTimeout {
			opts = []nostrtest.Option{nostrtest.Tag("p", bob)}
		}
		_, v := storetest.Check(nostrtest.Event(t, "alice", append(opts, nostrtest.Kind(kind), later)...))
		if stored {
			require.Equal(t, "this command must not have an expiration tag", v.Message, kind)
		} else {
			require.True(t, v.Accepted(), "kind %d: %s", kind, v.Message)
		}
	}
}

func TestCheck_RejectsTagsThatCommandsWouldIgnore(t *testing.T) {
	type tags = []nostrtest.Option
	tag, bob, hall := nostrtest.Tag, storetest.P("bob"), nostrtest.Channel("hall")
	id := tag("d", "11111111-1111-4111-8111-111111111111")
	save := tags{
		id, hall, tag("expected-revision", "a"),
		nostrtest.Content("{name: x, trigger: {on: manual}, steps: [{id: a, action: delay, duration: 1}]}"),
	}
	for _, tt := range []struct {
		kind  nostr.Kind
		valid tags
		extra nostrtest.Option
		want  string
	}{
		{nostr.KindOpenConversation, tags{bob, id}, hall, "omit the h tag"}, // the buzz CLI sends a d tag
		{nostr.KindOpenConversation, tags{bob}, tag("ttl", "60"), `support the tag "ttl"`},
		{nostr.KindAddToConversation, tags{bob, hall}, tag("role", "guest"), `support the tag "role"`},
		{nostr.KindOpenConversation, tags{bob, tag("history", "include")}, tag("history", "ask"), "cannot be shared"},
		{nostr.KindAddToConversation, tags{bob, hall, tag("history", "ask")}, tag("history", "include"), "cannot be shared"},
		{nostr.KindAddToConversation, tags{bob, hall}, tag("history", "agents"), "cannot be shared"},
		{nostr.KindCreateChannel, tags{hall, bob}, tag("p", nostr.ID{1}.String(), "admin"), "cannot have a role"},
		{nostr.KindCreateChannel, tags{hall}, tag("channel_type", "group"), "channel_type must be"},
		{nostr.KindWorkflow, save, tag("rotate-secrets", "false"), "rotate-secrets must be"},
		{nostr.KindWorkflow, save, tag("expected-revision", "b"), "only one expected-revision tag"},
		{nostr.KindTriggerWorkflow, tags{id}, tag("expected-revision", "a"), `support the tag "expected-revision"`},
		{nostr.KindBan, tags{bob}, hall, `support the tag "h"`}, // it would apply to the whole community
		{nostr.KindPutUser, tags{bob, hall}, tag("until", "1"), `support the tag "until"`},
		{nostr.KindCreateInvite, tags{hall, tag("code", "12345678")}, tag("max_uses", "1"), `support the tag "max_uses"`},
		{nostr.KindCreateChannel, tags{hall, tag("join_role", "member")}, tag("t", "Label"), "a label must have"},
		{nostr.KindCreateChannel, tags{hall, tag("client", "x")}, tag("join_role", "writer"), "join_role must be member"},
		{nostr.KindTriggerWorkflow, tags{id}, tag("d", "other"), "only one d tag"},
		{nostr.KindDenyApproval, tags{tag("d", nostr.ID{1}.String())}, tag("d", "other"), "only one d tag"},
	} {
		opts := append(tags{nostrtest.Kind(tt.kind), nostrtest.Content("")}, tt.valid...)
		_, v := storetest.Check(nostrtest.Event(t, "alice", opts...))
		require.True(t, v.Accepted(), "kind %d: %s", tt.kind, v.Message)
		_, v = storetest.Check(nostrtest.Event(t, "alice", append(opts, tt.extra)...))
		require.Contains(t, v.Message, tt.want, tt.kind)
	}
}
