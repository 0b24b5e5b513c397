package chat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestJoinPolicy_RequiredToClaimInvite(t *testing.T) {
	f := storetest.New(t).WithKey()
	joinPolicy := membership.NewJoinPolicy("Be kind.", "", false, []byte("secret"))
	f.Configure(func(c *storetest.Config) { c.JoinPolicy = joinPolicy })
	closed, other := f.NewCommunity("closed.example", api.AccessClosed),
		f.NewCommunity("other.example", api.AccessClosed)
	invite, err := f.Members.MintInvite(t.Context(), closed, nostrtest.PubKey("owner"), policy.RoleMember, time.Hour, 2)
	require.NoError(t, err)
	claim := func(name, code, receipt string) error {
		_, err := f.Members.ClaimInvite(t.Context(),
			membership.Claim{Community: closed, PubKey: nostrtest.PubKey(name), Code: code, Receipt: receipt})
		return err
	}
	join := func(name, receipt string) policy.Verdict {
		return f.Submit(f.Command(closed, name, nostr.KindRelayJoinRequest, nostrtest.Tag("claim", invite.Code),
			nostrtest.Tag("policy_receipt", receipt)))
	}
	receipt, problem := joinPolicy.Accept(closed, invite.Code, joinPolicy.Version(), false)
	require.Empty(t, problem)
	elsewhere, _ := joinPolicy.Accept(other, invite.Code, joinPolicy.Version(), false)
	otherCode, _ := joinPolicy.Accept(closed, "v2.nothing", joinPolicy.Version(), false)
	for _, bad := range []string{"", elsewhere, otherCode} {
		require.ErrorIs(t, claim("alice", invite.Code, bad), membership.ErrPolicyRequired)
		require.Equal(t, membership.JoinPolicyRequired, join("alice", bad))
	}
	require.ErrorIs(t, claim("alice", "v2.nothing", otherCode), membership.ErrInviteInvalid)
	require.NoError(t, claim("alice", invite.Code, receipt), "rejected claims must not consume uses")
	require.ErrorIs(t, claim("alice", invite.Code, ""), membership.ErrAlreadyMember)
	require.Equal(t, membership.Welcome, join("bob", receipt))
	require.Equal(t, membership.InviteUsedUp, join("carol", ""))
}

func TestJoinPolicy_BindsReceiptToCodeAndVersion(t *testing.T) {
	secret := []byte("secret")
	p, replica := membership.NewJoinPolicy("terms", "privacy", true, secret),
		membership.NewJoinPolicy("terms", "privacy", true, secret)
	require.Equal(t, p.Version(), replica.Version())
	receipt, problem := p.Accept(1, "code", replica.Version(), true)
	require.Empty(t, problem)
	require.True(t, replica.Verify(1, "code", receipt))
	require.False(t, replica.Verify(2, "code", receipt))
	require.False(t, replica.Verify(1, "other", receipt))
	require.False(t, replica.Verify(1, "code", receipt+"x"))
	require.False(t, replica.Verify(1, "code", ""))
	require.False(t, membership.NewJoinPolicy("terms", "privacy", true, []byte("another")).Verify(1, "code", receipt))

	none, problem := p.Accept(1, "code", p.Version(), false)
	require.Equal(t, membership.AgeUnconfirmed, problem)
	require.Empty(t, none)
	for _, other := range []*membership.JoinPolicy{
		membership.NewJoinPolicy("terms.", "privacy", true, secret), membership.NewJoinPolicy("terms", "", true, secret),
		membership.NewJoinPolicy("termsp", "rivacy", true, secret),
		membership.NewJoinPolicy("terms", "privacy", false, secret),
	} {
		require.NotEqual(t, p.Version(), other.Version())
		require.False(t, other.Verify(1, "code", receipt))
		for _, age := range []bool{true, false} {
			none, problem := other.Accept(1, "code", p.Version(), age)
			require.Equal(t, membership.VersionMismatch, problem)
			require.Empty(t, none)
		}
	}
	withoutAge, problem := membership.NewJoinPolicy("terms", "", false, secret).Accept(1, "code",
		membership.NewJoinPolicy("terms", "", false, secret).Version(), false)
	require.Empty(t, problem)
	require.NotEmpty(t, withoutAge)
}
