package admin_test

import (
	"fmt"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestSanction_RequiresHigherRole(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	soon := storetest.Expiration(time.Now().Add(time.Hour))
	for _, kind := range []nostr.Kind{nostr.KindBan, nostr.KindTimeout, nostr.KindUnban} {
		for _, c := range []struct {
			by, against string
			want        policy.Verdict
		}{
			{"bob", "carol", moderation.ModeratorsOnly},
			{"bob", "bob", moderation.ModeratorsOnly},
			{"admin", "owner", moderation.OwnerProtected},
			{"admin", "second", moderation.AdminProtected},
			{"admin", "admin", moderation.AdminProtected},
			{"owner", "owner", moderation.OwnerProtected},
		} {
			v := f.Submit(f.Command(closed, c.by, kind, storetest.P(c.against), soon))
			require.Equal(t, c.want, v, "kind %d: %s against %s", kind, c.by, c.against)
		}
	}
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.moderation_actions`), "rejected commands must not be logged")
	for _, name := range []string{"bob", "second"} {
		v := f.Submit(f.Command(closed, "owner", nostr.KindBan, storetest.P(name)))
		require.Equal(t, policy.Verdict{}, v)
	}
	v := f.Submit(f.Command(f.Community, "admin", nostr.KindBan, storetest.P("bob")))
	require.Equal(t, moderation.ModeratorsOnly, v, "roles are per community")
}

// The relay is the author of every workflow's and incoming webhook's messages.
func TestSanction_SparesRelay(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	relay := storetest.P("relay")
	soon := storetest.Expiration(time.Now().Add(time.Hour))
	for _, kind := range []nostr.Kind{nostr.KindBan, nostr.KindTimeout} {
		require.Equal(t, moderation.RelayProtected, f.Submit(f.Command(closed, "owner", kind, relay, soon)), kind)
	}
	report := f.ValidatedEventIn(closed, "carol", nostrtest.Kind(nostr.KindReport), relay)
	f.MustAccept(report)
	for _, action := range []string{"ban", "timeout"} {
		v := f.Submit(f.Command(closed, "owner", nostr.KindResolveReport, nostrtest.Tag("report", storetest.HexID(report)),
			nostrtest.Tag("status", "resolved"), nostrtest.Tag("action", action)))
		require.Equal(t, moderation.RelayProtected, v, action)
	}
	_, err := f.Moderation.Moderate(t.Context(), moderation.Request{Community: closed, Actor: nostrtest.PubKey("owner")},
		moderation.BanPubKey(nostrtest.PubKey("relay")))
	require.ErrorContains(t, err, moderation.RelayProtected.Message)
	require.Equal(t, policy.Verdict{}, f.Submit(f.Command(closed, "owner", nostr.KindUnban, relay)),
		"an earlier ban can still be lifted")
}

func TestSanction_CannotReachModeratorThroughOwner(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "enrolled", "bob", time.Time{}))
	for role, want := range map[policy.Role]policy.Verdict{
		policy.RoleAdmin: moderation.AdminProtected, policy.RoleOwner: moderation.OwnerProtected,
	} {
		f.PutMember(closed, "enrolled", role)
		for _, kind := range []nostr.Kind{nostr.KindBan, nostr.KindTimeout} {
			until := nostrtest.Tag("expiration", strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10))
			v := f.Submit(f.Command(closed, "admin", kind, storetest.P("bob"), until))
			require.Equal(t, want, v, "%s %d", role, kind)
		}
		require.NotEqual(t, policy.Banned, f.Submit(f.ValidatedEventIn(closed, "enrolled")))
	}
}

// An admin bans an agent's owner while the agent is being promoted. The second command must be
// rejected in either order, so that no admin ends up banned.
func TestBan_SerializesWithPromotion(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	stores := []*storetest.Fixture{f.Replica(), f.Replica()}
	wants := [][]policy.Verdict{{{}, membership.TargetBanned}, {moderation.AdminProtected, {}}}
	for round := range 4 {
		f.ModerateIn(closed, moderation.UnbanPubKey(nostrtest.PubKey("bob")))
		f.PutMember(closed, "bob", policy.RoleMember)
		f.PutMember(closed, "bot", policy.RoleMember)
		again := nostrtest.Tag("request", strconv.Itoa(round))
		commands := []*policy.ValidatedEvent{
			f.Command(closed, "admin", nostr.KindBan, storetest.P("bob"), again),
			f.Command(closed, "owner", nostr.KindRelayChangeRole, storetest.P("bot"), nostrtest.Tag("role", "admin"), again),
		}
		first := round % 2
		verdicts := make([]policy.Verdict, len(commands))
		var group errgroup.Group
		release := f.HoldLock(closed)
		for waiting, which := range []int{first, 1 - first} {
			group.Go(func() error {
				result, err := stores[which].Events.Commit(t.Context(), commands[which:which+1])
				if err == nil {
					verdicts[which] = result.Verdicts[0]
				}
				return err
			})
			f.AwaitWaiters(waiting + 1)
		}
		release()
		require.NoError(t, group.Wait())
		require.Equal(t, wants[first], verdicts)
	}
}

func TestBan_RevokesAndLogs(t *testing.T) {
	f := storetest.New(t)
	revocations, closed := f.RecordRevocations(), f.NewClosedCommunity()
	version := f.ACLVersion(closed)
	ban := f.Command(closed, "admin", nostr.KindBan, storetest.P("bob"), nostrtest.Tag("reason", "rude"))
	v := f.Submit(ban)
	require.Equal(t, policy.Verdict{}, v)
	bob := nostrtest.PubKey("bob")
	require.Equal(t, []txn.Revocation{{Community: closed, PubKey: &bob, ACLVersion: version + 1}}, *revocations)
	require.Equal(t, policy.Banned, f.Submit(f.ValidatedEventIn(closed, "bob")))
	require.Equal(t, 1, f.Count(`
SELECT count(*) FROM ingest.moderation_actions
WHERE community_id = $1 AND action = 'ban' AND actor = $2 AND command_id = $3 AND pubkey = $4 AND reason = 'rude'
    AND expires_at IS NULL`,
		closed, storetest.Key("admin"), ban.Event.ID[:], bob[:]))

	v = f.Submit(ban)
	require.Equal(t, policy.Processed, v)
	require.Len(t, *revocations, 1)

	// Adding a member does not lift a ban. Only NIP-86 allowpubkey does both.
	v = f.Submit(f.WithKey().Command(closed, "admin", nostr.KindRelayAddMember, storetest.P("bob")))
	require.Equal(t, membership.TargetBanned, v)
	_, err := f.Communities.PutMember(t.Context(), closed, bob, policy.RoleMember)
	require.ErrorIs(t, err, membership.ErrBanned)
	f.ModerateIn(closed, moderation.AllowPubKey(bob))
	f.MustAccept(f.ValidatedEventIn(closed, "bob"))

	f.MustAccept(f.Command(closed, "admin", nostr.KindBan, storetest.P("bob")))
	f.MustAccept(f.Command(closed, "admin", nostr.KindUnban, storetest.P("bob")))
	f.MustAccept(f.ValidatedEventIn(closed, "bob", nostrtest.Content("again")))
}

func TestBan_KeepsMemberships(t *testing.T) {
	f := storetest.New(t).WithKey()
	bob := nostrtest.PubKey("bob")
	send := func(user string, kind nostr.Kind, h string, tags ...nostrtest.Option) {
		f.MustAccept(f.Command(f.Community, user, kind, append(tags, nostrtest.Tag("h", h))...))
	}
	access := func() (list string) {
		require.NoError(t, f.Admin.QueryRow(t.Context(), `
SELECT concat_ws(' ', (SELECT role FROM ingest.community_members WHERE pubkey = $1),
    (SELECT string_agg(c.h || ':' || m.role, ' ' ORDER BY c.h) FROM ingest.channel_members m
        JOIN ingest.channels c ON c.id = m.channel_id WHERE m.pubkey = $1))`, bob[:]).Scan(&list))
		return list
	}
	f.PutMember(f.Community, "bob", policy.RoleAdmin)
	for h, visibility := range map[string]string{"kept": "private", "deleted": "private"} {
		send("alice", nostr.KindCreateChannel, h, nostrtest.Tag("name", h), nostrtest.Tag("visibility", visibility))
		send("alice", nostr.KindPutUser, h, storetest.P("bob"), nostrtest.Tag("role", "owner"))
	}
	f.Moderate(moderation.BanPubKey(bob))
	f.Moderate(moderation.BanPubKey(bob))
	require.Equal(t, "admin deleted:owner kept:owner", access())
	require.NotContains(t, f.MemberList(f.Community), bob.String())
	send("alice", nostr.KindDeleteChannel, "deleted")
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindUnban, storetest.P("bob")))
	require.Equal(t, "admin kept:owner", access())
	require.Contains(t, f.MemberList(f.Community), bob.String())

	f.PutMember(f.Community, "bob", policy.RoleGuest)
	f.Moderate(moderation.BanPubKey(bob))
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.banned_pubkeys SET expires_at = now()`)
	require.NoError(t, err)
	_, err = f.Moderation.ExpireBans(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, "guest kept:owner", access())

	f.Moderate(moderation.BanPubKey(bob))
	f.Moderate(moderation.UnallowPubKey(bob))
	f.Moderate(moderation.UnbanPubKey(bob))
	require.Empty(t, access(), "a removal during the ban must last")
}

