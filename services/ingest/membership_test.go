package ingest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// withKey gives the relay a key.
func withKey(o *options) { o.cfg.RelayKey = config.NewSecret(nostrtest.Key("relay").Hex()) }

// claim returns the status of a claim, or the code of its error, which Buzz's clients read from the message.
func claim(t *testing.T, c api.Client, in api.Claim) string {
	t.Helper()
	claimed, err := api.ClaimInvite.Call(t.Context(), c, in)
	if err == nil {
		return claimed.Status
	}
	require.Equal(t, fault.Restricted, fault.ReasonOf(err))
	require.EqualValues(t, fault.CodeOf(err), fault.Message(err))
	return fault.Message(err)
}

func TestMemberList_IsPublishedForEveryKindOfChange(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	one, two := h.start("one", withKey), h.start("two", withKey)
	h.awaitBucket()
	community := h.createCommunity(one, "team.example", closed)
	require.NoError(t, two.putMember(t.Context(), "team.example", "bob", "member"))
	_, err := manage(t, one.as(community, "owner"), "banpubkey", nostrtest.PubKey("bob"))
	require.NoError(t, err)
	invite, err := api.CreateInvite.Call(t.Context(), two.as(community, "owner"), api.InviteRequest{})
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(72*time.Hour), time.Unix(invite.ExpiresAt, 0), time.Hour)
	require.Equal(t, "joined", claim(t, one.as(community, "carol"), api.Claim{Code: invite.Code}))
	_, err = api.ClaimInvite.Call(t.Context(), one.as(community, "bob"), api.Claim{Code: invite.Code})
	requireCode(t, errcode.Banned, err)

	// A join request is not stored, but a retry on another replica must still be deduplicated.
	join := event(t, "dave", nostrtest.Kind(nostr.KindRelayJoinRequest), nostrtest.Tag("claim", invite.Code))
	requireVerdict(t, commonv1.Reason_REASON_UNSPECIFIED, "info: welcome to this relay",
		h.openStream(one).submit(submitAs(community, join, "dave")))
	requireVerdict(t, commonv1.Reason_REASON_DUPLICATE, "you are already a member of this relay",
		h.openStream(two).submit(submitAs(community, join, "dave")))
	bad := event(t, "erin", nostrtest.Kind(nostr.KindRelayJoinRequest), nostrtest.Tag("claim", "x"))
	requireVerdict(t, commonv1.Reason_REASON_RESTRICTED, "that is an invalid invite code",
		h.openStream(one).submit(submitAs(community, bad, "erin")))

	count := map[nostr.Kind]int{}
	var last *nostr.Event
	for _, e := range h.published() {
		ev, err := wire.DecodeEvent(e.GetRaw(), wire.DefaultLimits())
		require.NoError(t, err)
		require.NoError(t, ev.Verify())
		require.Equal(t, nostrtest.PubKey("relay"), ev.PubKey)
		if count[ev.Kind]++; ev.Kind == nostr.KindRelayMembers && (last == nil || ev.CreatedAt > last.CreatedAt) {
			last = ev
		}
	}
	require.Equal(t, map[nostr.Kind]int{
		nostr.KindRelayMembers: 5, nostr.KindRelayMemberAdded: 4, nostr.KindRelayMemberRemoved: 1, nostr.KindRelayRole: 4,
	}, count)
	require.Equal(t, 3, last.Tags.Count("member"), "owner, carol and dave")
}

