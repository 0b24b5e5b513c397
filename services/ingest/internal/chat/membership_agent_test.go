package chat_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestAttest_EnforcesOwnershipRules(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	version := f.ACLVersion(closed)
	require.Equal(t, policy.NotMember, f.Submit(f.ValidatedEventIn(closed, "bot")))
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	require.Equal(t, version+1, f.ACLVersion(closed), "granting access bumps the ACL version")
	f.MustAccept(f.ValidatedEventIn(closed, "bot"))
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Now().Add(time.Hour)), "covered by the longer attestation")
	require.Equal(t, version+1, f.ACLVersion(closed), "repeats must not bump the ACL version")

	require.ErrorIs(t, f.Attest(closed, "bot", "carol", time.Time{}), membership.ErrOtherOwner, "the owner cannot change")
	require.ErrorIs(t, f.Attest(closed, "other", "mallory", time.Time{}), membership.ErrNotMember)
	require.ErrorIs(t, f.Attest(closed, "other", "bot", time.Time{}), membership.ErrNotMember)
	f.PutMember(closed, "bot", policy.RoleMember)
	require.ErrorIs(t, f.Attest(closed, "other", "bot", time.Time{}), membership.ErrNestedAgent)
	require.ErrorIs(t, f.Attest(closed, "bob", "carol", time.Time{}), membership.ErrNestedAgent)
	require.NoError(t, f.Attest(closed, "second bot", "bob", time.Time{}))
	require.ErrorIs(t, f.Attest(closed, "third bot", "bob", time.Time{}), membership.ErrTooManyAgents)
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}), "an existing agent can attest at the limit")
	require.ErrorIs(t, f.Attest(1<<40, "bot", "bob", time.Time{}), txn.ErrNoCommunity)

	require.NoError(t, f.Attest(f.Community, "bot", "carol", time.Time{}), "ownership is per community")
	require.NoError(t, f.Attest(f.Community, "walker", "mallory", time.Time{}),
		"in an open community, owners need not be members")
	f.Moderate(moderation.BanPubKey(nostrtest.PubKey("mallory")))
	require.ErrorIs(t, f.Attest(f.Community, "runner", "mallory", time.Time{}), membership.ErrBanned)
}

func TestAgent_LosesAccessWithOwner(t *testing.T) {
	for name, revoke := range map[string]func(f *storetest.Fixture, community tenant.ID){
		"banned": func(f *storetest.Fixture, community tenant.ID) {
			f.ModerateIn(community, moderation.BanPubKey(nostrtest.PubKey("bob")))
		},
		"removed": func(f *storetest.Fixture, community tenant.ID) {
			_, err := f.Communities.RemoveMember(f.T.Context(), community, nostrtest.PubKey("bob"))
			require.NoError(f.T, err)
		},
		"left": func(f *storetest.Fixture, community tenant.ID) {
			v := f.Submit(f.Command(community, "bob", nostr.KindRelayLeaveRequest, nostrtest.Tag("-")))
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
			v := f.Submit(f.Command(closed, "carol", nostr.KindCreateChannel, nostrtest.Tag("h", "den"),
				nostrtest.Tag("name", "den"), nostrtest.Tag("visibility", "private")))
			require.Equal(t, policy.Verdict{}, v)
			for _, agent := range []string{"bot", "carol's bot"} {
				f.MustAccept(f.Command(closed, "carol", nostr.KindPutUser, nostrtest.Tag("h", "den"), storetest.P(agent)))
			}
			revocations, version := f.RecordRevocations(), f.ACLVersion(closed)

			revoke(f, closed)
			require.Greater(t, f.ACLVersion(closed), version)
			bot := nostrtest.PubKey("bot")
			require.Equal(t, name == "banned", f.Count(`SELECT count(*) FROM ingest.channel_members WHERE pubkey = $1`,
				bot[:]) > 0)
			var keys []nostr.PubKey
			for _, r := range *revocations {
				keys = append(keys, *r.PubKey)
				require.Equal(t, f.ACLVersion(closed), r.ACLVersion)
			}
			require.Contains(t, keys, bot, "the agent's connections must be revalidated")
			require.Contains(t, keys, nostrtest.PubKey("enrolled"), "agents that are members must be revalidated too")
			require.False(t, f.Submit(f.ValidatedEventIn(closed, "bot")).Accepted())
			require.False(t, f.Submit(f.ValidatedEventIn(closed, "enrolled")).Accepted())
			f.MustAccept(f.ValidatedEventIn(closed, "carol's bot"))

			f.ModerateIn(closed, moderation.AllowPubKey(nostrtest.PubKey("bob")))
			f.MustAccept(f.ValidatedEventIn(closed, "bot"))
			require.Equal(t, name == "banned",
				f.Submit(f.ValidatedEventIn(closed, "bot", nostrtest.Kind(9), nostrtest.Channel("den"))).Accepted(),
				"only a ban keeps the channel membership")
		})
	}
}

