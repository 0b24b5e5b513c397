package chat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// newClosedFixture returns a fixture whose default community is closed.
func newClosedFixture(t *testing.T) *storetest.Fixture {
	t.Helper()
	f := storetest.New(t).WithKey()
	f.Community = f.NewClosedCommunity()
	return f
}

func attestProvisionally(f *storetest.Fixture, agent, owner string) error {
	_, err := f.Members.Attest(f.T.Context(), membership.Attestation{
		Community: f.Community, Agent: nostrtest.PubKey(agent), Owner: nostrtest.PubKey(owner), Provisional: true,
	}, 2)
	return err
}

func revoke(f *storetest.Fixture, agent, owner string) string {
	return f.Submit(f.Command(f.Community, owner, nostr.KindRevokeAgent, storetest.P(agent))).Message
}

func TestRevokeAgent_LocksOutOwnedKey(t *testing.T) {
	f := storetest.New(t).WithKey() // in an open community, the key needs no attestation
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	leaked := f.ValidatedEvent("bot")
	f.MustAccept(leaked)
	require.Equal(t, `response:{"banned":true}`, revoke(f, "bot", "bob"))
	require.Equal(t, policy.Banned, f.Submit(f.ValidatedEvent("bot", nostrtest.Content("again"))))
	f.MustAccept(f.ValidatedEvent("bob", storetest.Deletion(storetest.E(leaked))...))
}

func TestRevokeAgent_OutlastsBan(t *testing.T) {
	f := newClosedFixture(t)
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	revoke(f, "bot", "bob")
	f.MustAccept(f.Command(f.Community, "admin", nostr.KindUnban, storetest.P("bot")))
	require.ErrorIs(t, f.Attest(f.Community, "bot", "bob", time.Time{}), membership.ErrRevokedAgent)
	require.Equal(t, policy.NotMember, f.Submit(f.ValidatedEvent("bot")))
}

func TestRevokeAgent_VoidsUnusedAttestation(t *testing.T) {
	f := newClosedFixture(t)
	require.Equal(t, `response:{"banned":false}`, revoke(f, "bot", "bob"))
	require.ErrorIs(t, f.Attest(f.Community, "bot", "bob", time.Time{}), membership.ErrRevokedAgent)
}

func TestRevokeAgent_DoesNotAffectOtherUsersKeys(t *testing.T) {
	f := newClosedFixture(t)
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	revoke(f, "bot", "carol")
	revoke(f, "bob", "carol")
	f.MustAccept(f.ValidatedEvent("bot"), f.ValidatedEvent("bob"))

	require.Contains(t, revoke(f, "bob", "bob"), "your own key")
	f.PutMember(f.Community, "bot", policy.RoleOwner)
	require.Contains(t, revoke(f, "bot", "bob"), "owns the community")
}

func TestRevokeAgent_FreesQuota(t *testing.T) {
	f := newClosedFixture(t)
	require.NoError(t, f.Attest(f.Community, "first", "bob", time.Time{}))
	require.NoError(t, f.Attest(f.Community, "second", "bob", time.Time{}))
	revoke(f, "first", "bob")
	require.NoError(t, f.Attest(f.Community, "third", "bob", time.Time{}))
}

func TestRevokeAgent_DoesNotBanProvisionalAgent(t *testing.T) {
	f := newClosedFixture(t)
	require.NoError(t, attestProvisionally(f, "victim", "bob"))
	version := f.ACLVersion(f.Community)
	revoke(f, "victim", "bob")
	require.Greater(t, f.ACLVersion(f.Community), version)
	require.Equal(t, policy.NotMember, f.Submit(f.ValidatedEvent("victim")))
}

func TestAttest_ProvisionalOwnerHasNoPower(t *testing.T) {
	f := newClosedFixture(t)
	require.NoError(t, attestProvisionally(f, "victim", "bob"))
	hall := nostrtest.Channel("hall")
	message := f.Chat("victim", "hall", "mine")
	f.MustAccept(f.Command(f.Community, "victim", nostr.KindCreateChannel, hall), message)
	for _, kind := range []nostr.Kind{nostr.KindMessageEdit, nostr.KindDeletion, nostr.KindDeleteEvent} {
		require.False(t, f.Submit(f.Command(f.Community, "bob", kind, hall, storetest.E(message))).Accepted(), kind)
	}
	require.False(t, f.Submit(f.Command(f.Community, "bob", nostr.KindDeleteChannel, hall)).Accepted())
}

func TestAttest_ProvisionalOwnerDoesNotOutlastJoining(t *testing.T) {
	f := newClosedFixture(t)
	require.NoError(t, attestProvisionally(f, "victim", "bob"))
	f.PutMember(f.Community, "victim", policy.RoleAdmin)
	f.MustAccept(f.Command(f.Community, "admin", nostr.KindBan, storetest.P("bob")), f.ValidatedEvent("victim"))
}

func TestAttest_ProvisionalOwnerDoesNotPassOnBan(t *testing.T) {
	f := newClosedFixture(t)
	require.NoError(t, attestProvisionally(f, "victim", "bob"))
	f.MustAccept(
		f.Command(f.Community, "admin", nostr.KindBan, storetest.P("bob")),
		f.Command(f.Community, "admin", nostr.KindRelayAddMember, storetest.P("victim")),
	)
}

func TestAttest_SignatureReplacesProvisionalOwner(t *testing.T) {
	f := newClosedFixture(t)
	for agent, owner := range map[string]string{"confirmed": "bob", "replaced": "carol"} {
		require.NoError(t, attestProvisionally(f, agent, "bob"))
		require.NoError(t, f.Attest(f.Community, agent, owner, time.Time{}))
		require.Equal(t, `response:{"banned":true}`, revoke(f, agent, owner), agent)
	}
}

func TestSetProfile_OutgoingWebhooksRequireModerator(t *testing.T) {
	f := newClosedFixture(t)
	const allowed = `SELECT count(*) FROM ingest.communities WHERE outgoing_webhooks`
	on := nostrtest.Tag("outgoing_webhooks", "true")
	require.False(t, f.Submit(f.Command(f.Community, "bob", nostr.KindRelaySetProfile, on)).Accepted())
	require.Zero(t, f.Count(allowed))
	f.MustAccept(f.Command(f.Community, "admin", nostr.KindRelaySetProfile, on))
	require.Equal(t, 1, f.Count(allowed))
}

func TestAttest_StoresNoProvisionalOwnerWhoGrantsNothing(t *testing.T) {
	f := newClosedFixture(t)
	require.NoError(t, attestProvisionally(f, "carol", "bob"), "a member")
	f.Set(`{"agents":"refuse"}`)
	require.NoError(t, attestProvisionally(f, "refused", "bob"))
	f.Set(`{"agents":"admit","access":"open"}`)
	require.NoError(t, attestProvisionally(f, "visitor", "bob"))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.agents`))
}

func TestAttest_RefusesTheKeyOfACompanyAccount(t *testing.T) {
	f := newClosedFixture(t)
	f.Exec(`INSERT INTO ingest.people (community_id, issuer, subject, pubkey) VALUES ($1, 'issuer', 'ann', $2)`,
		storetest.Key("ann"))
	require.ErrorIs(t, f.Attest(f.Community, "ann", "bob", time.Time{}), membership.ErrPersonAgent)
}
