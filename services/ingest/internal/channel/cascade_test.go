package channel_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// A channel that nobody may change any more, or nobody may even read, would be lost together with
// its id.
func TestRemoveFromAll_ReassignsOrDeletesOwnerlessChannels(t *testing.T) {
	for name, tt := range map[string]struct {
		private bool
		others  []string // and their roles
		want    map[string]string
	}{
		"a member before guests and bots": {
			true, []string{"bot", "bot", "guest", "guest", "bob", "member"},
			rolesByKey("bot", "bot", "guest", "guest", "bob", "owner"),
		},
		"guests and bots": {
			true, []string{"bot", "bot", "guest", "guest"}, rolesByKey("bot", "bot", "guest", "guest", "owner", "owner"),
		},
		"the community's owner as a guest": {true, []string{"owner", "guest"}, rolesByKey("owner", "owner")},
		"open to everybody":                {false, nil, rolesByKey("owner", "owner")},
		"nobody":                           {true, nil, rolesByKey()},
	} {
		t.Run(name, func(t *testing.T) {
			var opts []nostrtest.Option
			if tt.private {
				opts = append(opts, nostrtest.Tag("private"))
			}
			h := newHall(t, opts...)
			for i := 0; i < len(tt.others); i += 2 {
				h.must("alice", nostr.KindPutUser, storetest.P(tt.others[i]), nostrtest.Tag("role", tt.others[i+1]))
			}
			h.Moderate(moderation.BanPubKey(nostrtest.PubKey("alice")))
			require.Equal(t, tt.want, h.members())
			if len(tt.want) > 0 {
				requireSnapshots(h.Fixture, "hall")
				return
			}
			require.Equal(t, 1, h.Count(`SELECT count(*) FROM ingest.deleted_channels`))
			h.must("bob", nostr.KindCreateGroup, nostrtest.Tag("name", "Second"))
			requireSnapshots(h.Fixture, "hall")
			require.NotNil(t, stateEvent(h.Fixture, "hall", nostr.KindGroupRoles))
		})
	}
}

// Whoever leaves the community leaves its channels, and they do not lose their last owner with it.
func TestRemoveFromAll_UpdatesMemberLists(t *testing.T) {
	h := newHall(t)
	h.must("alice", nostr.KindPutUser, storetest.P("bob"))
	h.must("alice", nostr.KindPutUser, storetest.P("carol"), nostrtest.Tag("role", "admin"))
	h.must("alice", nostr.KindPutUser, storetest.P("dave"), nostrtest.Tag("role", "bot"))
	before := h.channelVersion()
	_, err := h.Directory.RemoveMember(t.Context(), h.Community, nostrtest.PubKey("alice"))
	require.NoError(t, err)
	require.Equal(t, rolesByKey("bob", "member", "carol", "owner", "dave", "bot"), h.members())
	require.Equal(t, before+1, h.channelVersion())
	requireSnapshots(h.Fixture, "hall")
	for _, name := range []string{"carol", "bob"} {
		_, err := h.Directory.RemoveMember(t.Context(), h.Community, nostrtest.PubKey(name))
		require.NoError(t, err)
	}
	require.Equal(t, rolesByKey("dave", "bot", "owner", "owner"), h.members(),
		"a bot inherits nothing: the owner of the community does")
	requireSnapshots(h.Fixture, "hall")

	for i := range channel.MaxInlineChannels + 2 {
		v, _ := h.Execute(h.Command(h.Community, "erin", nostr.KindCreateGroup,
			nostrtest.Channel("room-"+string(rune('a'+i)))))
		require.Equal(t, policy.Verdict{}, v)
	}
	_, err = h.Directory.RemoveMember(t.Context(), h.Community, nostrtest.PubKey("erin"))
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
	chat := func(author, content string) *policy.Candidate {
		return f.Candidate(author, nostrtest.Kind(9), nostrtest.Channel("private"), nostrtest.Content(content))
	}
	f.MustAccept(f.Candidate("alice", storetest.CreateGroup(nostrtest.Channel("private"), nostrtest.Tag("private"))...),
		chat("alice", "1"))
	_, err := f.Admin.Exec(t.Context(), `INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT community_id, id, sha256('bob'), 'member' FROM ingest.channels`)
	require.NoError(t, err)
	before := f.Count(`SELECT acl_version FROM ingest.channels WHERE h = 'private'`)
	_, err = f.Directory.RemoveMember(t.Context(), f.Community, nostrtest.PubKey("alice"))
	require.NoError(t, err)
	require.Equal(t, policy.NotChannelMember, f.Submit(chat("alice", "2")))
	require.Equal(t, before+1, f.Count(`SELECT acl_version FROM ingest.channels WHERE h = 'private'`))
}
