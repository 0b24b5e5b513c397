package chat_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// manages reports whether a user has a power that only an owner has. It changes nothing in the end.
func (h *channelFixture) manages(user string) bool {
	h.T.Helper()
	v, _ := h.send(user, nostr.KindPutUser, storetest.P("heir"), nostrtest.Tag("role", "owner"))
	h.Exec(`DELETE FROM ingest.channel_members WHERE community_id = $1 AND pubkey = $2`, storetest.Key("heir"))
	return v.Accepted()
}

func TestLeaving_NeitherDeletesNorHandsOverAChannel(t *testing.T) {
	alice := nostrtest.PubKey("alice")
	for name, others := range map[string][]string{
		"nobody remains":             nil,
		"guests and programs remain": {"bot", "bot", "visitor", "guest", "gus", "member", "agent", "member"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newChannelFixture(t, nostrtest.Tag("private"))
			h.PutMember(h.Community, "gus", policy.RoleGuest)
			require.NoError(t, h.Attest(h.Community, "agent", "owner", time.Time{}))
			for pair := range slices.Chunk(others, 2) {
				h.mustSend("alice", nostr.KindPutUser, storetest.P(pair[0]), nostrtest.Tag("role", pair[1]))
			}
			before := h.members()
			h.Moderate(moderation.BanPubKey(alice))
			require.Equal(t, before, h.members())
			require.Equal(t, rolesByKey(others...), h.ChannelMembers("hall"))
			h.Moderate(moderation.UnbanPubKey(alice))
			requireSnapshots(h.Fixture, "hall")

			h.Moderate(moderation.UnallowPubKey(alice))
			require.Equal(t, rolesByKey(others...), h.members())
			requireSnapshots(h.Fixture, "hall")
			for _, user := range []string{"owner", "bot", "visitor", "gus", "agent"} {
				require.False(t, h.manages(user), user)
			}
		})
	}
}

func TestStandIn_IsAnAdminOrElseAMember(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	h.PutMember(h.Community, "gus", policy.RoleGuest)
	for user, role := range map[string]string{"bob": "member", "carol": "admin", "gus": "admin"} {
		h.mustSend("alice", nostr.KindPutUser, storetest.P(user), nostrtest.Tag("role", role))
	}
	before := h.members()
	managers := func() []string {
		return slices.DeleteFunc([]string{"bob", "carol", "gus"}, func(user string) bool { return !h.manages(user) })
	}
	h.Exec(`INSERT INTO ingest.leases (community_id, pubkey) VALUES ($1, $2)`, storetest.Key("alice"))
	require.Empty(t, managers(), "the owner only needs to sign in")
	h.Moderate(moderation.BanPubKey(nostrtest.PubKey("alice")))
	require.Empty(t, managers(), "the owner's ban can be lifted")
	require.Equal(t, before, h.members())
	h.Moderate(moderation.UnallowPubKey(nostrtest.PubKey("alice")))
	require.Equal(t, []string{"carol"}, managers())
	h.Moderate(moderation.BanPubKey(nostrtest.PubKey("carol")))
	require.Empty(t, managers(), "the admin's ban can be lifted")
	h.Moderate(moderation.UnallowPubKey(nostrtest.PubKey("carol")))
	require.Equal(t, []string{"bob"}, managers())
}

func TestStandIn_WaitsForTheAgentOfABannedPerson(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	require.NoError(t, h.Attest(h.Community, "alice", "carol", time.Time{}))
	h.Moderate(moderation.BanPubKey(nostrtest.PubKey("carol")))
	require.False(t, h.manages("bob"))
	h.Moderate(moderation.UnallowPubKey(nostrtest.PubKey("carol")))
	require.True(t, h.manages("bob"))
}

func TestRemoveUser_TreatsABannedMemberByTheirRole(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	for user, role := range map[string]string{"bob": "owner", "erin": "owner", "carol": "admin", "dave": "member"} {
		h.mustSend("alice", nostr.KindPutUser, storetest.P(user), nostrtest.Tag("role", role))
	}
	for _, user := range []string{"alice", "dave", "erin"} {
		h.Moderate(moderation.BanPubKey(nostrtest.PubKey(user)))
	}
	h.mustReject("only owners may grant or revoke ownership", "carol", nostr.KindRemoveUser, storetest.P("alice"))
	h.mustReject("target is not a relay member",
		"bob", nostr.KindPutUser, storetest.P("dave"), nostrtest.Tag("role", "owner"))
	h.mustSend("carol", nostr.KindRemoveUser, storetest.P("dave"))
	h.mustSend("bob", nostr.KindRemoveUser, storetest.P("alice"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("erin"), nostrtest.Tag("role", "member"))
	require.Equal(t, rolesByKey("bob", "owner", "carol", "admin", "erin", "member"), h.members())
}

func TestEdit_MakingAChannelPrivateKeepsOnlyBannedOwners(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("carol"), nostrtest.Tag("role", "admin"))
	h.Moderate(moderation.BanPubKey(nostrtest.PubKey("alice")))
	h.Moderate(moderation.BanPubKey(nostrtest.PubKey("bob")))
	h.mustSend("carol", nostr.KindEditMetadata, nostrtest.Tag("visibility", "private"))
	require.Equal(t, rolesByKey("alice", "owner", "carol", "admin"), h.members())
}

func TestStandIn_IsNobodyWhoMerelyJoinsAnOpenChannel(t *testing.T) {
	h := newChannelFixture(t)
	h.Moderate(moderation.UnallowPubKey(nostrtest.PubKey("alice")))
	h.mustSend("stranger", nostr.KindJoinRequest)
	require.False(t, h.manages("stranger"))
	require.True(t, h.manages("owner"))
}

func TestRemoveFromAll_UpdatesMemberLists(t *testing.T) {
	h := newChannelFixture(t)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("carol"), nostrtest.Tag("role", "admin"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("dave"), nostrtest.Tag("role", "bot"))
	before := h.channelVersion()
	_, err := h.Communities.RemoveMember(t.Context(), h.Community, nostrtest.PubKey("alice"))
	require.NoError(t, err)
	require.Equal(t, rolesByKey("bob", "member", "carol", "admin", "dave", "bot"), h.members())
	require.Equal(t, before+1, h.channelVersion())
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

func TestRemoveFromAll_DefersTheListsThatExceedItsBudget(t *testing.T) {
	f := storetest.New(t).WithKey()
	for i := range channel.MaxInlineChannels {
		f.MustSend("erin", nostr.KindCreateChannel, "room-"+strconv.Itoa(i))
	}
	f.AddMembers(policy.MaxInlineMembers-2, "member")
	_, err := f.Communities.RemoveMember(t.Context(), f.Community, nostrtest.PubKey("erin"))
	require.NoError(t, err)
	require.Positive(t, pendingLists(f))
	require.Less(t, pendingLists(f), channel.MaxInlineChannels)
}

func TestDeleteOwnerless_RefusesAMissingChannel(t *testing.T) {
	f := storetest.New(t)
	_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		return channel.DeleteOwnerless(t.Context(), tx, "missing")
	})
	require.Equal(t, fault.NotFound, fault.ReasonOf(err))
}
