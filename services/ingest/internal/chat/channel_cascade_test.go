package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestRemoveFromAll_ReassignsOrDeletesOwnerlessChannels(t *testing.T) {
	for name, tt := range map[string]struct {
		private bool
		others  []string // name and role pairs
		want    map[string]string
	}{
		"member inherits": {
			true,
			[]string{"bot", "bot", "guest", "guest", "bob", "member"},
			rolesByKey("bot", "bot", "guest", "guest", "bob", "owner"),
		},
		"only guests and bots remain": {
			true, []string{"bot", "bot", "guest", "guest"}, rolesByKey("bot", "bot", "guest", "guest", "owner", "owner"),
		},
		"community owner is a guest": {true, []string{"owner", "guest"}, rolesByKey("owner", "owner")},
		"empty open channel":         {false, nil, rolesByKey("owner", "owner")},
		"empty private channel":      {true, nil, rolesByKey()},
	} {
		t.Run(name, func(t *testing.T) {
			var opts []nostrtest.Option
			if tt.private {
				opts = append(opts, nostrtest.Tag("private"))
			}
			h := newChannelFixture(t, opts...)
			for i := 0; i < len(tt.others); i += 2 {
				h.mustSend("alice", nostr.KindPutUser, storetest.P(tt.others[i]), nostrtest.Tag("role", tt.others[i+1]))
			}
			h.Moderate(moderation.BanPubKey(nostrtest.PubKey("alice")))
			require.Equal(t, tt.want, h.members())
			if len(tt.want) > 0 {
				requireSnapshots(h.Fixture, "hall")
				return
			}
			require.Equal(t, 1, h.Count(`SELECT count(*) FROM ingest.deleted_channels`))
			h.mustSend("bob", nostr.KindCreateChannel, nostrtest.Tag("name", "Second"))
			requireSnapshots(h.Fixture, "hall")
			require.NotNil(t, stateEvent(h.Fixture, "hall", nostr.KindChannelRoles))
		})
	}
}

func TestRemoveFromAll_UpdatesMemberLists(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("carol"), nostrtest.Tag("role", "admin"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("dave"), nostrtest.Tag("role", "bot"))
	before := h.channelVersion()
	_, err := h.Communities.RemoveMember(t.Context(), h.Community, nostrtest.PubKey("alice"))
	require.NoError(t, err)
	require.Equal(t, rolesByKey("bob", "member", "carol", "owner", "dave", "bot"), h.members())
	require.Equal(t, before+1, h.channelVersion())
	requireSnapshots(h.Fixture, "hall")
	for _, name := range []string{"carol", "bob"} {
		_, err := h.Communities.RemoveMember(t.Context(), h.Community, nostrtest.PubKey(name))
		require.NoError(t, err)
	}
	require.Equal(t, rolesByKey("dave", "bot", "owner", "owner"), h.members(),
		"the community owner inherits instead of a bot")
	requireSnapshots(h.Fixture, "hall")

	for i := range channel.MaxInlineChannels + 2 {
		v := h.Submit(h.Command(h.Community, "erin", nostr.KindCreateChannel, nostrtest.Channel("room-"+string(rune('a'+i)))))
		require.Equal(t, policy.Verdict{}, v)
	}
	_, err = h.Communities.RemoveMember(t.Context(), h.Community, nostrtest.PubKey("erin"))
	require.NoError(t, err)
	require.Equal(t, 2, pendingLists(h.Fixture))
	h.MakeListsDue()
	n, err := h.Channels.SignMemberLists(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, 2, n)
	for i := range channel.MaxInlineChannels + 2 {
		requireSnapshots(h.Fixture, "room-"+string(rune('a'+i)))
	}
}

func TestRemoveFromAll_RevokesPrivateChannelAccess(t *testing.T) {
	f := storetest.New(t)
	chat := func(author, content string) *policy.ValidatedEvent {
		return f.ValidatedEvent(author, nostrtest.Kind(9), nostrtest.Channel("private"), nostrtest.Content(content))
	}
	f.MustAccept(f.ValidatedEvent("alice",
		storetest.CreateChannel(nostrtest.Channel("private"), nostrtest.Tag("private"))...),
		chat("alice", "1"))
	_, err := f.Admin.Exec(t.Context(), `INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT community_id, id, sha256('bob'), 'member' FROM ingest.channels`)
	require.NoError(t, err)
	before := f.Count(`SELECT acl_version FROM ingest.channels WHERE h = 'private'`)
	_, err = f.Communities.RemoveMember(t.Context(), f.Community, nostrtest.PubKey("alice"))
	require.NoError(t, err)
	require.Equal(t, policy.NotChannelMember, f.Submit(chat("alice", "2")))
	require.Equal(t, before+1, f.Count(`SELECT acl_version FROM ingest.channels WHERE h = 'private'`))
}
