package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestModerator_ActsAsOwnerOfVisibleChannels(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("closed"))
	h.PutMember(h.Community, "mod", policy.RoleAdmin)
	message := h.Chat("alice", "hall", "spam")
	h.MustAccept(message)
	h.mustSend("mod", nostr.KindDeleteEvent, storetest.E(message))
	h.mustSend("mod", nostr.KindPutUser, storetest.P("bob"), asRole("owner"))
	h.mustSend("mod", nostr.KindRemoveUser, storetest.P("alice"))
	h.mustReject("cannot remove the last owner", "mod", nostr.KindRemoveUser, storetest.P("bob"))
	h.mustSend("mod", nostr.KindEditMetadata, nostrtest.Tag("archived", "true"))
	h.mustSend("mod", nostr.KindEditMetadata, nostrtest.Tag("archived", "false"), nostrtest.Tag("private"))
	require.Equal(t, rolesByKey("bob", "owner"), h.members())

	hidden := policy.NotChannelMember.Message
	h.mustReject(hidden, "mod", nostr.KindPutUser, storetest.P("mod"))
	h.mustReject(hidden, "mod", nostr.KindEditMetadata, nostrtest.Tag("public"))
	h.mustReject(hidden, "mod", nostr.KindDeleteChannel)

	h.mustSend("bob", nostr.KindPutUser, storetest.P("mod"))
	h.PutMember(h.Community, "mod", policy.RoleMember)
	h.mustReject("only owner can delete group", "mod", nostr.KindDeleteChannel)
	h.PutMember(h.Community, "mod", policy.RoleAdmin)
	h.mustSend("mod", nostr.KindDeleteChannel)
	h.EmptyTrash()

	require.True(t, h.Submit(h.Command(h.Community, "bob", nostr.KindOpenConversation, storetest.P("mod"))).Accepted())
	var conversation string
	require.NoError(t, h.Admin.QueryRow(t.Context(), `SELECT h FROM ingest.channels`).Scan(&conversation))
	v := h.Submit(h.Command(h.Community, "mod", nostr.KindDeleteChannel, nostrtest.Channel(conversation)))
	require.Equal(t, "only owner can delete group", v.Message)
}

func TestUniqueName_CoversOnlyVisibleChannels(t *testing.T) {
	h := newChannelFixture(t)
	send := func(author string, kind nostr.Kind, id, name string) string {
		return h.Submit(h.Command(h.Community, author, kind,
			nostrtest.Channel(id), nostrtest.Tag("name", name), nostrtest.Tag("unique_name"))).Message
	}
	const taken = "another channel already has this name"
	require.Equal(t, taken, send("bob", nostr.KindCreateChannel, "second", "#HALL "))
	require.Empty(t, send("bob", nostr.KindCreateChannel, "second", "Den"))
	require.Equal(t, taken, send("bob", nostr.KindEditMetadata, "second", "hall"))
	require.Empty(t, send("bob", nostr.KindEditMetadata, "second", "den"), "a channel does not conflict with itself")

	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("private"), nostrtest.Tag("archived", "true"))
	require.Contains(t, send("alice", nostr.KindCreateChannel, "third", "Hall"), "an archived channel")
	require.Empty(t, send("bob", nostr.KindCreateChannel, "third", "Hall"), "a hidden name must not be revealed")
}
