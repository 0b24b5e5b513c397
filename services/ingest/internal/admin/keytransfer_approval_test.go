package admin_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// newSettledTeam returns a team whose admins have had their role for long enough to count.
func newSettledTeam(t *testing.T) *team {
	t.Helper()
	f := newTeam(t)
	f.Set(`{"allow_lone_transfer":false}`)
	f.Exec(`UPDATE ingest.community_members SET added_at = now() - interval '8 days' WHERE community_id = $1`)
	return f
}

func (f *team) addAccount(name string) {
	f.Exec(`INSERT INTO ingest.people (community_id, issuer, subject, pubkey) VALUES ($1, 'issuer', $2, $3)`,
		name, storetest.Key(name))
}

func (f *team) addAuthor(name string) {
	f.Exec(`INSERT INTO ingest.archived_identities (community_id, pubkey, imported) VALUES ($1, $2, true)`,
		storetest.Key(name))
}

func (f *team) takeOver(actor, old, successor string) policy.Verdict {
	f.T.Helper()
	return f.send(actor, nostr.KindIdentityArchiveRequest, nostrtest.Tag("-"), storetest.P(old),
		nostrtest.Tag("replaced-by", hexKey(successor)), nostrtest.Tag("transfer", "takeover"))
}

func TestRecovery_OneModeratorCannotReadAConversation(t *testing.T) {
	f := newSettledTeam(t)
	dm := f.conversation("bob", "carol")
	for _, moderator := range []string{"admin", "owner"} {
		require.Contains(t, f.replace(moderator, "bob", moderator).Message, "already in use")
		spare := moderator + "'s spare key"
		require.Equal(t, keytransfer.Pending, f.replace(moderator, "bob", spare))
		require.Equal(t, keytransfer.Pending, f.replace(moderator, "bob", spare), "a second time")
		require.False(t, f.post(spare, dm).Accepted())
	}
	require.Zero(t, f.post("bob", dm))

	require.Equal(t, transferred("admin's spare key"), f.replace("second", "bob", "admin's spare key"))
	require.Zero(t, f.post("admin's spare key", dm))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.transfer_approvals`))
}

func TestRecovery_CannotAttributeMessagesToAKeyInUse(t *testing.T) {
	f := newTeam(t)
	require.Contains(t, f.replace("owner", "bob", "carol").Message, "already in use")

	// An open community has authors who are not members.
	f.Set(`{"access":"open"}`)
	f.CreateChannel("hall")
	require.Zero(t, f.post("visitor", "hall"))
	require.Contains(t, f.replace("owner", "bob", "visitor").Message, "already in use")
}

func TestRecovery_NeedsTheNewKeysConsent(t *testing.T) {
	f := newTeam(t)
	for name, code := range map[string]string{
		"none":              "",
		"not a code":        "hello",
		"another key":       nostrtest.RecoveryCode(t, "other", host, time.Now()),
		"another community": nostrtest.RecoveryCode(t, "new", "one.example", time.Now()),
		"expired":           nostrtest.RecoveryCode(t, "new", host, time.Now().Add(-8*24*time.Hour)),
		"from the future":   nostrtest.RecoveryCode(t, "new", host, time.Now().Add(24*time.Hour)),
	} {
		v := f.send("owner", nostr.KindIdentityArchiveRequest, nostrtest.Tag("-"), nostrtest.Tag("transfer"),
			storetest.P("bob"), nostrtest.Tag("replaced-by", hexKey("new")), nostrtest.Tag("recovery-code", code))
		require.Contains(t, v.Message, "recovery code", name)
	}
}

func TestRecovery_WorksWhateverTheThiefDid(t *testing.T) {
	adopt := func(f *team) { require.NoError(f.T, f.Attest(f.Community, "bob", "carol", time.Time{})) }
	for name, steal := range map[string]func(*team){
		"made the key an agent": adopt,
		"made it an agent, and was banned": func(f *team) {
			adopt(f)
			f.must("admin", nostr.KindBan, storetest.P("carol"))
		},
		"made it an agent, and revoked it": func(f *team) {
			adopt(f)
			f.must("carol", nostr.KindRevokeAgent, storetest.P("bob"))
		},
		"archived it": func(f *team) {
			f.must("bob", nostr.KindIdentityArchiveRequest, nostrtest.Tag("-"), storetest.P("bob"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTeam(t)
			dm := f.conversation("bob", "second")
			steal(f)
			require.Equal(t, transferred("new"), f.replace("owner", "bob", "new"))
			f.must("owner", nostr.KindRelayAddMember, storetest.P("new"))
			require.Zero(t, f.post("new", dm))
			require.Zero(t, f.Count(`SELECT count(*) FROM ingest.agents`), "an owner can delete an agent's messages")
		})
	}
}

func TestRecovery_CanLeaveTheThiefsAccountBehind(t *testing.T) {
	f := newTeam(t)
	f.addAccount("bob")
	f.must("owner", nostr.KindIdentityArchiveRequest, nostrtest.Tag("-"), nostrtest.Tag("transfer", "unlink"),
		storetest.P("bob"), nostrtest.Tag("replaced-by", hexKey("new")),
		nostrtest.Tag("recovery-code", nostrtest.RecoveryCode(t, "new", host, time.Now())))
	require.Zero(t, f.Count(`SELECT count(pubkey) FROM ingest.people`))
	require.Equal(t, "member", f.MemberList(f.Community)[hexKey("new")])
}

func TestClaim_OneAdminCannotTakeAnImportedAuthor(t *testing.T) {
	f := newSettledTeam(t)
	f.addAuthor("author")
	require.Equal(t, keytransfer.Pending, f.replace("admin", "author", "admin"))
	require.Equal(t, keytransfer.Pending, f.replace("owner", "author", "bob"), "the two must agree on the member")
	require.Equal(t, transferred("bob"), f.replace("admin", "author", "bob"))
}

func TestApproval_ASecondKeyIsNotASecondPerson(t *testing.T) {
	f := newSettledTeam(t)
	require.Equal(t, keytransfer.Pending, f.replace("owner", "bob", "new"))

	f.must("owner", nostr.KindRelayAddMember, storetest.P("just added"), nostrtest.Tag("role", "admin"))
	require.Equal(t, keytransfer.Pending, f.replace("just added", "bob", "new"))
	f.must("owner", nostr.KindRelayChangeRole, storetest.P("carol"), nostrtest.Tag("role", "admin"))
	require.Equal(t, keytransfer.Pending, f.replace("carol", "bob", "new"), "just promoted")

	// An owner's emergency key has no account, and their everyday key has one.
	f.addAccount("admin")
	require.Equal(t, keytransfer.Pending, f.replace("admin", "bob", "new"))

	require.NoError(t, f.Attest(f.Community, "second", "owner", time.Time{}))
	require.Contains(t, f.replace("second", "bob", "new").Message, "agent")
}

func TestApproval_EndsWithTheRole(t *testing.T) {
	f := newSettledTeam(t)
	require.Equal(t, keytransfer.Pending, f.replace("admin", "bob", "new"))
	f.must("owner", nostr.KindRelayChangeRole, storetest.P("admin"), nostrtest.Tag("role", "member"))
	require.Equal(t, keytransfer.Pending, f.replace("second", "bob", "new"))
}

func TestTakeover_IsOffByDefaultAndNeedsTwoPeople(t *testing.T) {
	f := newSettledTeam(t)
	dm := f.conversation("bob", "carol")
	require.Contains(t, f.takeOver("admin", "bob", "admin").Message, "allow_takeover")
	f.Set(`{"allow_takeover":true}`)
	require.Equal(t, keytransfer.Pending, f.takeOver("owner", "bob", "admin"))
	require.Equal(t, keytransfer.Pending, f.takeOver("second", "bob", "admin"), "the reader has not agreed")
	require.False(t, f.post("admin", dm).Accepted())

	version := f.ACLVersion(f.Community)
	require.Zero(t, f.takeOver("admin", "bob", "admin"))
	f.requireRecheckOfEverybody(version)
	require.Zero(t, f.post("admin", dm))
	require.NotContains(t, f.MemberList(f.Community), hexKey("bob"))
	notices := f.stored(nostr.KindChat, dm, kind.NoticeTag)
	require.Len(t, notices, 1)
	require.Contains(t, notices[0].Content, "took over")
	require.Empty(t, f.stored(nostr.KindSystemMessage, dm, "replaced-by"), "clients would rename the messages")
	require.Empty(t, f.stored(nostr.KindIdentityArchived, "", "replaced-by"))
}

func TestTakeover_IsNotOpenToAnOwnerAlone(t *testing.T) {
	f := newTeam(t)
	f.Set(`{"allow_takeover":true}`)
	require.Contains(t, f.takeOver("owner", "bob", "owner").Message, "two moderators")
}

func TestApproval_NeedsTwoAccountsWithCompanySignIn(t *testing.T) {
	f := newSettledTeam(t)
	f.addAccount("admin")
	f.addAccount("second")
	require.Equal(t, keytransfer.Pending, f.replace("owner", "bob", "new"))
	require.Equal(t, keytransfer.Pending, f.replace("admin", "bob", "new"))
	require.Equal(t, transferred("new"), f.replace("second", "bob", "new"))
}

func TestApproval_IsListedAuditedAndWithdrawnOnlyByItsAuthor(t *testing.T) {
	f := newSettledTeam(t)
	var observed []audit.Action
	f.KeyTransfers.Observe = func(_ context.Context, action audit.Action) { observed = append(observed, action) }
	list := func() []api.PendingTransfer {
		found, err := f.KeyTransfers.ListTransfers(t.Context(), f.Caller("second"), api.Empty{})
		require.NoError(t, err)
		return found.Transfers
	}
	withdraw := func(name string) {
		ref := api.TransferRef{PubKey: nostrtest.PubKey("bob")}
		_, err := f.KeyTransfers.WithdrawTransfer(t.Context(), f.Caller(name), ref)
		require.NoError(t, err)
	}
	f.replace("admin", "bob", "new")
	_, err := f.KeyTransfers.ListTransfers(t.Context(), f.Caller("carol"), api.Empty{})
	require.ErrorIs(t, err, membership.ErrNotModerator)
	withdraw("second")
	require.Len(t, list(), 1)
	require.Equal(t, []nostr.PubKey{nostrtest.PubKey("admin")}, list()[0].ApprovedBy)
	withdraw("admin")
	require.Empty(t, list())

	require.Equal(t, keytransfer.Pending, f.replace("second", "bob", "new"))
	require.Equal(t, transferred("new"), f.replace("admin", "bob", "new"))
	want := []audit.Action{audit.TransferApproved, audit.TransferWithdrawn, audit.TransferApproved, audit.IdentityReplaced}
	require.Equal(t, want, observed)
	records := f.AuditRecords()
	approvers := records[len(records)-1].GetDetails()["approved_by"]
	require.Contains(t, approvers, hexKey("admin"))
	require.Contains(t, approvers, hexKey("second"))
}

func TestApproval_Expires(t *testing.T) {
	f := newTeam(t)
	f.Exec(`UPDATE ingest.community_members SET added_at = now() - interval '1 year' WHERE community_id = $1`)
	f.replace("admin", "bob", "new")
	f.Exec(`UPDATE ingest.transfer_approvals SET approved_at = now() - interval '8 days' WHERE community_id = $1`)
	require.Equal(t, keytransfer.Pending, f.replace("second", "bob", "new"))
}

func TestApproval_AnOwnerCannotDemoteItAway(t *testing.T) {
	t.Parallel()
	f := newSettledTeam(t)
	f.Exec(`UPDATE ingest.communities SET created_at = now() - interval '8 days' WHERE id = $1`)
	require.Equal(t, keytransfer.Pending, f.replace("owner", "bob", "new"))
	for _, admin := range []string{"admin", "second"} {
		for _, role := range []string{"member", "admin"} {
			f.must("owner", nostr.KindRelayChangeRole, storetest.P(admin), nostrtest.Tag("role", role))
		}
	}
	require.Contains(t, f.replace("owner", "bob", "new").Message, "allow_lone_transfer")

	f.Set(`{"allow_lone_transfer":true}`)
	require.Equal(t, transferred("new"), f.replace("owner", "bob", "new"))
}

func TestApproval_IsWaivedInTheFirstWeekOnlyForImportedAuthors(t *testing.T) {
	t.Parallel()
	f := newTeam(t)
	f.Set(`{"allow_lone_transfer":false}`)
	dm := f.conversation("bob", "carol")
	require.Equal(t, keytransfer.NeedsOperator, f.replace("owner", "bob", "the owner's spare key"))
	require.False(t, f.post("the owner's spare key", dm).Accepted())

	f.addAuthor("author")
	require.Equal(t, transferred("carol"), f.replace("owner", "author", "carol"))
	require.Equal(t, keytransfer.NeedsOperator, f.replace("owner", "carol", "the owner's spare key"))

	f.addAuthor("late")
	f.Exec(`UPDATE ingest.communities SET created_at = now() - interval '8 days' WHERE id = $1`)
	require.Equal(t, keytransfer.NeedsOperator, f.replace("owner", "late", "carol"))
}

func TestRecovery_EnforcesRankAndLimits(t *testing.T) {
	f := newSettledTeam(t)
	toEscrow := func(old string) policy.Verdict {
		return f.send("admin", nostr.KindIdentityArchiveRequest, nostrtest.Tag("-"), nostrtest.Tag("transfer"),
			storetest.P(old))
	}
	require.Equal(t, keytransfer.Outranked, toEscrow("owner"))
	require.Equal(t, keytransfer.SuccessorRequired, toEscrow("bob"))

	require.Equal(t, keytransfer.Pending, f.replace("admin", "bob", "spare"))
	f.Exec(`INSERT INTO ingest.transfer_approvals (community_id, pubkey, approver, successor, mode, recovery_code)
SELECT community_id, sha256(int4send(n)), approver, successor, mode, recovery_code
FROM ingest.transfer_approvals, generate_series(2, 200) AS n WHERE community_id = $1`)
	require.Contains(t, f.replace("admin", "carol", "new").Message, "withdraw some first")
	require.Equal(t, keytransfer.Pending, f.replace("second", "carol", "new"))
}

func TestTakeover_IsOnlyOfAPersonAndForAModerator(t *testing.T) {
	f := newSettledTeam(t)
	f.Set(`{"allow_takeover":true}`)
	f.addAuthor("author")
	require.Contains(t, f.takeOver("owner", "author", "admin").Message, "cannot be taken over")
	require.Contains(t, f.takeOver("owner", "bob", "carol").Message, "only an owner or admin can take over")
	require.NoError(t, f.Attest(f.Community, "bot", "carol", time.Time{}))
	f.PutMember(f.Community, "bot", policy.RoleAdmin)
	require.Contains(t, f.takeOver("owner", "bob", "bot").Message, "only an owner or admin can take over")
	require.Equal(t, keytransfer.Pending, f.replace("owner", "carol", "new"))
	require.Equal(t, transferred("new"), f.replace("admin", "carol", "new"))
	require.Contains(t, f.takeOver("owner", "carol", "admin").Message, "replaced")
}
