package admin_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestHosts_AddRemoveAndLimit(t *testing.T) {
	f := storetest.New(t)
	f.NewCommunity("other.example", api.AccessOpen)
	created, err := f.Communities.CreateCommunity(t.Context(), communities.Spec{
		Host: "three.example", Aliases: []string{"drei.example", "three.example"}, Name: "Three", Description: "The third.",
		Access: api.AccessOpen,
	})
	require.NoError(t, err)
	require.Equal(t, []string{"three.example", "drei.example"}, created.Hosts)
	require.Equal(t, "The third.", created.Description)
	id, err := f.Communities.CommunityByHost(t.Context(), "drei.example")
	require.NoError(t, err)
	require.Equal(t, created.ID, id)

	for _, want := range []bool{true, false} {
		added, err := f.Communities.AddHost(t.Context(), created.ID, "trois.example")
		require.NoError(t, err)
		require.Equal(t, want, added)
	}
	var taken *communities.HostError
	_, err = f.Communities.AddHost(t.Context(), created.ID, "other.example")
	require.ErrorAs(t, err, &taken)
	require.False(t, taken.Retired)
	_, err = f.Communities.CreateCommunity(t.Context(),
		communities.Spec{Host: "four.example", Aliases: []string{"trois.example"}, Access: api.AccessOpen})
	require.ErrorAs(t, err, &taken)
	require.Equal(t, "trois.example", taken.Host)

	require.ErrorIs(t, f.Communities.RemoveHost(t.Context(), created.ID, "three.example"), communities.ErrPrimaryHost)
	require.ErrorIs(t, f.Communities.RemoveHost(t.Context(), f.Community, "trois.example"), txn.ErrNoCommunity)
	require.NoError(t, f.Communities.RemoveHost(t.Context(), created.ID, "trois.example"))
	require.ErrorIs(t, f.Communities.RemoveHost(t.Context(), created.ID, "trois.example"), txn.ErrNoCommunity)
	c, retired, err := f.Communities.Host(t.Context(), "drei.example")
	require.NoError(t, err)
	require.False(t, retired)
	require.Equal(t, created.UUID, c.UUID)
	c, retired, err = f.Communities.Host(t.Context(), "trois.example")
	require.NoError(t, err)
	require.False(t, retired)
	require.Nil(t, c)

	for n := len(created.Hosts); n < communities.MaxHosts; n++ {
		_, err := f.Communities.AddHost(t.Context(), created.ID, fmt.Sprintf("n%d.example", n))
		require.NoError(t, err)
	}
	_, err = f.Communities.AddHost(t.Context(), created.ID, "one-too-many.example")
	require.ErrorIs(t, err, communities.ErrTooManyHosts)
	require.Equal(t, communities.MaxHosts,
		f.Count(fmt.Sprintf(`SELECT count(*) FROM ingest.community_hosts WHERE community_id = %d`,
			created.ID)))
	added, err := f.Communities.AddHost(t.Context(), created.ID, "drei.example")
	require.NoError(t, err)
	require.False(t, added, "re-adding a host succeeds at the limit")
}

func TestCreateCommunity_ConcurrentRequestsCreateOnce(t *testing.T) {
	f := storetest.New(t)
	var group errgroup.Group
	var mu sync.Mutex
	ids, created := map[tenant.ID]bool{}, 0
	for range 8 {
		group.Go(func() error {
			c, err := f.Communities.CreateCommunity(t.Context(),
				communities.Spec{Host: "new.example", Name: "New", Access: api.AccessOpen})
			mu.Lock()
			defer mu.Unlock()
			ids[c.ID] = true
			if c.Created {
				created++
			}
			return err
		})
	}
	require.NoError(t, group.Wait())
	require.Len(t, ids, 1)
	require.Equal(t, 1, created)
	require.Equal(t, 2, f.Count(`SELECT count(*) FROM ingest.communities`), "losing requests must roll back")
	_, err := f.Communities.CommunityByHost(t.Context(), "missing.example")
	require.ErrorIs(t, err, txn.ErrNoCommunity)
}
