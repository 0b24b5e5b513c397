package gitdir

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

func newCache(t *testing.T, limits Limits) *Cache {
	t.Helper()
	c, err := NewCache(t.TempDir(), limits, nil, slog.New(slog.DiscardHandler), nil)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

func TestCache_LimitsCommunityToHalf(t *testing.T) {
	c := newCache(t, Limits{Disk: 4 * entryOverhead})
	use := func(community tenant.ID, key string) {
		e, err := c.pin(community, catalog.Pack{Key: key}, func(*entry) error { return nil })
		require.NoError(t, err)
		<-e.loaded
		c.unpin(e)
	}
	use(1, "quiet")
	for _, key := range []string{"a", "b", "c", "d", "e"} {
		use(2, key)
	}
	require.NoError(t, c.reserve(2, 2*entryOverhead))
	require.ErrorContains(t, c.reserve(2, 1), "cache is full")
	require.Contains(t, c.entries, "quiet")

	require.NoError(t, c.reserve(3, 2*entryOverhead))
	require.Empty(t, c.entries)
	require.ErrorContains(t, c.reserve(1, 1), "cache is full")
	c.release(2, 2*entryOverhead)
	c.release(3, 2*entryOverhead)
	require.Empty(t, c.usedBy)
}

func TestTiers_FitTheLimitAndLeaveSlotsForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shared = 2 << 30
		tiers := newTiers(nil, shared)
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var used atomic.Int64
		flood := func(in *tier, community tenant.ID, key byte) (allowed int64) {
			before := used.Load()
			ctx := httpapi.WithCaller(ctx, httpapi.Caller{PubKey: nostr.PubKey{key}})
			for range 10 {
				running.Go(func() {
					_ = in.withSlot(ctx, community, func() error {
						used.Add(commandProcesses * in.heap)
						<-ctx.Done()
						return nil
					})
				})
			}
			synctest.Wait()
			return (used.Load() - before) / (commandProcesses * in.heap)
		}
		require.EqualValues(t, 2, flood(tiers[1], 1, 1))
		require.EqualValues(t, 1, flood(tiers[1], 1, 2))
		require.EqualValues(t, 1, flood(tiers[1], 2, 1))
		require.EqualValues(t, 1, flood(tiers[2], 1, 1))
		require.Zero(t, flood(tiers[2], 2, 1))
		require.EqualValues(t, shared, used.Load())
	})
}

func TestTempFile_CountsAgainstTheCache(t *testing.T) {
	file, err := newCache(t, Limits{Disk: 8}).NewTempFile(1)
	require.NoError(t, err)
	defer file.Close()
	_, err = file.Write([]byte("half"))
	require.NoError(t, err)
	_, err = file.Write([]byte("x"))
	require.ErrorContains(t, err, "cache is full")
}

func TestRun_ReservesSpaceForItsPack(t *testing.T) {
	d := &Dir{cache: newCache(t, Limits{Disk: 8}), community: 1, path: t.TempDir()}
	_, err := d.run(t.Context(), command{args: []string{"version"}, maxFileSize: 5})
	require.ErrorContains(t, err, "cache is full")
}