func TestBan_OfAnAdminEndsOnlyByAnOwner(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	f.PutMember(closed, "bot", policy.RoleAdmin)
	soon := storetest.Expiration(time.Now().Add(time.Minute))
	for _, name := range []string{"second", "bob"} { // Bob's agent is an admin
		key := nostrtest.PubKey(name)
		f.ModerateIn(closed, moderation.BanPubKey(key))
		for _, kind := range []nostr.Kind{nostr.KindUnban, nostr.KindBan} {
			require.Equal(t, moderation.AdminProtected, f.Submit(f.Command(closed, "admin", kind, storetest.P(name), soon)))
		}
		for _, change := range []moderation.Change{moderation.UnbanPubKey(key), moderation.AllowPubKey(key)} {
			request := moderation.Request{Community: closed, Actor: nostrtest.PubKey("admin")}
			_, err := f.Moderation.Moderate(t.Context(), request, change)
			require.ErrorContains(t, err, moderation.AdminProtected.Message)
		}
		f.ModerateIn(closed, moderation.UnbanPubKey(key))
		f.MustAccept(f.ValidatedEventIn(closed, name))
	}
}

// The ban ends the attestation, so another member could attest the key and let Bob read through it.
func TestBan_RemovesProvisionalAgentsFromChannels(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.CreateChannel("hall", nostrtest.Tag("private"))
	f.MustSend("owner", nostr.KindPutUser, "hall", storetest.P("bot"))
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	f.Exec(`UPDATE ingest.agents SET provisional = true WHERE community_id = $1`)
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("bob")))
	require.Equal(t, policy.NotChannelMember, f.Submit(f.Chat("bot", "hall", "hello")))
}

