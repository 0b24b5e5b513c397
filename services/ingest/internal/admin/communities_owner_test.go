package admin_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestTransferCommunity_ReplacesOwner(t *testing.T) {
	f := storetest.New(t)
	owner, bob, carol := nostrtest.PubKey("owner"), nostrtest.PubKey("bob"), nostrtest.PubKey("carol")
	role := func(k nostr.PubKey) string {
		return queryString(f, fmt.Sprintf(`
SELECT coalesce((SELECT role FROM ingest.community_members WHERE pubkey = '\x%s' AND community_id = %d), '')`,
			k, f.Community))
	}
	_, err := f.Communities.TransferCommunity(t.Context(), f.Community, bob, &carol)
	require.ErrorIs(t, err, communities.ErrOwnerConflict)
	require.Empty(t, role(bob))
	result, err := f.Communities.TransferCommunity(t.Context(), f.Community, bob, &owner)
	require.NoError(t, err)
	require.True(t, result.Changed)
	require.Equal(t, &owner, result.Previous)
	require.Equal(t, []string{"owner", "member"}, []string{role(bob), role(owner)})
	result, err = f.Communities.TransferCommunity(t.Context(), f.Community, bob, &owner)
	require.NoError(t, err)
	require.False(t, result.Changed, "a repeated transfer is a no-op")

	// RotateOwner transfers an existing community and demotes the previous owner to admin.
	created, err := f.Communities.CreateCommunity(t.Context(), communities.Spec{
		Host: "one.example", Access: api.AccessOpen, Owner: &carol, Existing: communities.RotateOwner,
	})
	require.NoError(t, err)
	require.False(t, created.Created)
	require.Equal(t, &carol, created.Owner)
	require.Equal(t, []string{"owner", "admin"}, []string{role(carol), role(bob)})
	_, err = f.Communities.CreateCommunity(t.Context(), communities.Spec{
		Host: "one.example", Access: api.AccessOpen, Owner: &carol, Existing: communities.RejectExisting,
	})
	require.ErrorIs(t, err, communities.ErrCommunityExists)
	created, err = f.Communities.CreateCommunity(t.Context(),
		communities.Spec{Host: "one.example", Name: "other", Access: api.AccessClosed, Owner: &bob})
	require.NoError(t, err)
	require.Equal(t, []string{"name", "access", "owner"}, created.Differences)
	created, err = f.Communities.CreateCommunity(t.Context(),
		communities.Spec{Host: "one.example", Name: "one.example", Access: api.AccessOpen, Owner: &carol})
	require.NoError(t, err)
	require.Empty(t, created.Differences)

	_, err = f.Moderation.Moderate(t.Context(), moderation.Request{Community: f.Community, Actor: carol},
		moderation.BanPubKey(owner))
	require.NoError(t, err)
	_, err = f.Communities.TransferCommunity(t.Context(), f.Community, owner, &carol)
	require.ErrorIs(t, err, membership.ErrBanned)
	disown := func() {
		_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.community_members WHERE role = 'owner'`)
		require.NoError(t, err)
	}
	disown()
	_, err = f.Communities.TransferCommunity(t.Context(), f.Community, carol, &bob)
	require.ErrorIs(t, err, communities.ErrNoOwner, "an owner was expected but there is none")
	result, err = f.Communities.TransferCommunity(t.Context(), f.Community, carol, nil)
	require.NoError(t, err)
	require.True(t, result.Changed)
	require.Nil(t, result.Previous)
	require.Equal(t, "owner", role(carol), "an ownerless community can be transferred")
	disown()
	_, err = f.Communities.CreateCommunity(t.Context(), communities.Spec{
		Host: "one.example", Access: api.AccessOpen, Owner: &carol, Existing: communities.RotateOwner,
	})
	require.NoError(t, err)
	require.Equal(t, "owner", role(carol), "RotateOwner assigns an ownerless community")
}

func TestOwnerQuota_ExactUnderConcurrency(t *testing.T) {
	f := storetest.New(t)
	f.Configure(func(c *storetest.Config) { c.MaxOwned = 3 })
	alice := nostrtest.PubKey("alice")
	var group errgroup.Group
	var rejected atomic.Int64
	for n := range 8 {
		group.Go(func() error {
			_, err := f.Communities.CreateCommunity(t.Context(),
				communities.Spec{Host: fmt.Sprintf("n%d.example", n), Access: api.AccessOpen, Owner: &alice})
			if _, ok := errors.AsType[*communities.OwnerQuotaError](err); ok {
				rejected.Add(1)
				return nil
			}
			return err
		})
	}
	require.NoError(t, group.Wait())
	require.EqualValues(t, 5, rejected.Load())
	var quotaErr *communities.OwnerQuotaError
	_, err := f.Communities.TransferCommunity(t.Context(), f.Community, alice, nil)
	require.ErrorAs(t, err, &quotaErr)
	_, err = f.Communities.PutMember(t.Context(), f.Community, alice, policy.RoleOwner)
	require.ErrorAs(t, err, &quotaErr)
	_, err = f.Communities.CreateCommunity(t.Context(), communities.Spec{
		Host: "one.example", Access: api.AccessOpen, Owner: &alice, Existing: communities.RotateOwner,
	})
	require.ErrorAs(t, err, &quotaErr)
	owned, err := f.Communities.ListOwned(t.Context(), alice)
	require.NoError(t, err)
	require.Len(t, owned, 3)
	_, err = f.Communities.PutMember(t.Context(), owned[0].ID, alice, policy.RoleOwner)
	require.NoError(t, err, "existing ownership is not counted twice")

	// An archived community counts against the quota, but one being deleted does not.
	_, _, err = f.Communities.ArchiveCommunity(t.Context(), owned[0].ID, &alice)
	require.NoError(t, err)
	_, err = f.Communities.TransferCommunity(t.Context(), f.Community, alice, nil)
	require.ErrorAs(t, err, &quotaErr)
	_, err = f.Communities.DeleteCommunity(t.Context(), communities.Ref{Host: owned[0].Host()}, alice, "request")
	require.NoError(t, err)
	_, err = f.Communities.TransferCommunity(t.Context(), f.Community, alice, nil)
	require.NoError(t, err)
}
