package policy_test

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
