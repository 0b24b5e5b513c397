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
		nostr.KindPutUser: true, nostr.KindRemoveUser: true, nostr.KindLeaveRequest: true, nostr.KindDeleteGroup: true,
		nostr.KindCreateGroup: true, nostr.KindCreateInvite: false, nostr.KindTimeout: false,
	} {
		ev := nostrtest.Event(t, "alice", nostrtest.Kind(kind), nostrtest.Channel("hall"), nostrtest.Tag("p", bob),
			nostrtest.Tag("code", "12345678"), later)
		_, v := storetest.Check(ev)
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
		{nostr.KindOpenConversation, tags{bob}, tag("ttl", "60"), "ttl tag does not apply"},
		{nostr.KindAddToConversation, tags{bob, hall}, tag("role", "guest"), "role tag does not apply"},
		{nostr.KindWorkflow, save, tag("rotate-secrets", "false"), "rotate-secrets must be"},
		{nostr.KindWorkflow, save, tag("expected-revision", "b"), "only one expected-revision tag"},
		{nostr.KindTriggerWorkflow, tags{id}, tag("expected-revision", "a"), "only to kind 30620"},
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
