package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// addChats gives a channel n finished huddles, whose chats have the member Bob.
func (f *huddles) addChats(parent string, n int) {
	f.Exec(`
WITH chats AS (
    INSERT INTO ingest.channels (community_id, h, visibility, archived_at, created_by)
    SELECT $1, $2 || '-' || n, 'private', now(), $4 FROM generate_series(1, $3::int) AS n RETURNING id
), members AS (
    INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role) SELECT $1, id, $4, 'owner' FROM chats)
INSERT INTO ingest.huddle_chats SELECT $1, chats.id, p.id FROM chats, ingest.channels p WHERE p.h = $2`,
		parent, n, storetest.Key("bob"))
}

func TestHuddle_ManyChatsFollowParentInPages(t *testing.T) {
	const chats = 3*channel.ChatPage + 2
	f := newPrivateHuddles(t, "bob")
	f.addChats("hall", chats-2)
	f.addChats("hall-1", 2)
	f.CreateChannel("other")
	f.addChats("other", 1)
	stored := func() int { return f.Count(`SELECT count(*) FROM ingest.channels WHERE h LIKE 'hall-%'`) }
	readable := func() int {
		return f.Count(`SELECT count(*) FROM ingest.channels WHERE h LIKE 'hall-%' AND member_count > 0`)
	}
	hall := api.TrashRequest{
		CommunityRef: api.CommunityRef{Host: "one.example"}, TrashRef: api.TrashRef{Type: api.TrashChannel, ID: "hall"},
	}

	f.MustSend("owner", nostr.KindDeleteChannel, "hall")
	require.Equal(t, chats-channel.ChatPage, readable())
	f.SettleChats()
	require.Zero(t, readable())

	_, err := f.Trash().Restore(t.Context(), f.Caller("operator"), hall)
	require.NoError(t, err)
	require.Equal(t, channel.ChatPage, readable())
	f.EmptyTrash()
	f.SettleChats()
	require.Equal(t, chats, readable(), "a restore on the last day must lose no chat")

	f.MustSend("owner", nostr.KindDeleteChannel, "hall")
	_, err = f.Trash().Erase(t.Context(), f.Caller("operator"), hall)
	require.NoError(t, err)
	require.Equal(t, chats-channel.ChatPage, stored())
	_, err = f.Trash().SyncChats(t.Context(), 1)
	require.NoError(t, err)
	f.Exec(`UPDATE ingest.communities SET legal_hold = true WHERE id = $1`)
	f.SettleChats()
	require.Equal(t, chats-2*channel.ChatPage, stored(), "a legal hold must stop the erasure")
	require.Zero(t, readable())
	f.Exec(`UPDATE ingest.communities SET legal_hold = false WHERE id = $1`)
	f.EmptyTrash()
	require.Zero(t, stored())
	require.True(t, f.isMember("bob", "other-1"))
}

func TestHuddle_RemovalEndsAccessToQueuedChats(t *testing.T) {
	f := newPrivateHuddles(t, "bob")
	f.addChats("hall", channel.ChatPage+1)
	f.MustSend("owner", nostr.KindDeleteChannel, "hall")
	require.True(t, f.isMember("bob", "hall-1"))
	require.Zero(t, f.Submit(f.Command(f.Community, "owner", nostr.KindRelayRemoveMember, storetest.P("bob"))))
	require.False(t, f.isMember("bob", "hall-1"))
	f.SettleChats()
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.hidden_members WHERE pubkey = $1`, storetest.Key("bob")))
}

func TestDeleteChannel_ReadsOnePageOfChats(t *testing.T) {
	const chats = 300
	f := newPrivateHuddles(t, "bob")
	f.addChats("hall", chats)
	read := entriesRead(f.Fixture, "huddle_chats", func() { f.MustSend("owner", nostr.KindDeleteChannel, "hall") })
	require.Less(t, read, chats/3)
}