func TestAgent_InheritsOwnerTimeout(t *testing.T) {
	f := storetest.New(t)
	closed, end := f.NewClosedCommunity(), time.Now().Add(time.Hour)
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	v := f.Submit(f.Command(closed, "admin", nostr.KindTimeout, storetest.P("bob"), storetest.Expiration(end)))
	require.Equal(t, policy.Verdict{}, v)
	require.Equal(t, policy.TimedOut(end.Unix()), f.Submit(f.ValidatedEventIn(closed, "bot")))
	f.MustAccept(f.Command(closed, "admin", nostr.KindTimeout, storetest.P("bot"),
		storetest.Expiration(end.Add(-time.Minute))))
	require.Equal(t, policy.TimedOut(end.Unix()), f.Submit(f.ValidatedEventIn(closed, "bot")),
		"the later expiration applies")
	f.MustAccept(f.Command(closed, "admin", nostr.KindUntimeout, storetest.P("bob")))
	require.Equal(t, policy.TimedOut(end.Add(-time.Minute).Unix()), f.Submit(f.ValidatedEventIn(closed, "bot")))
	f.MustAccept(f.ValidatedEventIn(closed, "bob"))
}

func TestExpireAttestations_RevokesAccess(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Now().Add(time.Hour)))
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Now().Add(time.Hour)))
	f.MustAccept(f.ValidatedEventIn(closed, "bot"))
	n, err := f.Members.ExpireAttestations(t.Context(), 10)
	require.NoError(t, err)
	require.Zero(t, n)

	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.agents SET until = now()`)
	require.NoError(t, err)
	require.Equal(t, policy.NotMember, f.Submit(f.ValidatedEventIn(closed, "bot")), "must take effect immediately")
	f.MustAccept(f.ValidatedEvent("bot"))
	revocations, version, open := f.RecordRevocations(), f.ACLVersion(closed), f.ACLVersion(f.Community)
	for _, want := range []int{2, 0} {
		n, err = f.Members.ExpireAttestations(t.Context(), 10)
		require.NoError(t, err)
		require.Equal(t, want, n)
		require.Equal(t, version+1, f.ACLVersion(closed))
		require.Equal(t, open, f.ACLVersion(f.Community), "access to an open community is unaffected")
	}
	require.Len(t, *revocations, 1)

	require.ErrorIs(t, f.Attest(closed, "bot", "carol", time.Time{}), membership.ErrOtherOwner,
		"ownership outlives the attestation")
	f.ModerateIn(closed, moderation.BanPubKey(nostrtest.PubKey("bob")))
	require.Equal(t, policy.Banned, f.Submit(f.ValidatedEventIn(closed, "bot")), "bans are still inherited")
	f.ModerateIn(closed, moderation.AllowPubKey(nostrtest.PubKey("bob")))
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Now().Add(time.Hour)))
	f.MustAccept(f.ValidatedEventIn(closed, "bot", nostrtest.Content("again")))
}

func TestAgent_RejectedWhenCommunityRefusesAgents(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	version := f.ACLVersion(closed)
	change := func(agents string) {
		_, err := f.UpdateSettings(closed, api.Settings{Agents: &agents})
		require.NoError(t, err)
	}
	change("refuse")
	require.Equal(t, version+1, f.ACLVersion(closed))
	require.Equal(t, policy.NotMember, f.Submit(f.ValidatedEventIn(closed, "bot")))
	change("refuse")
	require.Equal(t, version+1, f.ACLVersion(closed))
	f.PutMember(closed, "bot", policy.RoleMember)
	f.MustAccept(f.ValidatedEventIn(closed, "bot"))
	change("admit")
}

// This covers every path that adds a member or grants a role.
func TestAgent_CannotBeAddedWhileOwnerIsBanned(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	bot := nostrtest.PubKey("bot")
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	f.ModerateIn(closed, moderation.BanPubKey(nostrtest.PubKey("bob")))
	before := f.ACLVersion(closed)

	for _, role := range []policy.Role{policy.RoleMember, policy.RoleAdmin, policy.RoleOwner} {
		_, err := f.Communities.PutMember(t.Context(), closed, bot, role)
		require.ErrorIs(t, err, membership.ErrBanned, role)
	}
	_, err := f.Communities.TransferCommunity(t.Context(), closed, bot, nil)
	require.ErrorIs(t, err, membership.ErrBanned)
	v := f.Submit(f.Command(closed, "owner", nostr.KindRelayAddMember, storetest.P("bot")))
	require.Equal(t, membership.TargetBanned, v)
	m := moderation.Request{Community: closed, Actor: nostrtest.PubKey("owner")}
	_, err = f.Moderation.Moderate(t.Context(), m, moderation.AllowPubKey(bot))
	var rejected *txn.RejectedError
	require.ErrorAs(t, err, &rejected)
	require.Equal(t, moderation.OwnerBanned, rejected.Verdict)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2`,
		closed, bot[:]))
	require.Equal(t, before, f.ACLVersion(closed), "rejected calls must not bump the ACL version")

	// The failed call rolls back, so the agent's own ban is not lifted either.
	f.ModerateIn(closed, moderation.BanPubKey(bot))
	_, err = f.Moderation.Moderate(t.Context(), m, moderation.AllowPubKey(bot))
	require.ErrorAs(t, err, &rejected)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.banned_pubkeys WHERE community_id = $1 AND pubkey = $2`,
		closed, bot[:]))
	f.ModerateIn(closed, moderation.UnbanPubKey(nostrtest.PubKey("bob")))
	f.ModerateIn(closed, moderation.AllowPubKey(bot))
	f.MustAccept(f.ValidatedEventIn(closed, "bot"))
	f.PutMember(closed, "bot", policy.RoleMember)
	f.ModerateIn(closed, moderation.BanPubKey(nostrtest.PubKey("bob")))
	v = f.Submit(f.Command(closed, "owner", nostr.KindRelayChangeRole, storetest.P("bot"), nostrtest.Tag("role", "admin")))
	require.Equal(t, membership.TargetBanned, v, "an agent banned through its owner cannot be promoted")
}

// This covers removal through NIP-86, through a report and by the operator.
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
	report := f.ValidatedEventIn(closed, "carol", nostrtest.Kind(nostr.KindReport), storetest.P("bot"),
		nostrtest.Content("noisy"))
	f.MustAccept(report)
	resolve := func(action string) policy.Verdict {
		f.PutMember(closed, "bot", policy.RoleMember)
		return f.Submit(f.Command(closed, "admin", nostr.KindResolveReport, nostrtest.Tag("report", report.Event.ID.String()),
			nostrtest.Tag("status", "resolved"), nostrtest.Tag("action", action)))
	}
	require.Equal(t, membership.KickResponse(&bob), resolve("kick"))
	require.Equal(t, policy.Verdict{}, resolve("ban"), "a banned agent has no access")
	removal, err := f.Moderation.Moderate(t.Context(), m, moderation.UnallowPubKey(bot))
	require.NoError(t, err)
	require.Nil(t, removal.AdmittedBy, "the banned agent must not retain access")
	f.ModerateIn(closed, moderation.UnbanPubKey(bot))
	removeAsOperator := func(wantRemoved bool) *nostr.PubKey {
		done, err := f.Communities.RemoveMember(t.Context(), closed, bot)
		require.NoError(t, err)
		require.Equal(t, wantRemoved, done.Removed)
		return done.AdmittedBy
	}
	require.Equal(t, &bob, removeAsOperator(false), "the owner is reported even if the agent was not a member")
	f.PutMember(closed, "bot", policy.RoleMember)
	require.Equal(t, &bob, removeAsOperator(true))
	_, err = f.UpdateSettings(closed, api.Settings{Agents: new("refuse")})
	require.NoError(t, err)
	require.Nil(t, moderate(moderation.UnallowPubKey(bot)), "agents are refused")
	require.Nil(t, removeAsOperator(false), "the agent must not retain access")
}

func TestRemoveMember_ReportsAdmittingOwner(t *testing.T) {
	f := storetest.New(t).WithKey()
	closed := f.NewClosedCommunity()
	bob := nostrtest.PubKey("bob")
	for _, community := range []tenant.ID{closed, f.Community} {
		require.NoError(t, f.Attest(community, "bot", "bob", time.Time{}))
	}
	n := 0
	remove := func(community tenant.ID) policy.Verdict {
		n++
		f.PutMember(community, "bot", policy.RoleMember)
		v := f.Submit(f.Command(community, "owner", nostr.KindRelayRemoveMember, storetest.P("bot"),
			nostrtest.Tag("request", strconv.Itoa(n))))
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2`,
			community, storetest.Key("bot")))
		return v
	}
	v := remove(closed)
	require.True(t, v.Accepted())
	require.Equal(t, `response:{"admitted_by":"`+bob.String()+`"}`, v.Message)
	f.MustAccept(f.ValidatedEventIn(closed, "bot"))
	v = f.Submit(f.Command(closed, "owner", nostr.KindRelayRemoveMember, storetest.P("carol")))
	require.Equal(t, policy.Verdict{}, v, "carol is not an agent")
	require.Equal(t, policy.Verdict{}, remove(f.Community), "an open community reports no owner")

	_, err := f.UpdateSettings(closed, api.Settings{Agents: new("refuse")})
	require.NoError(t, err)
	require.Equal(t, policy.Verdict{}, remove(closed), "agents are refused")
	_, err = f.UpdateSettings(closed, api.Settings{Agents: new("admit")})
	require.NoError(t, err)
	f.MustAccept(f.Command(closed, "owner", nostr.KindRelayRemoveMember, storetest.P("bob")))
	require.Equal(t, policy.Verdict{}, remove(closed), "the owner is no longer a member")
	require.Equal(t, policy.NotMember, f.Submit(f.ValidatedEventIn(closed, "bot")))
}

func TestExpireAttestations_ContinuesAfterMovingCommunity(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	for _, community := range []tenant.ID{f.Community, closed} {
		require.NoError(t, f.Attest(community, "bot", "bob", time.Now().Add(time.Hour)))
		_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.agents SET until = now() WHERE community_id = $1`, community)
		require.NoError(t, err)
	}
	f.Seal(f.Community)
	revocations := f.RecordRevocations()
	_, err := f.Members.ExpireAttestations(t.Context(), 10)
	require.ErrorContains(t, err, "moving")
	require.Len(t, *revocations, 1)
}