func TestInvites_RejectInvalidRequests(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "team.example", closed)
	owner := r.as(community, "owner")
	for name, in := range map[string]api.InviteRequest{
		"TTL too short": {TTLSeconds: new(int64(0))},
		"TTL too long":  {TTLSeconds: new(int64(31 * 24 * 3600))},
		"no uses":       {MaxUses: new(uint32(0))},
		"too many uses": {MaxUses: new(uint32(10_001))},
		"owner role":    {Role: "owner"},
	} {
		_, err := api.CreateInvite.Call(t.Context(), owner, in)
		requireCode(t, errcode.Invalid, err, name)
	}
	for _, caller := range []api.Client{r.as(community, "non-member"), r.as(community+9, "owner")} {
		_, err := api.CreateInvite.Call(t.Context(), caller, api.InviteRequest{})
		requireCode(t, errcode.ModeratorRequired, err)
	}
	// Without a relay key, codes work over HTTP, but there is no invite event and join commands fail.
	_, err := api.CreateInviteEvent.Call(t.Context(), owner, api.Empty{})
	requireCode(t, errcode.Unsupported, err)
	invite, err := api.CreateInvite.Call(t.Context(), owner,
		api.InviteRequest{TTLSeconds: new(int64(3600)), MaxUses: new(uint32(1))})
	require.NoError(t, err)
	require.Equal(t, "https://team.example/invite/"+invite.Code, invite.URL)
	join := event(t, "dave", nostrtest.Kind(nostr.KindRelayJoinRequest), nostrtest.Tag("claim", invite.Code))
	got := h.openStream(r).submit(submitAs(community, join, "dave"))
	requireVerdict(t, commonv1.Reason_REASON_RESTRICTED,
		"this command requires a relay signing key, which is not configured", got)
	require.Equal(t, "invite_invalid", claim(t, r.as(community, "dave"), api.Claim{Code: "v2.nothing"}))
	require.Equal(t, "joined", claim(t, r.as(community, "dave"), api.Claim{Code: invite.Code}))
	require.Equal(t, "already_member", claim(t, r.as(community, "dave"), api.Claim{Code: invite.Code}))
	require.Equal(t, "invite_exhausted", claim(t, r.as(community, "erin"), api.Claim{Code: invite.Code}))
	require.Equal(t, "invite_invalid", claim(t, r.as(community, "erin"), api.Claim{Code: strings.Repeat("x", 257)}))
	require.Zero(t, h.count(`SELECT count(*) FROM ingest.events`))
}

func TestJoinPolicy_ReceiptIsValidOnEveryReplica(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	withPolicy := func(o *options) {
		withKey(o)
		o.cfg.JoinTerms, o.cfg.JoinAgeAttestation = "# Terms", true
	}
	one, two := h.start("one", withPolicy), h.start("two", withPolicy)
	community := h.createCommunity(one, "team.example", closed)
	carol := one.as(community, "carol")
	invite, err := api.CreateInvite.Call(t.Context(), one.as(community, "owner"), api.InviteRequest{})
	require.NoError(t, err)
	got, err := api.GetJoinPolicy.Call(t.Context(), two.as(community, "carol"), api.Empty{})
	require.NoError(t, err)
	version := got.Policy.Version
	require.Equal(t, &api.JoinPolicy{Terms: "# Terms", RequiresAge: true, Version: version}, got.Policy)
	for reason, in := range map[string]api.PolicyAcceptance{
		"age":            {Code: invite.Code, Version: version},
		"policy_version": {Code: invite.Code, AgeConfirmed: true},
	} {
		_, err := api.AcceptJoinPolicy.Call(t.Context(), carol, in)
		requireCode(t, errcode.JoinPolicyNotAccepted, err)
		var detailed *httpapi.DetailedError
		require.ErrorAs(t, err, &detailed)
		require.Equal(t, reason, detailed.Details.Reason)
	}
	accept := func(code string) (api.PolicyReceipt, error) {
		return api.AcceptJoinPolicy.Call(t.Context(), carol,
			api.PolicyAcceptance{Code: code, Version: version, AgeConfirmed: true})
	}
	for _, code := range []string{"", strings.Repeat("x", 257)} {
		_, err := accept(code)
		requireCode(t, errcode.Invalid, err)
		require.Equal(t, "code must have 1 to 256 bytes", fault.Message(err))
	}
	_, err = accept("unknown codes also get a receipt")
	require.NoError(t, err)
	receipt, err := accept(invite.Code)
	require.NoError(t, err)
	require.Equal(t, "join_policy_required", claim(t, two.as(community, "carol"), api.Claim{Code: invite.Code}))
	require.Equal(t, "joined",
		claim(t, two.as(community, "carol"), api.Claim{Code: invite.Code, Receipt: receipt.Receipt}))

	none := h.start("without").as(community, "carol")
	got, err = api.GetJoinPolicy.Call(t.Context(), none, api.Empty{})
	require.NoError(t, err)
	require.Nil(t, got.Policy)
	_, err = api.AcceptJoinPolicy.Call(t.Context(), none, api.PolicyAcceptance{Code: "x"})
	requireCode(t, errcode.JoinPolicyNotConfigured, err)
}
