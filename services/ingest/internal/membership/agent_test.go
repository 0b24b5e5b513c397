package membership_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

func TestAttest_EnforcesOwnershipRules(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	version := f.ACLVersion(closed)
	require.Equal(t, policy.NotMember, f.Submit(f.CandidateIn(closed, "bot")))
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	require.Equal(t, version+1, f.ACLVersion(closed), "it gives access")
	f.MustAccept(f.CandidateIn(closed, "bot"))
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Now().Add(time.Hour)), "what lasts longer was shown before")
	require.Equal(t, version+1, f.ACLVersion(closed), "and a repeat changes nothing")

	require.ErrorIs(t, f.Attest(closed, "bot", "carol", time.Time{}), membership.ErrOtherOwner, "the first owner stays")
	require.ErrorIs(t, f.Attest(closed, "other", "mallory", time.Time{}), membership.ErrNotMember)
	require.ErrorIs(t, f.Attest(closed, "other", "bot", time.Time{}), membership.ErrNotMember)
	f.PutMember(closed, "bot", policy.RoleMember)
	require.ErrorIs(t, f.Attest(closed, "other", "bot", time.Time{}), membership.ErrNestedAgent)
	require.ErrorIs(t, f.Attest(closed, "bob", "carol", time.Time{}), membership.ErrNestedAgent)
	require.NoError(t, f.Attest(closed, "second bot", "bob", time.Time{}))
	require.ErrorIs(t, f.Attest(closed, "third bot", "bob", time.Time{}), membership.ErrTooManyAgents)
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}), "one of them comes back")
	require.ErrorIs(t, f.Attest(1<<40, "bot", "bob", time.Time{}), txn.ErrNoCommunity)

	require.NoError(t, f.Attest(f.Community, "bot", "carol", time.Time{}), "another community knows nothing of it")
	require.NoError(t, f.Attest(f.Community, "walker", "mallory", time.Time{}),
		"in an open one owners need not be members")
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("mallory")))
	require.ErrorIs(t, f.Attest(f.Community, "runner", "mallory", time.Time{}), membership.ErrBanned)
}

