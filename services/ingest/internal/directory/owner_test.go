package directory_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestTransferCommunity_ReplacesOwner(t *testing.T) {
	f := storetest.New(t)
	owner, bob, carol := nostrtest.PubKey("owner"), nostrtest.PubKey("bob"), nostrtest.PubKey("carol")
	role := func(k nostr.PubKey) string {
		return queryString(f, fmt.Sprintf(`SELECT coalesce((SELECT role FROM ingest.community_members WHERE pubkey = '\x%s' AND community_id = %d), '')`, k, f.Community))
	}
	_, err := f.Directory.TransferCommunity(t.Context(), f.Community, bob, &carol)
	require.ErrorIs(t, err, directory.ErrOwnerConflict)
	require.Empty(t, role(bob))
	done, err := f.Directory.TransferCommunity(t.Context(), f.Community, bob, &owner)
	require.NoError(t, err)
	require.True(t, done.Changed)
	require.Equal(t, &owner, done.Previous)
	require.Equal(t, []string{"owner", "member"}, []string{role(bob), role(owner)})
	done, err = f.Directory.TransferCommunity(t.Context(), f.Community, bob, &owner)
	require.NoError(t, err)
	require.False(t, done.Changed, "to ask again changes nothing")

	// A community that is made again for another owner goes to that one, and the one before stays an
	// admin.
	made, err := f.Directory.CreateCommunity(t.Context(),
		directory.Spec{Host: "one.example", Access: directory.AccessOpen, Owner: &carol, Existing: directory.RotateOwner})
	require.NoError(t, err)
	require.False(t, made.Created)
	require.Equal(t, &carol, made.Owner)
	require.Equal(t, []string{"owner", "admin"}, []string{role(carol), role(bob)})
	_, err = f.Directory.CreateCommunity(t.Context(),
		directory.Spec{Host: "one.example", Access: directory.AccessOpen, Owner: &carol, Existing: directory.RejectExisting})
	require.ErrorIs(t, err, directory.ErrCommunityExists)
	made, err = f.Directory.CreateCommunity(t.Context(),
		directory.Spec{Host: "one.example", Name: "other", Access: directory.AccessClosed, Owner: &bob})
	require.NoError(t, err)
	require.Equal(t, []string{"name", "access", "owner"}, made.Differences)
	made, err = f.Directory.CreateCommunity(t.Context(),
		directory.Spec{Host: "one.example", Name: "one.example", Access: directory.AccessOpen, Owner: &carol})
	require.NoError(t, err)
	require.Empty(t, made.Differences)

	_, err = f.Moderation.Moderate(t.Context(), moderation.Request{Community: f.Community, Actor: carol},
		moderation.BanPubKey(owner))
	require.NoError(t, err)
	_, err = f.Directory.TransferCommunity(t.Context(), f.Community, owner, &carol)
	require.ErrorIs(t, err, membership.ErrBanned)
	disown := func() {
		_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.community_members WHERE role = 'owner'`)
		require.NoError(t, err)
	}
	disown()
	_, err = f.Directory.TransferCommunity(t.Context(), f.Community, carol, &bob)
	require.ErrorIs(t, err, directory.ErrNoOwner, "who is expected to own it does not")
	done, err = f.Directory.TransferCommunity(t.Context(), f.Community, carol, nil)
	require.NoError(t, err)
	require.True(t, done.Changed)
	require.Nil(t, done.Previous)
	require.Equal(t, "owner", role(carol), "nobody was expected, and nobody is what there was")
	disown()
	_, err = f.Directory.CreateCommunity(t.Context(),
		directory.Spec{Host: "one.example", Access: directory.AccessOpen, Owner: &carol, Existing: directory.RotateOwner})
	require.NoError(t, err)
	require.Equal(t, "owner", role(carol), "one that belonged to nobody belongs to who is named")
}

// However many calls come at once, nobody owns more communities than allowed.
func TestOwnerQuota_ExactUnderConcurrency(t *testing.T) {
	f := storetest.New(t)
	f.Configure(func(c *storetest.Config) { c.MaxOwned = 3 })
	alice := nostrtest.PubKey("alice")
	var group errgroup.Group
	var refused atomic.Int64
	for n := range 8 {
		group.Go(func() error {
			_, err := f.Directory.CreateCommunity(t.Context(),
				directory.Spec{Host: fmt.Sprintf("n%d.example", n), Access: directory.AccessOpen, Owner: &alice})
			var many *directory.OwnerQuotaError
			if errors.As(err, &many) {
				refused.Add(1)
				return nil
			}
			return err
		})
	}
	require.NoError(t, group.Wait())
	require.EqualValues(t, 5, refused.Load())
	var many *directory.OwnerQuotaError
	_, err := f.Directory.TransferCommunity(t.Context(), f.Community, alice, nil)
	require.ErrorAs(t, err, &many)
	_, err = f.Directory.PutMember(t.Context(), f.Community, alice, policy.RoleOwner)
	require.ErrorAs(t, err, &many)
	_, err = f.Directory.CreateCommunity(t.Context(),
		directory.Spec{Host: "one.example", Access: directory.AccessOpen, Owner: &alice, Existing: directory.RotateOwner})
	require.ErrorAs(t, err, &many)
	owned, err := f.Directory.ListOwned(t.Context(), alice)
	require.NoError(t, err)
	require.Len(t, owned, 3)
	_, err = f.Directory.PutMember(t.Context(), owned[0].ID, alice, policy.RoleOwner)
	require.NoError(t, err, "what it owns it may own")

	// An archived one counts, one that is being deleted does not.
	_, _, err = f.Directory.ArchiveCommunity(t.Context(), owned[0].ID, &alice)
	require.NoError(t, err)
	_, err = f.Directory.TransferCommunity(t.Context(), f.Community, alice, nil)
	require.ErrorAs(t, err, &many)
	_, err = f.Directory.DeleteCommunity(t.Context(), directory.Ref{Host: owned[0].Host()}, alice, "request")
	require.NoError(t, err)
	_, err = f.Directory.TransferCommunity(t.Context(), f.Community, alice, nil)
	require.NoError(t, err)
}
