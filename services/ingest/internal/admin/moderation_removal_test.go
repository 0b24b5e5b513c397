package admin_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// ageBans makes the bans older, and removes the leavers who are then due.
func (f *team) ageBans(days int) {
	f.T.Helper()
	f.Exec(`UPDATE ingest.banned_pubkeys SET kept_since = kept_since - make_interval(days => $2)
WHERE community_id = $1`, days)
	now, err := clock.Now(f.T.Context(), f.Events.Pool)
	require.NoError(f.T, err)
	for due := 1; due > 0; {
		due, err = f.Moderation.RemoveLeavers(f.T.Context(), now.Add(-api.RemovalDelay), 10)
		require.NoError(f.T, err)
	}
}

// seats counts a user's memberships in the community, in conversations and in channels, including deleted ones.
func (f *team) seats(name string) int {
	return f.Count(`SELECT count(*) FROM (SELECT community_id, pubkey FROM ingest.community_members
    UNION ALL SELECT community_id, pubkey FROM ingest.channel_members
    UNION ALL SELECT community_id, pubkey FROM ingest.hidden_members) AS m
WHERE community_id = $1 AND pubkey = $2`, f.Community, storetest.Key(name))
}

func (f *team) banAsOwner(name string, opts ...nostrtest.Option) {
	f.T.Helper()
	f.must("owner", nostr.KindBan, append(opts, storetest.P(name))...)
}

func TestRemoveLeavers_LeavesOnlyConversationsAndTheBan(t *testing.T) {
	f := newTeam(t)
	hall := nostrtest.Channel("hall")
	for _, h := range []string{"hall", "deleted"} {
		f.must("bob", nostr.KindCreateChannel, nostrtest.Channel(h), nostrtest.Tag("name", h), nostrtest.Tag("private"))
	}
	f.must("bob", nostr.KindDeleteChannel, nostrtest.Channel("deleted"))
	f.must("bob", nostr.KindPutUser, hall, storetest.P("carol"), nostrtest.Tag("role", "admin"))
	for _, agent := range []string{"bot", "member bot"} {
		require.NoError(t, f.Attest(f.Community, agent, "bob", time.Time{}))
		f.must("carol", nostr.KindPutUser, hall, storetest.P(agent))
	}
	f.PutMember(f.Community, "member bot", policy.RoleMember)
	direct := f.conversation("bob", "carol")
	f.banAsOwner("bob")
	code := nostrtest.Tag("code", "a-long-enough-code")
	f.must("carol", nostr.KindCreateInvite, hall, code)
	seats := func() []int { return []int{f.seats("bob"), f.seats("bot"), f.seats("member bot")} }

	f.ageBans(29)
	require.Equal(t, []int{4, 1, 2}, seats())
	f.ageBans(2)
	require.Equal(t, []int{1, 0, 0}, seats())
	require.Equal(t, policy.Banned, f.post("bob", direct))
	ended := map[string]string{}
	for _, r := range f.AuditRecords() {
		if r.GetAction() == "member.removed" {
			ended[r.GetObjectId()] = r.GetDetails()["seats"]
		}
	}
	require.Equal(t, map[string]string{
		nostrtest.PubKey("bob").String():        "hall:owner deleted:owner",
		nostrtest.PubKey("member bot").String(): "hall:member",
	}, ended)
	f.must("second", nostr.KindJoinRequest, hall, code)
	f.must("carol", nostr.KindPutUser, hall, storetest.P("carol"), nostrtest.Tag("role", "owner"))

	f.must("admin", nostr.KindUnban, storetest.P("bob"))
	f.must("admin", nostr.KindRelayAddMember, storetest.P("bob"), nostrtest.Tag("role", "guest"))
	require.True(t, f.post("bob", direct).Accepted())
	require.Equal(t, policy.NotChannelMember, f.post("bob", "hall"))
}

func TestRemoveLeavers_CountsOnlyDaysWithoutAnEnd(t *testing.T) {
	f := newTeam(t)
	end := storetest.Expiration(time.Now().Add(90 * 24 * time.Hour))
	names := []string{"repeated", "shortened", "extended", "lifted", "lapsed", "timed out"}
	members := func() (list []string) {
		for _, name := range names {
			if f.seats(name) > 0 {
				list = append(list, name)
			}
		}
		return list
	}
	for _, name := range names {
		f.PutMember(f.Community, name, policy.RoleMember)
	}
	f.Exec(`INSERT INTO ingest.leases (community_id, pubkey) VALUES ($1, $2)`, storetest.Key("lapsed"))
	f.must("owner", nostr.KindTimeout, storetest.P("timed out"), end)
	f.banAsOwner("repeated")
	f.banAsOwner("shortened")
	f.banAsOwner("extended", end)
	f.banAsOwner("lifted")
	f.ageBans(20)
	f.banAsOwner("repeated")
	f.banAsOwner("shortened", end)
	f.banAsOwner("extended")
	f.must("owner", nostr.KindUnban, storetest.P("lifted"))
	f.banAsOwner("lifted")
	f.ageBans(11)
	require.Equal(t, names[1:], members())
	f.ageBans(20)
	require.Equal(t, []string{"shortened", "lapsed", "timed out"}, members())

	// The row of an expired ban stays until a job deletes it.
	f.Exec(`UPDATE ingest.banned_pubkeys SET expires_at = now() WHERE community_id = $1`)
	f.PutMember(f.Community, "repeated", policy.RoleMember)
	f.banAsOwner("repeated")
	require.NotContains(t, f.MemberList(f.Community), hexKey("repeated"))
	f.ageBans(31)
	require.NotContains(t, members(), "repeated")
}

