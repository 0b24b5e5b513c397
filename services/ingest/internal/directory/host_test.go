package directory_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

func TestHosts_AddRemoveAndLimit(t *testing.T) {
	f := storetest.New(t)
	f.NewCommunity("other.example", directory.AccessOpen)
	created, err := f.Directory.CreateCommunity(t.Context(), directory.Spec{
		Host: "three.example", Aliases: []string{"drei.example", "three.example"}, Name: "Three", Description: "The third.",
		Access: directory.AccessOpen,
	})
	require.NoError(t, err)
	require.Equal(t, []string{"three.example", "drei.example"}, created.Hosts)
	require.Equal(t, "The third.", created.Description)
	id, err := f.Directory.CommunityByHost(t.Context(), "drei.example")
	require.NoError(t, err)
	require.Equal(t, created.ID, id)

	for _, want := range []bool{true, false} {
		added, err := f.Directory.AddHost(t.Context(), created.ID, "trois.example")
		require.NoError(t, err)
		require.Equal(t, want, added)
	}
	var taken *directory.HostError
	_, err = f.Directory.AddHost(t.Context(), created.ID, "other.example")
	require.ErrorAs(t, err, &taken)
	require.False(t, taken.Retired)
	_, err = f.Directory.CreateCommunity(t.Context(),
		directory.Spec{Host: "four.example", Aliases: []string{"trois.example"}, Access: directory.AccessOpen})
	require.ErrorAs(t, err, &taken)
	require.Equal(t, "trois.example", taken.Host)

	require.ErrorIs(t, f.Directory.RemoveHost(t.Context(), created.ID, "three.example"), directory.ErrPrimaryHost)
	require.ErrorIs(t, f.Directory.RemoveHost(t.Context(), f.Community, "trois.example"), txn.ErrNoCommunity)
	require.NoError(t, f.Directory.RemoveHost(t.Context(), created.ID, "trois.example"))
	require.ErrorIs(t, f.Directory.RemoveHost(t.Context(), created.ID, "trois.example"), txn.ErrNoCommunity)
	c, retired, err := f.Directory.Host(t.Context(), "drei.example")
	require.NoError(t, err)
	require.False(t, retired)
	require.Equal(t, created.UUID, c.UUID)
	c, retired, err = f.Directory.Host(t.Context(), "trois.example")
	require.NoError(t, err)
	require.False(t, retired)
	require.Nil(t, c)

	for n := len(created.Hosts); n < directory.MaxHosts; n++ {
		_, err := f.Directory.AddHost(t.Context(), created.ID, fmt.Sprintf("n%d.example", n))
		require.NoError(t, err)
	}
	_, err = f.Directory.AddHost(t.Context(), created.ID, "one-too-many.example")
	require.ErrorIs(t, err, directory.ErrTooManyHosts)
	require.Equal(t, directory.MaxHosts,
		f.Count(fmt.Sprintf(`SELECT count(*) FROM ingest.community_hosts WHERE community_id = %d`,
			created.ID)))
	added, err := f.Directory.AddHost(t.Context(), created.ID, "drei.example")
	require.NoError(t, err)
	require.False(t, added, "re-adding a host succeeds at the limit")
}

func TestCreateCommunity_ConcurrentRequestsCreateOnce(t *testing.T) {
	f := storetest.New(t)
	var group errgroup.Group
	var mu sync.Mutex
	ids, created := map[int64]bool{}, 0
	for range 8 {
		group.Go(func() error {
			c, err := f.Directory.CreateCommunity(t.Context(),
				directory.Spec{Host: "new.example", Name: "New", Access: directory.AccessOpen})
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
	_, err := f.Directory.CommunityByHost(t.Context(), "missing.example")
	require.ErrorIs(t, err, txn.ErrNoCommunity)
}