func TestBan_EndsTheCodesOfTheUsersChannels(t *testing.T) {
	f := storetest.New(t).WithKey()
	code := nostrtest.Tag("code", "a-long-enough-code")
	for _, h := range []string{"hall", "other"} {
		f.CreateChannel(h, nostrtest.Tag("private"))
		f.MustSend("owner", nostr.KindCreateInvite, h, code)
	}
	f.MustSend("bob", nostr.KindJoinRequest, "hall", code)
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("bob")))
	require.False(t, f.Send("bob's next key", nostr.KindJoinRequest, "hall", code).Accepted())
	f.MustSend("carol", nostr.KindJoinRequest, "other", code)
}

func TestBan_Expires(t *testing.T) {
	f := storetest.New(t)
	v := f.Submit(f.Command(f.Community, "owner", nostr.KindBan, storetest.P("bob"),
		storetest.Expiration(time.Now().Add(time.Hour))))
	require.Equal(t, policy.Verdict{}, v)
	require.Equal(t, policy.Banned, f.Submit(f.ValidatedEvent("bob")))
	n, err := f.Moderation.ExpireBans(t.Context(), 10)
	require.NoError(t, err)
	require.Zero(t, n)

	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.banned_pubkeys SET expires_at = now()`)
	require.NoError(t, err)
	f.MustAccept(f.ValidatedEvent("bob"))
	version := f.ACLVersion(f.Community)
	for _, want := range []int{1, 0} {
		n, err = f.Moderation.ExpireBans(t.Context(), 10)
		require.NoError(t, err)
		require.Equal(t, want, n)
		require.Equal(t, version+1, f.ACLVersion(f.Community))
	}
}

func TestExpireBans_ContinuesAfterMovingCommunity(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	for _, community := range []tenant.ID{f.Community, closed} {
		f.ModerateIn(community, moderation.BanPubKey(nostrtest.PubKey("bob")))
		_, err := f.Admin.Exec(t.Context(),
			`UPDATE ingest.banned_pubkeys SET expires_at = now() WHERE community_id = $1`, community)
		require.NoError(t, err)
	}
	f.Seal(f.Community)
	_, err := f.Moderation.ExpireBans(t.Context(), 10)
	require.ErrorContains(t, err, "moving")
	f.MustAccept(f.ValidatedEventIn(closed, "bob"))
}

func TestTimeout_BlocksWritesUntilLifted(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed, end := f.NewClosedCommunity(), time.Now().Add(time.Hour)
	v := f.Submit(f.Command(closed, "admin", nostr.KindTimeout, storetest.P("bob"), storetest.Expiration(end)))
	require.Equal(t, policy.Verdict{}, v)
	timedOut := policy.TimedOut(end.Unix())
	require.Equal(t, fmt.Sprintf("you are timed out until %d", end.Unix()), timedOut.Message)
	require.Equal(t, timedOut, f.Submit(f.ValidatedEventIn(closed, "bob")))
	leave := f.Command(closed, "bob", nostr.KindRelayLeaveRequest, nostrtest.Tag("-"))
	require.Equal(t, timedOut, f.Submit(leave))
	typing := f.ValidatedEventIn(closed, "bob", nostrtest.Kind(20002))
	st, err := f.Events.ReadState(t.Context(), []*policy.ValidatedEvent{typing})
	require.NoError(t, err)
	require.Equal(t, timedOut, policy.Authorize(typing, st), "also applies to ephemeral events")
	f.MustAccept(f.ValidatedEventIn(closed, "bob", nostrtest.Kind(nostr.KindReport), storetest.P("carol")),
		f.ValidatedEventIn(closed, "carol"))

	// A timed-out moderator can still moderate.
	f.MustAccept(f.Command(closed, "owner", nostr.KindTimeout, storetest.P("admin"), storetest.Expiration(end)))
	require.Equal(t, timedOut, f.Submit(f.ValidatedEventIn(closed, "admin")))
	for _, name := range []string{"bob", "admin"} {
		f.MustAccept(f.Command(closed, "admin", nostr.KindUntimeout, storetest.P(name)))
		f.MustAccept(f.ValidatedEventIn(closed, name, nostrtest.Content("back")))
	}
	v = f.Submit(f.Command(closed, "bob", nostr.KindUntimeout, storetest.P("bob")))
	require.Equal(t, moderation.ModeratorsOnly, v)

	f.MustAccept(f.Command(closed, "admin", nostr.KindTimeout, storetest.P("bob"), storetest.Expiration(end),
		nostrtest.Tag("reason", "again")))
	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.timeouts SET expires_at = now()`)
	require.NoError(t, err)
	f.MustAccept(f.ValidatedEventIn(closed, "bob", nostrtest.Content("it is over")))
	n, err := f.Moderation.PruneTimeouts(t.Context(), clock.Assume(time.Now().Add(time.Minute)), 10)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.Equal(t, 5, f.Count(`SELECT count(*) FROM ingest.moderation_actions WHERE action IN ('timeout', 'untimeout')`))
}

