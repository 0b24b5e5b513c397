package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestArchive_AllowsOnlyCleanupAndRevocation(t *testing.T) {
	h := newChannelFixture(t)
	tag := nostrtest.Tag
	h.mustSend("alice", nostr.KindPutUser, append(pTags("bob", "carol", "dave"), tag("role", "admin"))...)
	own := h.Chat("bob", "hall", "the password is")
	abusive := h.Chat("carol", "hall", "abuse")
	h.MustAccept(own, abusive)
	h.mustSend("alice", nostr.KindEditMetadata, tag("archived", "true"))

	h.MustAccept(h.ValidatedEvent("bob", storetest.Deletion(storetest.E(own))...))
	h.mustSend("alice", nostr.KindDeleteEvent, storetest.E(abusive))
	require.Zero(t, h.Count(`SELECT count(*) FROM workflow.live_events WHERE kind = 9`))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), tag("role", "guest"))
	h.mustSend("alice", nostr.KindRemoveUser, storetest.P("carol"))
	h.mustSend("dave", nostr.KindLeaveRequest)
	require.Equal(t, rolesByKey("alice", "owner", "bob", "guest"), h.members())
	h.mustReject(policy.ChannelArchived.Message, "dave", nostr.KindJoinRequest)
	before := h.channelVersion()
	h.mustSend("alice", nostr.KindEditMetadata, tag("visibility", "private"))
	require.Greater(t, h.channelVersion(), before)
	requireSnapshots(h.Fixture, "hall")

	archived := policy.ChannelArchived.Message
	h.mustReject(archived, "alice", nostr.KindPutUser, storetest.P("carol"), tag("role", "guest"))
	h.mustReject(archived, "alice", nostr.KindPutUser, storetest.P("bob"), tag("role", "member"))
	h.mustReject(archived, "alice", nostr.KindEditMetadata, tag("visibility", "open"))
	h.mustReject(archived, "alice", nostr.KindEditMetadata, tag("visibility", "private"), tag("name", "x"))
	h.mustReject(archived, "alice", nostr.KindCreateInvite, tag("code", "long enough"))
	h.mustReject("only owner can delete group", "bob", nostr.KindDeleteChannel)
	h.mustReject(policy.NotChannelMember.Message, "carol", nostr.KindDeleteChannel)

	h.mustSend("alice", nostr.KindDeleteChannel)
	h.EmptyTrash()
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.channels`))
}