func TestAgent_LosesAccessWithOwner(t *testing.T) {
	for name, take := range map[string]func(f *storetest.Fixture, community int64){
		"banned": func(f *storetest.Fixture, community int64) {
			f.ModerateIn(community, moderation.BanPubKey(nostrtest.PubKey("bob")))
		},
		"removed": func(f *storetest.Fixture, community int64) {
			_, err := f.Directory.RemoveMember(f.T.Context(), community, nostrtest.PubKey("bob"))
			require.NoError(f.T, err)
		},
		"left": func(f *storetest.Fixture, community int64) {
			v, _ := f.Execute(f.Command(community, "bob", nostr.KindRelayLeaveRequest, nostrtest.Tag("-")))
			require.Equal(f.T, membership.Left, v)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := storetest.New(t).WithKey()
			closed := f.NewClosedCommunity()
			require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
			require.NoError(t, f.Attest(closed, "carol's bot", "carol", time.Time{}))
			require.NoError(t, f.Attest(closed, "enrolled", "bob", time.Time{}))
			f.PutMember(closed, "enrolled", policy.RoleMember)
			v, _ := f.Execute(f.Command(closed, "carol", nostr.KindCreateGroup, nostrtest.Tag("h", "den"),
				nostrtest.Tag("name", "den"),
				nostrtest.Tag("visibility", "private")))
			require.Equal(t, policy.Verdict{}, v)
			for _, agent := range []string{"bot", "carol's bot"} {
				v, _ = f.Execute(f.Command(closed, "carol", nostr.KindPutUser, nostrtest.Tag("h", "den"), storetest.P(agent)))
				require.Equal(t, policy.Verdict{}, v)
			}
			revocations, version := f.RecordRevocations(), f.ACLVersion(closed)

			take(f, closed)
			require.Greater(t, f.ACLVersion(closed), version)
			bot := nostrtest.PubKey("bot")
			require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channel_members WHERE pubkey = $1`, bot[:]))
			var keys []nostr.PubKey
			for _, r := range *revocations {
				keys = append(keys, *r.PubKey)
				require.Equal(t, f.ACLVersion(closed), r.ACLVersion)
			}
			require.Contains(t, keys, bot, "its sockets are looked at")
			require.Contains(t, keys, nostrtest.PubKey("enrolled"), "and those of one that is a member itself")
			require.False(t, f.Submit(f.CandidateIn(closed, "bot")).Accepted())
			require.Equal(t, name != "banned", f.Submit(f.CandidateIn(closed, "enrolled")).Accepted())
			f.MustAccept(f.CandidateIn(closed, "carol's bot"))

			f.ModerateIn(closed, moderation.AllowPubKey(nostrtest.PubKey("bob")))
			f.MustAccept(f.CandidateIn(closed, "bot"))
			require.Equal(t, policy.NotChannelMember,
				f.Submit(f.CandidateIn(closed, "bot", nostrtest.Kind(9), nostrtest.Channel("den"))),
				"to what it was let into, it has to be let into again")
		})
	}
}

func TestAgent_InheritsOwnerTimeout(t *testing.T) {
	f := storetest.New(t)
	closed, end := f.NewClosedCommunity(), time.Now().Add(time.Hour)
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	v, _ := f.Execute(f.Command(closed, "admin", nostr.KindTimeout, storetest.P("bob"), storetest.Expiration(end)))
	require.Equal(t, policy.Verdict{}, v)
	require.Equal(t, policy.TimedOut(end.Unix()), f.Submit(f.CandidateIn(closed, "bot")))
	v, _ = f.Execute(f.Command(closed, "admin", nostr.KindTimeout, storetest.P("bot"),
		storetest.Expiration(end.Add(-time.Minute))))
	require.Equal(t, policy.Verdict{}, v)
	require.Equal(t, policy.TimedOut(end.Unix()), f.Submit(f.CandidateIn(closed, "bot")), "the longer one counts")
	v, _ = f.Execute(f.Command(closed, "admin", nostr.KindUntimeout, storetest.P("bob")))
	require.Equal(t, policy.Verdict{}, v)
	require.Equal(t, policy.TimedOut(end.Add(-time.Minute).Unix()), f.Submit(f.CandidateIn(closed, "bot")))
	f.MustAccept(f.CandidateIn(closed, "bob"))
}

func TestExpireAttestations_RevokesAccess(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Now().Add(time.Hour)))
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Now().Add(time.Hour)))
	f.MustAccept(f.CandidateIn(closed, "bot"))
	n, err := f.Members.ExpireAttestations(t.Context(), 10)
	require.NoError(t, err)
	require.Zero(t, n)

	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.agents SET until = now()`)
	require.NoError(t, err)
	require.Equal(t, policy.NotMember, f.Submit(f.CandidateIn(closed, "bot")), "at once")
	f.MustAccept(f.Candidate("bot"))
	revocations, version, open := f.RecordRevocations(), f.ACLVersion(closed), f.ACLVersion(f.Community)
	for _, want := range []int{2, 0} {
		n, err = f.Members.ExpireAttestations(t.Context(), 10)
		require.NoError(t, err)
		require.Equal(t, want, n)
		require.Equal(t, version+1, f.ACLVersion(closed))
		require.Equal(t, open, f.ACLVersion(f.Community), "where it gave nothing")
	}
	require.Len(t, *revocations, 1)

	require.ErrorIs(t, f.Attest(closed, "bot", "carol", time.Time{}), membership.ErrOtherOwner, "what was owned stays so")
	f.ModerateIn(closed, moderation.BanPubKey(nostrtest.PubKey("bob")))
	require.Equal(t, policy.Banned, f.Submit(f.CandidateIn(closed, "bot")), "also for what its owner answers for")
	f.ModerateIn(closed, moderation.AllowPubKey(nostrtest.PubKey("bob")))
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Now().Add(time.Hour)))
	f.MustAccept(f.CandidateIn(closed, "bot", nostrtest.Content("again")))
}

