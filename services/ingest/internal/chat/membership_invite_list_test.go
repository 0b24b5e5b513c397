package chat_test

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestInvite_ListAndRevoke(t *testing.T) {
	f := storetest.New(t).WithKey()
	other := f.NewClosedCommunity()
	mint := func(ttl time.Duration, uses int) string {
		invite, err := f.Members.MintInvite(t.Context(), f.Community, nostrtest.PubKey("owner"), policy.RoleGuest, ttl, uses)
		require.NoError(t, err)
		return invite.Code
	}
	claim := func(name, code string) error {
		_, err := f.Members.ClaimInvite(t.Context(),
			membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey(name), Code: code})
		return err
	}
	list := func(actor string) ([]api.Invite, error) {
		out, err := f.Members.ListInvites(t.Context(), f.Caller(actor), api.Empty{})
		return out.Invites, err
	}
	revoke := func(community tenant.ID, actor, id string) error {
		caller := httpapi.Caller{Community: community, PubKey: nostrtest.PubKey(actor)}
		_, err := f.Members.RevokeInvite(t.Context(), caller, api.InviteRef{ID: id})
		return err
	}
	var ownerCode string
	_, err := f.Events.Modify(t.Context(), f.Community, nostrtest.PubKey("operator"), func(tx *txn.Tx) (err error) {
		ownerCode, err = membership.InviteOwner(t.Context(), tx)
		return err
	})
	require.NoError(t, err)
	mint(-time.Second, 0)
	require.NoError(t, claim("alice", mint(time.Hour, 1)))
	code := mint(time.Hour, 5)
	require.NoError(t, claim("bob", code))

	invites, err := list("owner")
	require.NoError(t, err)
	require.Len(t, invites, 1, "expired, used-up and owner invites are not listed")
	invite := invites[0]
	require.Equal(t, []any{"guest", uint32(1), uint32(5)}, []any{invite.Role, invite.Uses, *invite.MaxUses})
	_, err = list("bob")
	require.Equal(t, fault.Restricted, fault.ReasonOf(err))

	ownerID := hex.EncodeToString(policy.HashInviteCode(ownerCode)[:8])
	require.Equal(t, fault.NotFound, fault.ReasonOf(revoke(f.Community, "owner", ownerID)))
	require.Equal(t, fault.NotFound, fault.ReasonOf(revoke(other, "owner", invite.ID)))
	require.Equal(t, fault.Restricted, fault.ReasonOf(revoke(f.Community, "bob", invite.ID)))
	require.Equal(t, fault.Invalid, fault.ReasonOf(revoke(f.Community, "owner", "")))
	require.NoError(t, revoke(f.Community, "owner", invite.ID))
	require.ErrorIs(t, claim("carol", code), membership.ErrInviteInvalid)
	require.Contains(t, f.MemberList(f.Community), nostrtest.PubKey("bob").String())
}

func TestInvite_IsRevokedByItsIDOrItsCode(t *testing.T) {
	f := storetest.New(t).WithKey()
	owner := storetest.Client(t, f.Caller("owner"), f.Members.Handle)
	for _, selector := range []func(api.NewInvite) api.InviteSelector{
		func(i api.NewInvite) api.InviteSelector { return api.InviteSelector{ID: i.ID} },
		func(i api.NewInvite) api.InviteSelector { return api.InviteSelector{Code: i.Code} },
	} {
		invite, err := api.CreateInvite.Call(t.Context(), owner, api.InviteRequest{})
		require.NoError(t, err)
		list, err := api.ListInvites.Call(t.Context(), owner, api.Empty{})
		require.NoError(t, err)
		require.Len(t, list.Invites, 1)
		require.Equal(t, invite.ID, list.Invites[0].ID)

		revoked, err := api.RevokeInviteLink.Call(t.Context(), owner, selector(invite))
		require.NoError(t, err)
		require.Equal(t, invite.ID, revoked.ID)
		records := f.AuditRecords()
		require.Equal(t, invite.ID, records[len(records)-1].GetObjectId())
		_, err = f.Members.ClaimInvite(t.Context(),
			membership.Claim{Community: f.Community, PubKey: nostrtest.PubKey("bob"), Code: invite.Code})
		require.ErrorIs(t, err, membership.ErrInviteInvalid)
		_, err = api.RevokeInviteLink.Call(t.Context(), owner, selector(invite))
		require.Equal(t, fault.NotFound, fault.ReasonOf(err))
	}
}
