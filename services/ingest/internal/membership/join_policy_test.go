package membership_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// Who joins with an invite has to accept the policy, at either door, and not before the code is
// good. Who is a member is not asked again.
func TestJoinPolicy_RequiredToClaimInvite(t *testing.T) {
	f := storetest.New(t).WithKey()
	asks := membership.NewJoinPolicy("Be kind.", "", false, []byte("secret"))
	f.Configure(func(c *storetest.Config) { c.JoinPolicy = asks })
	closed, other := f.NewCommunity("closed.example", directory.AccessClosed),
		f.NewCommunity("other.example", directory.AccessClosed)
	invite, err := f.Members.MintInvite(t.Context(), closed, nostrtest.PubKey("owner"), time.Hour, 2)
	require.NoError(t, err)
	claim := func(name, code, receipt string) error {
		_, err := f.Members.ClaimInvite(t.Context(),
			membership.Claim{Community: closed, PubKey: nostrtest.PubKey(name), Code: code, Receipt: receipt})
		return err
	}
	join := func(name, receipt string) policy.Verdict {
		v, _ := f.Execute(f.Command(closed, name, nostr.KindRelayJoinRequest, nostrtest.Tag("claim", invite.Code),
			nostrtest.Tag("policy_receipt", receipt)))
		return v
	}
	receipt, wrong := asks.Accept(closed, invite.Code, asks.Version(), false)
	require.Empty(t, wrong)
	elsewhere, _ := asks.Accept(other, invite.Code, asks.Version(), false)
	of, _ := asks.Accept(closed, "v2.nothing", asks.Version(), false)
	for _, bad := range []string{"", elsewhere, of} {
		require.ErrorIs(t, claim("alice", invite.Code, bad), membership.ErrPolicyRequired)
		require.Equal(t, membership.JoinPolicyRequired, join("alice", bad))
	}
	require.ErrorIs(t, claim("alice", "v2.nothing", of), membership.ErrInviteInvalid)
	require.NoError(t, claim("alice", invite.Code, receipt), "what was refused used nothing up")
	require.ErrorIs(t, claim("alice", invite.Code, ""), membership.ErrAlreadyMember)
	require.Equal(t, membership.Welcome, join("bob", receipt))
	require.Equal(t, membership.InviteUsedUp, join("carol", ""))
}

// A receipt is good for one code in one community, as long as the policy says the same, on every
// replica with the secret.
func TestJoinPolicy_BindsReceiptToCodeAndVersion(t *testing.T) {
	secret := []byte("secret")
	p, replica := membership.NewJoinPolicy("terms", "privacy", true, secret),
		membership.NewJoinPolicy("terms", "privacy", true, secret)
	require.Equal(t, p.Version(), replica.Version())
	receipt, wrong := p.Accept(1, "code", replica.Version(), true)
	require.Empty(t, wrong)
	require.True(t, replica.Verify(1, "code", receipt))
	require.False(t, replica.Verify(2, "code", receipt))
	require.False(t, replica.Verify(1, "other", receipt))
	require.False(t, replica.Verify(1, "code", receipt+"x"))
	require.False(t, replica.Verify(1, "code", ""))
	require.False(t, membership.NewJoinPolicy("terms", "privacy", true, []byte("another")).Verify(1, "code", receipt))

	none, wrong := p.Accept(1, "code", p.Version(), false)
	require.Equal(t, membership.AgeUnconfirmed, wrong)
	require.Empty(t, none)
	for _, other := range []*membership.JoinPolicy{
		membership.NewJoinPolicy("terms.", "privacy", true, secret), membership.NewJoinPolicy("terms", "", true, secret),
		membership.NewJoinPolicy("termsp", "rivacy", true, secret),
		membership.NewJoinPolicy("terms", "privacy", false, secret),
	} {
		require.NotEqual(t, p.Version(), other.Version())
		require.False(t, other.Verify(1, "code", receipt))
		for _, age := range []bool{true, false} {
			none, wrong := other.Accept(1, "code", p.Version(), age)
			require.Equal(t, membership.VersionMismatch, wrong)
			require.Empty(t, none)
		}
	}
	young, wrong := membership.NewJoinPolicy("terms", "", false, secret).Accept(1, "code",
		membership.NewJoinPolicy("terms", "", false, secret).Version(), false)
	require.Empty(t, wrong)
	require.NotEmpty(t, young)
}
