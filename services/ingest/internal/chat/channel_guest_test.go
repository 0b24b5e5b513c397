package chat_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// These tests are about guests of the community, who can have any role in a channel.

func TestGuestOwner_CannotLetOthersIn(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("closed"))
	h.PutMember(h.Community, "alice", policy.RoleGuest)
	denied := policy.NotForGuests.Message
	h.mustReject(denied, "alice", nostr.KindPutUser, storetest.P("bob"))
	h.mustReject(denied, "alice", nostr.KindCreateInvite, nostrtest.Tag("code", "a-long-enough-code"))
	h.mustReject(denied, "alice", nostr.KindEditMetadata, nostrtest.Tag("open"))
	h.mustSend("alice", nostr.KindEditMetadata, nostrtest.Tag("private"))
	h.mustReject(denied, "alice", nostr.KindEditMetadata, nostrtest.Tag("public"))
}

func TestGuestOwner_CanHandOverAndLeave(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"))
	h.PutMember(h.Community, "alice", policy.RoleGuest)
	h.mustSend("alice", nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "owner"))
	h.mustSend("alice", nostr.KindLeaveRequest)
	require.Equal(t, rolesByKey("bob", "owner"), h.members())
}

func TestNewGuest_InvitesStopWorking(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	code := nostrtest.Tag("code", "a-long-enough-code")
	h.mustSend("alice", nostr.KindCreateInvite, code)
	h.PutMember(h.Community, "alice", policy.RoleGuest)
	h.mustReject("channel not found or invite code required", "bob", nostr.KindJoinRequest, code)
}

// Kind 9030 reserves space for only one member list, however many channels the agents leave.
func TestNewGuest_AgentsLeaveManyChannels(t *testing.T) {
	f := storetest.New(t).WithKey()
	require.NoError(t, f.Attest(f.Community, "bot", "alice", time.Time{}))
	for i := range 16 {
		h := "hall" + strconv.Itoa(i)
		f.CreateChannel(h)
		require.True(t, f.Submit(f.Command(f.Community, "bot", nostr.KindJoinRequest, nostrtest.Channel(h))).Accepted())
	}
	f.AddMembers(policy.MaxInlineMembers-2, "member")
	revocations := f.RecordRevocations()

	v, row := f.Execute(f.Command(f.Community, "owner", nostr.KindRelayAddMember,
		storetest.P("alice"), nostrtest.Tag("role", "guest")))
	require.Equal(t, policy.Verdict{}, v)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channel_members WHERE pubkey = $1`, storetest.Key("bot")))
	require.Contains(t, *revocations, txn.Revocation{
		Community: f.Community, PubKey: new(nostrtest.PubKey("bot")), ACLVersion: f.ACLVersion(f.Community),
	})
	require.Zero(t, f.CountPublished(row, nostr.KindChannelMembers))
	f.MakeListsDue()
	require.Positive(t, f.SignLists())
}
