package chat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func asRole(role string) nostrtest.Option { return nostrtest.Tag("role", role) }

// newAgentFixture returns a private channel in which bob has the role. His agents "bot" and "twin"
// are not members yet.
func newAgentFixture(t *testing.T, role string) *channelFixture {
	t.Helper()
	h := newChannelFixture(t, nostrtest.Tag("private"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), asRole(role))
	require.NoError(t, h.Attest(h.Community, "bot", "bob", time.Time{}))
	require.NoError(t, h.Attest(h.Community, "twin", "bob", time.Time{}))
	return h
}

func (h *channelFixture) roleOf(name string) string {
	return h.members()[nostrtest.PubKey(name).String()]
}

func TestAgent_LeavesWithOwnerWhoBroughtIt(t *testing.T) {
	for name, depart := range map[string]func(*channelFixture){
		"removed": func(h *channelFixture) { h.mustSend("alice", nostr.KindRemoveUser, storetest.P("bob")) },
		"left":    func(h *channelFixture) { h.mustSend("bob", nostr.KindLeaveRequest) },
		"removed from the community": func(h *channelFixture) {
			h.MustAccept(h.Command(h.Community, "owner", nostr.KindRelayRemoveMember, storetest.P("bob")))
		},
		"vanished": func(h *channelFixture) {
			h.MustAccept(h.Command(h.Community, "bob", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newAgentFixture(t, "member")
			h.PutMember(h.Community, "bob", policy.RoleMember)
			h.PutMember(h.Community, "bot", policy.RoleMember) // its own membership does not keep it
			h.mustSend("bob", nostr.KindPutUser, storetest.P("bot"))
			h.mustSend("bot", nostr.KindPutUser, storetest.P("twin"))
			before := h.channelVersion()
			depart(h)
			require.Empty(t, h.roleOf("bot"))
			require.Empty(t, h.roleOf("twin"))
			require.Greater(t, h.channelVersion(), before)
		})
	}
}

func TestAgent_LeavesWithOwnerAfterLateAttestation(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("bot"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("carol"))
	require.NoError(t, h.Attest(h.Community, "bot", "bob", time.Time{}))
	h.mustSend("alice", nostr.KindRemoveUser, storetest.P("bob"))
	require.Equal(t, rolesByKey("alice", "owner", "carol", "member"), h.members())
	requireSnapshots(h.Fixture, "hall")
}

func TestAgent_LeavesWithOwnerAfterJoiningItself(t *testing.T) {
	h := newAgentFixture(t, "member")
	code := nostrtest.Tag("code", "open sesame")
	h.mustSend("alice", nostr.KindCreateInvite, code)
	h.mustSend("bot", nostr.KindJoinRequest, code)
	h.mustSend("alice", nostr.KindRemoveUser, storetest.P("bob"))
	require.Empty(t, h.roleOf("bot"))
}

func TestRemoveUser_NamesAgentsThatOthersAdded(t *testing.T) {
	h := newAgentFixture(t, "member")
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bot"))
	v, _ := h.send("alice", nostr.KindRemoveUser, storetest.P("bob"))
	require.Equal(t, `response:{"remaining_agents":["`+nostrtest.PubKey("bot").String()+`"]}`, v.Message)
	require.Equal(t, "member", h.roleOf("bot"))
}

func TestAgent_IsDemotedWithOwner(t *testing.T) {
	h := newAgentFixture(t, "admin")
	h.mustSend("bob", nostr.KindPutUser, storetest.P("bot"), asRole("admin"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("twin"), asRole("bot"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), asRole("member"))
	require.Equal(t, rolesByKey("alice", "owner", "bob", "member", "bot", "member", "twin", "bot"), h.members())
	requireSnapshots(h.Fixture, "hall")
}

func TestAgent_LosesInvitesWhenOwnerIsDemoted(t *testing.T) {
	h := newAgentFixture(t, "admin")
	h.mustSend("bob", nostr.KindPutUser, storetest.P("bot"), asRole("admin"))
	h.mustSend("bot", nostr.KindCreateInvite, nostrtest.Tag("code", "open sesame"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), asRole("member"))
	require.Zero(t, h.Count(`SELECT count(*) FROM ingest.channel_invites`))
}

func TestAgent_CannotBePromotedAboveOwner(t *testing.T) {
	h := newAgentFixture(t, "member")
	h.mustSend("bob", nostr.KindPutUser, storetest.P("bot"))
	v, _ := h.send("alice", nostr.KindPutUser, storetest.P("bot"), asRole("admin"))
	require.Contains(t, v.Message, "higher role than the owner who brought it")
}

func TestAgent_JoinsWithAtMostOwnersRole(t *testing.T) {
	h := newAgentFixture(t, "guest")
	code := nostrtest.Tag("code", "open sesame")
	h.mustSend("alice", nostr.KindCreateInvite, code)
	h.mustSend("bot", nostr.KindJoinRequest, code)
	require.Equal(t, "guest", h.roleOf("bot"))
}

func TestAgent_DoesNotLetLastOwnerStepDown(t *testing.T) {
	h := newAgentFixture(t, "owner")
	h.mustSend("bob", nostr.KindPutUser, storetest.P("bot"), asRole("owner"))
	h.mustSend("alice", nostr.KindLeaveRequest)
	h.mustReject("cannot remove the last owner", "bob", nostr.KindLeaveRequest)
	h.mustReject("cannot demote the last owner — transfer ownership first",
		"bob", nostr.KindPutUser, storetest.P("bob"), asRole("member"))
}

func TestPutUser_GuestAddsNobody(t *testing.T) {
	h := newAgentFixture(t, "guest")
	for _, role := range []string{"member", "bot", "guest"} {
		h.mustReject("guests cannot add members", "bob", nostr.KindPutUser, storetest.P("bot"), asRole(role))
	}
}

func TestPutUser_BotCannotGrantMemberRole(t *testing.T) {
	h := newAgentFixture(t, "bot")
	h.mustReject("a bot can add only bots and guests to this channel", "bob", nostr.KindPutUser, storetest.P("carol"))
	h.mustSend("bob", nostr.KindPutUser, storetest.P("carol"), asRole("bot"))
}

func TestVanish_AnnouncesThatAgentsHaveLeft(t *testing.T) {
	h := newAgentFixture(t, "member")
	h.mustSend("bob", nostr.KindPutUser, storetest.P("bot"))
	version := h.ACLVersion(h.Community)
	h.MustSend("bob", nostr.KindVanish, "", nostrtest.Tag("relay", "ALL_RELAYS"))
	require.Greater(t, h.ACLVersion(h.Community), version)
}
