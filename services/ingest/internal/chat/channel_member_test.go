package chat_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestPutUser_AddsMembersAndChangesRoles(t *testing.T) {
	h := newChannelFixture(t)
	before := h.channelVersion()
	row := h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	alice, bob := nostrtest.PubKey("alice").String(), nostrtest.PubKey("bob").String()
	require.ElementsMatch(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "member_joined", "actor": alice, "target": bob}, ""},
		{nostr.KindMemberAdded, map[string]any{"type": "member_added", "channel_id": "hall", "actor": alice}, bob},
	}, emitted(t, row, nostr.KindSystemMessage, nostr.KindMemberAdded))
	require.Equal(t, before+1, h.channelVersion())
	for _, e := range storetest.Envelopes(row) {
		if e.GetHeader().GetChannel() != "" {
			require.Equal(t, before+1, e.GetHeader().GetChannelAclVersion())
		}
	}
	// Even a non-member can add members to an open channel.
	h.mustSend("outsider", nostr.KindPutUser, storetest.P("carol"), nostrtest.Tag("role", "bot"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("bob")) // no-op
	h.mustSend("alice", nostr.KindPutUser, storetest.P("dave"), nostrtest.Tag("role", "admin"))
	require.Equal(t, rolesByKey("alice", "owner", "bob", "member", "carol", "bot", "dave", "admin"), h.members())
	requireSnapshots(h.Fixture, "hall")

	admin, owner, guest := nostrtest.Tag("role", "admin"), nostrtest.Tag("role", "owner"), nostrtest.Tag("role", "guest")
	h.mustReject("only owners/admins may make others owners/admins", "bob", nostr.KindPutUser, storetest.P("eve"), admin)
	h.mustReject("only owners/admins may make others owners/admins", "eve", nostr.KindPutUser, storetest.P("eve"), owner)
	h.mustReject("only owners/admins may change an active member's role", "bob", nostr.KindPutUser,
		storetest.P("bob"), admin)
	h.mustReject("only owners may grant or revoke ownership", "dave", nostr.KindPutUser, storetest.P("dave"), owner)
	h.mustReject("cannot demote the last owner — transfer ownership first", "alice", nostr.KindPutUser,
		storetest.P("alice"), guest)
	h.mustReject("cannot demote the last owner — transfer ownership first", "dave", nostr.KindPutUser,
		storetest.P("alice"), guest)
	h.mustSend("dave", nostr.KindPutUser, storetest.P("bob"), guest)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), owner)
	h.mustReject("only owners may grant or revoke ownership", "dave", nostr.KindPutUser, storetest.P("alice"), guest)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("alice"), guest)
	require.Equal(t, rolesByKey("alice", "guest", "bob", "owner", "carol", "bot", "dave", "admin"), h.members())
	requireSnapshots(h.Fixture, "hall")

	h.Moderate(moderation.BanPubKey(nostrtest.PubKey("mallory")))
	h.mustReject("target is not a relay member", "bob", nostr.KindPutUser, storetest.P("mallory"))
}

