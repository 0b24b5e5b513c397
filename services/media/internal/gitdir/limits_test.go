package gitdir

import (
	"context"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

func newCache(t *testing.T, limits Limits) *Cache {
	t.Helper()
	c, err := NewCache(t.TempDir(), limits, nil, slog.New(slog.DiscardHandler))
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

func TestWatchdog_KillsInHeaviestCommunity(t *testing.T) {
	var killed []int
	groups := map[int]processGroup{}
	for id, community := range []tenant.ID{1, 2, 2, 2, 2} {
		groups[id] = processGroup{community, func(error) { killed = append(killed, id) }}
	}
	newWatchdog(100, nil).enforce(groups, map[int]int64{0: 50, 1: 20, 2: 40, 3: 35, 4: 30})
	require.Equal(t, []int{2, 3}, killed)
}

func TestDir_CountsMemoryOfGitChildren(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux enforces the limit")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir, err := newCache(t, Limits{Memory: 16 << 20}).Open(ctx, catalog.Snapshot{Head: "refs/heads/main"})
	require.NoError(t, err)
	defer dir.Close()
	// dd holds its buffer while it blocks on the pipe.
	_, err = dir.run(ctx, command{args: []string{"-c", "alias.hog=!dd if=/dev/zero bs=32M count=1 | sleep 90", "hog"}})
	require.ErrorContains(t, err, "max-memory")
}