func TestAgent_RejectedWhenCommunityRefusesAgents(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	version := f.ACLVersion(closed)
	change := func(agents string) {
		_, err := f.Directory.UpdateCommunity(t.Context(), closed, directory.Update{Agents: &agents})
		require.NoError(t, err)
	}
	change(directory.AgentsRefuse)
	require.Equal(t, version+1, f.ACLVersion(closed))
	require.Equal(t, policy.NotMember, f.Submit(f.CandidateIn(closed, "bot")))
	change(directory.AgentsRefuse)
	require.Equal(t, version+1, f.ACLVersion(closed))
	f.PutMember(closed, "bot", policy.RoleMember)
	f.MustAccept(f.CandidateIn(closed, "bot"))
	change(directory.AgentsAdmit)
}

// TestNoDoorLetsInWhoIsBannedWithItsOwner knocks with an agent whose owner is banned at every door
// that adds a member or gives a role.
func TestAgent_CannotBeAddedWhileOwnerIsBanned(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	bot := nostrtest.PubKey("bot")
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	f.ModerateIn(closed, moderation.BanPubKey(nostrtest.PubKey("bob")))
	before := f.ACLVersion(closed)

	for _, role := range []policy.Role{policy.RoleMember, policy.RoleAdmin, policy.RoleOwner} {
		_, err := f.Directory.PutMember(t.Context(), closed, bot, role)
		require.ErrorIs(t, err, membership.ErrBanned, role)
	}
	_, err := f.Directory.TransferCommunity(t.Context(), closed, bot, nil)
	require.ErrorIs(t, err, membership.ErrBanned)
	v, _ := f.Execute(f.Command(closed, "owner", nostr.KindRelayAddMember, storetest.P("bot")))
	require.Equal(t, membership.TargetBanned, v)
	m := moderation.Request{Community: closed, Actor: nostrtest.PubKey("owner")}
	_, err = f.Moderation.Moderate(t.Context(), m, moderation.AllowPubKey(bot))
	var refused *txn.RejectedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, moderation.OwnerBanned, refused.Verdict)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2`,
		closed, bot[:]))
	require.Equal(t, before, f.ACLVersion(closed), "nothing has changed")

	// Its own ban stays as well: that door opens only as a whole.
	f.ModerateIn(closed, moderation.BanPubKey(bot))
	_, err = f.Moderation.Moderate(t.Context(), m, moderation.AllowPubKey(bot))
	require.ErrorAs(t, err, &refused)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.banned_pubkeys WHERE community_id = $1 AND pubkey = $2`,
		closed, bot[:]))
	f.ModerateIn(closed, moderation.UnbanPubKey(nostrtest.PubKey("bob")))
	f.ModerateIn(closed, moderation.AllowPubKey(bot))
	f.MustAccept(f.CandidateIn(closed, "bot"))
	f.PutMember(closed, "bot", policy.RoleMember)
	f.ModerateIn(closed, moderation.BanPubKey(nostrtest.PubKey("bob")))
	v, _ = f.Execute(f.Command(closed, "owner", nostr.KindRelayChangeRole, storetest.P("bot"),
		nostrtest.Tag("role", "admin")))
	require.Equal(t, membership.TargetBanned, v, "a member that is banned with its owner moderates nothing")
}