func TestPutUser_PrivateChannel(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("admin"), nostrtest.Tag("role", "admin"))
	h.mustSend("admin", nostr.KindPutUser, storetest.P("bob"))
	h.mustReject("only owners/admins may make others owners/admins", "bob", nostr.KindPutUser, storetest.P("carol"),
		nostrtest.Tag("role", "admin"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("carol"), nostrtest.Tag("role", "guest"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("admin"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("bob"))
	h.mustReject("not a channel member", "eve", nostr.KindPutUser, storetest.P("eve"))
	h.mustReject("not a channel member", "eve", nostr.KindPutUser, storetest.P("bob"))
	require.Equal(t, rolesByKey("alice", "owner", "admin", "admin", "bob", "member", "carol", "guest"), h.members())
}

func TestPutUser_RequiresCommunityMembership(t *testing.T) {
	h := newChannelFixture(t)
	closed := h.NewCommunity("closed.example", api.AccessClosed)
	do := func(author string, kind nostr.Kind, opts ...nostrtest.Option) policy.Verdict {
		h.serial++
		return h.Submit(h.Command(closed, author, kind,
			append(opts, nostrtest.Channel("hall"), nostrtest.Tag("request", strconv.Itoa(h.serial)))...))
	}
	require.Equal(t, policy.Verdict{}, do("owner", nostr.KindCreateChannel))
	require.Equal(t, "target is not a relay member", do("owner", nostr.KindPutUser, storetest.P("bob")).Message)
	require.Equal(t, policy.NotMember, do("bob", nostr.KindJoinRequest))
	h.PutMember(closed, "bob", policy.RoleMember)
	require.Equal(t, policy.Verdict{}, do("owner", nostr.KindPutUser, storetest.P("bob")))
	require.Equal(t, rolesByKey("alice", "owner"), h.members(),
		"the other community's channel with this ID must be unchanged")
}

func TestRemoveUser_EnforcesRolesAndNotifies(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	for name, role := range map[string]string{
		"admin": "admin", "bob": "member", "carol": "member", "dave": "bot", "second": "owner",
	} {
		h.mustSend("alice", nostr.KindPutUser, storetest.P(name), nostrtest.Tag("role", role))
	}
	h.mustReject("actor not authorized", "bob", nostr.KindRemoveUser, storetest.P("carol"))
	h.mustReject("not a channel member", "eve", nostr.KindRemoveUser, storetest.P("carol"))
	h.mustReject("target is not an active member", "admin", nostr.KindRemoveUser, storetest.P("eve"))
	h.mustReject("only owners may grant or revoke ownership", "admin", nostr.KindRemoveUser, storetest.P("second"))
	h.mustSend("alice", nostr.KindRemoveUser, storetest.P("second"))
	h.mustReject("cannot remove the last owner", "admin", nostr.KindRemoveUser, storetest.P("alice"))
	h.mustReject("cannot remove the last owner", "alice", nostr.KindRemoveUser, storetest.P("alice"))
	h.mustReject("cannot remove the last owner", "alice", nostr.KindLeaveRequest)
	before := h.channelVersion()
	row := h.mustSend("admin", nostr.KindRemoveUser, storetest.P("bob"))
	require.Equal(t, before+1, h.channelVersion())
	admin, bob, carol := nostrtest.PubKey("admin").String(), nostrtest.PubKey("bob").String(),
		nostrtest.PubKey("carol").String()
	require.ElementsMatch(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "member_removed", "actor": admin, "target": bob}, ""},
		{nostr.KindMemberRemoved, map[string]any{"type": "member_removed", "channel_id": "hall", "actor": admin}, bob},
	}, emitted(t, row, nostr.KindSystemMessage, nostr.KindMemberRemoved))

	row = h.mustSend("carol", nostr.KindLeaveRequest)
	require.ElementsMatch(t, []emittedEvent{
		{nostr.KindSystemMessage, map[string]any{"type": "member_left", "actor": carol, "target": carol}, ""},
		{nostr.KindMemberRemoved, map[string]any{"type": "member_removed", "channel_id": "hall", "actor": carol}, carol},
	}, emitted(t, row, nostr.KindSystemMessage, nostr.KindMemberRemoved))
	// NIP-29 clients rely on the relay-signed kind 9001.
	require.Equal(t, []emittedEvent{{nostr.KindRemoveUser, nil, carol}}, emitted(t, row, nostr.KindRemoveUser))
	h.mustSend("dave", nostr.KindRemoveUser, storetest.P("dave"))
	h.mustReject("not a channel member", "carol", nostr.KindLeaveRequest)
	require.Equal(t, rolesByKey("alice", "owner", "admin", "admin"), h.members())
	requireSnapshots(h.Fixture, "hall")
}

func TestJoin_AdmitsOnlyToOpenChannels(t *testing.T) {
	h := newChannelFixture(t)
	row := h.mustSend("bob", nostr.KindJoinRequest)
	bob := nostrtest.PubKey("bob").String()
	require.Len(t, emitted(t, row, nostr.KindPutUser, nostr.KindSystemMessage, nostr.KindMemberAdded), 3)
	require.Equal(t, []emittedEvent{{nostr.KindPutUser, nil, bob}}, emitted(t, row, nostr.KindPutUser))
	v, _ := h.send("bob", nostr.KindJoinRequest)
	require.Equal(t, channel.AlreadyMember, v)
	requireSnapshots(h.Fixture, "hall")

	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("visibility", "private"))
	v, _ = h.send("carol", nostr.KindJoinRequest)
	require.Equal(t, channel.JoinDenied, v)
	v = h.Submit(h.Command(h.Community, "carol", nostr.KindJoinRequest, nostrtest.Channel("elsewhere")))
	require.Equal(t, channel.JoinDenied, v)
}
