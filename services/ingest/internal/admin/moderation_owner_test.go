package admin_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// withMemberAgent gives Bob the agent "enrolled", which has a role of its own.
func (f *team) withMemberAgent(role policy.Role) *team {
	f.T.Helper()
	require.NoError(f.T, f.Attest(f.Community, "enrolled", "bob", time.Time{}))
	f.PutMember(f.Community, "enrolled", role)
	return f
}

func TestRemoval_LocksOutAgentsThatAreMembers(t *testing.T) {
	f := newTeam(t).withMemberAgent(policy.RoleMember)
	f.MustSend("carol", nostr.KindCreateChannel, "plans", nostrtest.Tag("name", "plans"), nostrtest.Tag("private"))
	f.MustSend("carol", nostr.KindPutUser, "plans", storetest.P("enrolled"))
	f.MustAccept(f.Chat("enrolled", "plans", "before"))

	f.MustSend("admin", nostr.KindRelayRemoveMember, "", storetest.P("bob"))
	require.Equal(t, policy.Banned, f.Submit(f.Chat("enrolled", "plans", "without its owner")))

	f.PutMember(f.Community, "bob", policy.RoleMember)
	f.MustAccept(f.Chat("enrolled", "plans", "with its owner again"))
}

func TestRemoval_CannotReachAModeratorThroughItsOwner(t *testing.T) {
	f := newTeam(t).withMemberAgent(policy.RoleAdmin)
	report := f.ValidatedEvent("carol", nostrtest.Kind(nostr.KindReport), storetest.P("bob"))
	f.MustAccept(report)
	require.Equal(t, moderation.AdminProtected, f.resolve(report, "kick"))
	require.Contains(t, f.send("admin", nostr.KindRelayRemoveMember, storetest.P("bob")).Message, "only an owner")
	_, err := f.Moderation.Moderate(t.Context(),
		moderation.Request{Community: f.Community, Actor: nostrtest.PubKey("admin")},
		moderation.UnallowPubKey(nostrtest.PubKey("bob")))
	require.Error(t, err)
	f.MustSend("owner", nostr.KindRelayRemoveMember, "", storetest.P("bob"))
}

// resolve decides a report as "admin".
func (f *team) resolve(report *policy.ValidatedEvent, action string) policy.Verdict {
	f.T.Helper()
	return f.send("admin", nostr.KindResolveReport, nostrtest.Tag("report", storetest.HexID(report)),
		nostrtest.Tag("status", "resolved"), nostrtest.Tag("action", action))
}

func TestResolveReport_SanctionsNobodyIfTheAuthorIsUnknown(t *testing.T) {
	f := newTeam(t)
	bad := f.ValidatedEvent("bob", nostrtest.Content("bad"))
	report := f.ValidatedEvent("second", nostrtest.Kind(nostr.KindReport), storetest.E(bad), storetest.P("carol"))
	f.MustAccept(bad, report, f.ValidatedEvent("bob", storetest.Deletion(storetest.E(bad))...))
	for _, action := range []string{"timeout", "kick", "ban"} {
		require.Contains(t, f.resolve(report, action).Message, "author is unknown", action)
	}
	f.MustAccept(f.ValidatedEvent("carol", nostrtest.Content("still here")))
	require.Zero(t, f.resolve(report, "dismiss"))
	require.Zero(t, f.Count(`SELECT count(pubkey) FROM ingest.moderation_actions WHERE report_id IS NOT NULL`),
		"the log must not repeat the reporter's word")
}