// TestEveryDoorTellsWhoAdmitsARemovedAgent removes an agent by NIP-86, because of a report, and as
// the operator does.
func TestKick_ReportsAdmittingOwner(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	bot, bob := nostrtest.PubKey("bot"), nostrtest.PubKey("bob")
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	m := moderation.Request{Community: closed, Actor: nostrtest.PubKey("owner")}
	moderate := func(c moderation.Change) *nostr.PubKey {
		f.PutMember(closed, "bot", policy.RoleMember)
		done, err := f.Moderation.Moderate(t.Context(), m, c)
		require.NoError(t, err)
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2`,
			closed, bot[:]))
		return done.AdmittedBy
	}
	require.Equal(t, &bob, moderate(moderation.UnallowPubKey(bot)))
	report := f.CandidateIn(closed, "carol", nostrtest.Kind(nostr.KindReport), storetest.P("bot"),
		nostrtest.Content("noisy"))
	f.MustAccept(report)
	resolve := func(action string) policy.Verdict {
		f.PutMember(closed, "bot", policy.RoleMember)
		v, _ := f.Execute(f.Command(closed, "admin", nostr.KindResolveReport,
			nostrtest.Tag("report", report.Event.ID.String()),
			nostrtest.Tag("status", "resolved"), nostrtest.Tag("action", action)))
		return v
	}
	require.Equal(t, membership.KickResponse(&bob), resolve("kick"))
	require.Equal(t, policy.Verdict{}, resolve("ban"), "a ban keeps it out")
	f.ModerateIn(closed, moderation.UnbanPubKey(bot))
	require.Nil(t, moderate(moderation.BanPubKey(bot)), "likewise")
	f.ModerateIn(closed, moderation.UnbanPubKey(bot))
	operate := func(was bool) *nostr.PubKey {
		done, err := f.Directory.RemoveMember(t.Context(), closed, bot)
		require.NoError(t, err)
		require.Equal(t, was, done.Removed)
		return done.AdmittedBy
	}
	require.Equal(t, &bob, operate(false), "also of an agent that is no member")
	f.PutMember(closed, "bot", policy.RoleMember)
	require.Equal(t, &bob, operate(true))
	_, err := f.Directory.UpdateCommunity(t.Context(), closed, directory.Update{Agents: new(directory.AgentsRefuse)})
	require.NoError(t, err)
	require.Nil(t, moderate(moderation.UnallowPubKey(bot)), "agents are refused")
	require.Nil(t, operate(false), "likewise")
}

// TestARemovedAgentMayStay tells who removes an agent that its owner admits it all the same.
func TestRemoveMember_ReportsAdmittingOwner(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	bob := nostrtest.PubKey("bob")
	for _, community := range []int64{closed, f.Community} {
		require.NoError(t, f.Attest(community, "bot", "bob", time.Time{}))
	}
	n := 0
	remove := func(community int64) policy.Verdict {
		n++
		f.PutMember(community, "bot", policy.RoleMember)
		v, _ := f.Execute(f.Command(community, "owner", nostr.KindRelayRemoveMember, storetest.P("bot"),
			nostrtest.Tag("n", strconv.Itoa(n))))
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2`,
			community, storetest.Key("bot")))
		return v
	}
	v := remove(closed)
	require.True(t, v.Accepted())
	require.Equal(t, `response:{"admitted_by":"`+bob.String()+`"}`, v.Message)
	f.MustAccept(f.CandidateIn(closed, "bot"))
	v, _ = f.Execute(f.Command(closed, "owner", nostr.KindRelayRemoveMember, storetest.P("carol")))
	require.Equal(t, policy.Verdict{}, v, "nobody's agent")
	require.Equal(t, policy.Verdict{}, remove(f.Community), "an open community admits everybody")

	_, err := f.Directory.UpdateCommunity(t.Context(), closed, directory.Update{Agents: new(directory.AgentsRefuse)})
	require.NoError(t, err)
	require.Equal(t, policy.Verdict{}, remove(closed), "agents are refused")
	_, err = f.Directory.UpdateCommunity(t.Context(), closed, directory.Update{Agents: new(directory.AgentsAdmit)})
	require.NoError(t, err)
	v, _ = f.Execute(f.Command(closed, "owner", nostr.KindRelayRemoveMember, storetest.P("bob")))
	require.Equal(t, policy.Verdict{}, v)
	require.Equal(t, policy.Verdict{}, remove(closed), "its owner is no member")
	require.Equal(t, policy.NotMember, f.Submit(f.CandidateIn(closed, "bot")))
}