func TestRemoveLeavers_DistrustsAClockThatWasBehind(t *testing.T) {
	f := newTeam(t)
	f.banAsOwner("bob")
	_, err := f.Admin.Exec(t.Context(), `INSERT INTO public.apiary_clock_errors
VALUES (40 * 24, now() - interval '41 days', now() - interval '39 days')`)
	require.NoError(t, err)
	f.ageBans(40)
	require.Equal(t, 1, f.seats("bob"))
	f.ageBans(31)
	require.Zero(t, f.seats("bob"))
}

func TestRemoveLeavers_GivesAdminsNothingOverAFormerRank(t *testing.T) {
	f := newTeam(t)
	f.Exec(`UPDATE ingest.communities SET allow_takeover = true WHERE id = $1`)
	f.PutMember(f.Community, "olga", policy.RoleOwner)
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	f.PutMember(f.Community, "bot", policy.RoleAdmin)
	for _, name := range []string{"olga", "second", "bob", "carol"} {
		_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
			return moderation.Ban(t.Context(), tx, nostrtest.PubKey(name), "", moderation.ByModerator)
		})
		require.NoError(t, err)
	}
	f.ageBans(31)
	soon := storetest.Expiration(time.Now().Add(time.Hour))
	for name, want := range map[string]policy.Verdict{
		"olga": moderation.OwnerProtected, "second": moderation.AdminProtected,
		"bob": moderation.AdminProtected, "bot": moderation.AdminProtected,
	} {
		require.Zero(t, f.seats(name))
		for _, kind := range []nostr.Kind{nostr.KindUnban, nostr.KindBan, nostr.KindTimeout} {
			require.Equal(t, want, f.send("admin", kind, storetest.P(name), soon), name)
		}
		require.Equal(t, keytransfer.Outranked, f.replace("admin", name, "fresh"), name)
		require.Equal(t, keytransfer.Outranked, f.takeOver("admin", name, "admin"), name)
	}
	for _, change := range []func(nostr.PubKey) moderation.Change{
		moderation.BanPubKey, moderation.UnbanPubKey, moderation.AllowPubKey,
	} {
		request := moderation.Request{Community: f.Community, Actor: nostrtest.PubKey("admin")}
		_, err := f.Moderation.Moderate(t.Context(), request, change(nostrtest.PubKey("olga")))
		require.ErrorContains(t, err, moderation.OwnerProtected.Message)
	}
	require.Equal(t, keytransfer.Pending, f.replace("admin", "carol", "fresh"))
	f.must("admin", nostr.KindUnban, storetest.P("carol"))

	f.banAsOwner("second", soon)
	require.Equal(t, transferred("successor"), f.replace("owner", "second", "successor"))
	require.Equal(t, moderation.AdminProtected, f.send("admin", nostr.KindUnban, storetest.P("successor")))
	f.must("owner", nostr.KindUnban, storetest.P("successor"))
	require.Zero(t, f.seats("successor"))
}

func TestRemoveLeavers_FollowsATransfer(t *testing.T) {
	f := newTeam(t)
	f.addAuthor("author")
	f.banAsOwner("author")
	f.banAsOwner("bob")
	f.ageBans(29)
	require.Equal(t, transferred("successor"), f.replace("owner", "bob", "successor"))
	require.Equal(t, transferred("carol"), f.replace("owner", "author", "carol"))
	f.ageBans(2)
	require.Zero(t, f.seats("successor"))
	require.Equal(t, 1, f.seats("carol"), "her own ban is two days old")
}

func TestBan_LetsNoOwnerTransferAlone(t *testing.T) {
	f := newTeam(t)
	f.Exec(`UPDATE ingest.communities SET allow_lone_transfer = true WHERE id = $1`)
	f.Exec(`UPDATE ingest.community_members SET added_at = now() - interval '8 days' WHERE community_id = $1`)
	f.banAsOwner("admin")
	f.banAsOwner("second")
	require.Equal(t, keytransfer.Pending, f.replace("owner", "bob", "successor"))
	f.ageBans(31)
	require.Equal(t, transferred("successor"), f.replace("owner", "bob", "successor"))
}

func TestBanEvent_HidesAProfilesNameUntilItIsAllowed(t *testing.T) {
	f := newTeam(t)
	profile := f.MustSend("bob", nostr.KindMetadata, "", nostrtest.Content(`{"name":"Insult"}`))
	shown := func() string {
		query := api.NameLookup{PubKeys: []nostr.PubKey{profile.PubKey}}
		list, err := (&names.Server{DB: f.Events}).LookUp(t.Context(), f.Caller("carol"), query)
		require.NoError(t, err)
		return fmt.Sprint(list.Names)
	}
	f.Moderate(moderation.BanEvent(profile.ID))
	require.NotContains(t, shown(), "Insult")
	f.Moderate(moderation.AllowEvent(profile.ID))
	require.Contains(t, shown(), "Insult")
}