func TestRemoval_RevokesOnlyLostAccess(t *testing.T) {
	f := storetest.New(t).WithKey()
	revocations, closed := f.RecordRevocations(), f.NewClosedCommunity()
	bob, network := nostrtest.PubKey("bob"), netip.MustParsePrefix("192.0.2.0/24")
	for _, community := range []tenant.ID{f.Community, closed} {
		f.PutMember(community, "bob", policy.RoleMember)
		f.ModerateIn(community, moderation.UnallowPubKey(bob))
		f.PutMember(community, "bob", policy.RoleMember)
		_, err := f.Communities.RemoveMember(t.Context(), community, bob)
		require.NoError(t, err)
		f.PutMember(community, "bob", policy.RoleMember)
		v := f.Submit(f.Command(community, "owner", nostr.KindRelayRemoveMember, storetest.P("bob")))
		require.Equal(t, policy.Verdict{}, v)
	}
	require.Len(t, *revocations, 3, "only the closed community revokes access")
	for _, r := range *revocations {
		require.Equal(t, closed, r.Community)
		require.Equal(t, bob, *r.PubKey)
	}
	f.PutMember(closed, "bob", policy.RoleMember)
	*revocations = nil
	v := f.Submit(f.Command(closed, "bob", nostr.KindRelayLeaveRequest, nostrtest.Tag("-")))
	require.Equal(t, membership.Left, v)
	require.Empty(t, *revocations, "a leaving user stays connected to receive the response")
	f.Moderate(moderation.BlockNetwork(network))
	require.Equal(t, []txn.Revocation{
		{Community: f.Community, Network: network, ACLVersion: f.ACLVersion(f.Community)},
	}, *revocations)
}
