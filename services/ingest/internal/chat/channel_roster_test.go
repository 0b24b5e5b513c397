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
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// change calls fn for the channel under the community lock.
func (h *channelFixture) change(fn func(*txn.Tx, *channel.Channel) error) {
	h.T.Helper()
	_, err := h.Events.Modify(h.T.Context(), h.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		ch, err := channel.Load(h.T.Context(), tx, "hall", nostr.PubKey{})
		if err != nil {
			return err
		}
		return fn(tx, ch)
	})
	require.NoError(h.T, err)
}

func TestRoster_AgentsAndInvitesFollowTheMember(t *testing.T) {
	h := newChannelFixture(t)
	bob := nostrtest.PubKey("bob")
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "admin"))
	_, err := h.Admin.Exec(t.Context(), `INSERT INTO ingest.agents (community_id, pubkey, owner) VALUES ($1, $2, $3)`,
		h.Community, storetest.Key("agent"), bob[:])
	require.NoError(t, err)
	h.mustSend("bob", nostr.KindPutUser, storetest.P("agent"), nostrtest.Tag("role", "admin"))
	for _, name := range []string{"bob", "agent"} {
		h.mustSend(name, nostr.KindCreateInvite, nostrtest.Tag("code", "code of "+name))
	}
	before := h.channelVersion()

	h.change(func(tx *txn.Tx, ch *channel.Channel) error {
		return channel.Set(t.Context(), tx, ch, "import", channel.Member{Key: bob, Role: channel.RoleGuest})
	})
	require.Equal(t, rolesByKey("alice", "owner", "bob", "guest", "agent", "guest"), h.members())
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.channel_invites`))

	h.change(func(tx *txn.Tx, ch *channel.Channel) error {
		_, err := channel.Remove(t.Context(), tx, ch, "import", bob)
		return err
	})
	require.Equal(t, rolesByKey("alice", "owner"), h.members())
	require.Equal(t, before+2, h.channelVersion())
	require.Equal(t, 1, pendingLists(h.Fixture))
}

func TestAdd_KeepsExistingMembers(t *testing.T) {
	h := newChannelFixture(t)
	bob := nostrtest.PubKey("bob")
	h.change(func(tx *txn.Tx, ch *channel.Channel) error {
		added, err := channel.Add(t.Context(), tx, ch, "group",
			channel.Member{Key: nostrtest.PubKey("alice"), Role: channel.RoleMember},
			channel.Member{Key: bob, Role: channel.RoleMember})
		require.Equal(t, []nostr.PubKey{bob}, added)
		return err
	})
	require.Equal(t, rolesByKey("alice", "owner", "bob", "member"), h.members())
}

func TestRoster_NamesAllKeysOfAVersionOnce(t *testing.T) {
	h := newChannelFixture(t)
	before := h.channelVersion()
	published := h.mustSend("alice", nostr.KindPutUser, pTags("bob", "carol")...)
	changes := published[h.Community].GetAccessChanges()
	require.Len(t, changes, 1)
	require.Equal(t, before+1, changes[0].GetAclVersion())
	require.Equal(t, [][]byte{storetest.Key("bob"), storetest.Key("carol")}, changes[0].GetPubkeys())
}

func TestMemberCount_FollowsEveryChange(t *testing.T) {
	h := newChannelFixture(t)
	count := func() int { return h.Count(`SELECT member_count - unlisted_count FROM ingest.channels`) }
	h.AddMembers(3, "member")
	require.Equal(t, 4, count())
	_, err := h.Admin.Exec(t.Context(), `UPDATE ingest.channels SET member_count = NULL`) // as after an upgrade
	require.NoError(t, err)
	h.mustSend("bob", nostr.KindJoinRequest)
	require.Equal(t, 5, count())
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "admin"))
	require.Equal(t, 5, count())
	h.Moderate(moderation.BanPubKey(nostrtest.PubKey("bob")))
	require.Equal(t, 4, count())
	h.Moderate(moderation.UnallowPubKey(nostrtest.PubKey("bob")))
	require.Equal(t, 4, count())
}

func TestMemberLists_AreSignedOnlyWhenTheListedPartChanges(t *testing.T) {
	h := newChannelFixture(t)
	join := func(name string) {
		h.PutMember(h.Community, name, policy.RoleMember)
		h.mustSend(name, nostr.KindJoinRequest)
	}
	ban := func(name string) { h.Moderate(moderation.BanPubKey(nostrtest.PubKey(name))) }
	signed := func() int {
		h.MakeListsDue()
		return h.SignLists()
	}
	join("early")
	h.AddMembers(2600, "member")
	join("bob")
	require.Equal(t, 2, signed())

	join("carol")
	h.mustSend("alice", nostr.KindPutUser, storetest.P("carol"), nostrtest.Tag("role", "guest"))
	ban("carol")
	require.Zero(t, signed())

	ban("early")
	require.Equal(t, 2, signed())
	for _, role := range []string{"admin", "member"} {
		h.PutMember(h.Community, "bob", policy.Role(role))
		h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", role))
		require.Equal(t, 2, signed(), role)
	}
}
