package limit_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var epoch = time.Unix(1_700_000_000, 0)

func TestKeyed_LimitsEachKeySeparately(t *testing.T) {
	k := limit.NewKeyed[string](10, 5, 100)
	for range 5 {
		_, ok := k.Allow("a", 1, epoch)
		require.True(t, ok)
	}
	wait, ok := k.Allow("a", 1, epoch)
	require.False(t, ok)
	require.Equal(t, 100*time.Millisecond, wait)
	_, ok = k.Allow("b", 5, epoch)
	require.True(t, ok, "another key")
	_, ok = k.Allow("a", 1, epoch.Add(wait))
	require.True(t, ok, "after the wait")
	_, ok = k.Allow("a", 5, epoch.Add(time.Hour))
	require.True(t, ok, "the bucket refills up to the burst")
	_, ok = k.Allow("a", 1, epoch.Add(time.Hour))
	require.False(t, ok)

	wait, ok = k.Allow("c", 6, epoch)
	require.False(t, ok, "more than burst")
	require.Equal(t, 500*time.Millisecond, wait)
	_, ok = k.Allow("c", 5, epoch)
	require.True(t, ok, "a denied request takes no tokens")
}

func TestAllow_Unlimited(t *testing.T) {
	k := limit.NewKeyed[int](0, 1, 1)
	b := limit.NewBucket(-1, 1)
	for range 100 {
		_, ok := k.Allow(1, 1_000, epoch)
		require.True(t, ok)
		_, ok = b.Allow(1_000, epoch)
		require.True(t, ok)
	}
	require.Zero(t, k.Len())
}

func TestKeyed_MemoryIsBounded(t *testing.T) {
	k := limit.NewKeyed[string](1, 1, 160)
	for i := range 10_000 {
		k.Allow(strconv.Itoa(i), 1, epoch)
	}
	require.Equal(t, 160, k.Len())
}

func TestKeyed_EvictsLeastRecentlyUsed(t *testing.T) {
	k := limit.NewKeyed[int](1, 1, 8)
	k.Allow(-1, 1, epoch)
	for i := range 1000 {
		k.Allow(i, 1, epoch)
		_, ok := k.Allow(-1, 1, epoch)
		require.False(t, ok, "an active key must not be evicted")
	}
}

// For any request sequence, permits never exceed the burst plus the refill, and the reported wait is
// exact.
func TestBucket_Properties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := rapid.IntRange(1, 1000).Draw(t, "rate")
		burst := rapid.IntRange(1, 100).Draw(t, "burst")
		b, k := limit.NewBucket(float64(rate), burst), limit.NewKeyed[int](float64(rate), burst, 1)
		now, granted := epoch, 0
		for range rapid.IntRange(1, 50).Draw(t, "requests") {
			now = now.Add(time.Duration(rapid.IntRange(0, 200).Draw(t, "ms")) * time.Millisecond)
			n := rapid.IntRange(1, burst).Draw(t, "n")
			wait, ok := b.Allow(n, now)
			keyedWait, keyedOK := k.Allow(1, n, now)
			require.Equal(t, wait, keyedWait)
			require.Equal(t, ok, keyedOK)
			if !ok {
				require.Positive(t, wait)
				_, early := b.Allow(n, now.Add(wait-1))
				require.False(t, early)
				now = now.Add(wait)
				_, ok = b.Allow(n, now)
				require.True(t, ok)
				_, ok = k.Allow(1, n, now)
				require.True(t, ok)
			}
			granted += n
			require.LessOrEqual(t, float64(granted), float64(burst)+now.Sub(epoch).Seconds()*float64(rate)+1)
		}
	})
}

func TestKeyed_ConcurrentUse(t *testing.T) {
	k := limit.NewKeyed[int](1, 100, 1000)
	var running sync.WaitGroup
	var mu sync.Mutex
	granted := 0
	for range 8 {
		running.Go(func() {
			for range 100 {
				if _, ok := k.Allow(7, 1, epoch); ok {
					mu.Lock()
					granted++
					mu.Unlock()
				}
			}
		})
	}
	running.Wait()
	require.Equal(t, 100, granted)
}

func BenchmarkKeyed(b *testing.B) {
	k := limit.NewKeyed[int](1e9, 1000, 10_000)
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		i++
		k.Allow(i%5000, 1, epoch.Add(time.Duration(i)))
	}
}

func TestSpend_GoesIntoDebt(t *testing.T) {
	t.Parallel()
	b := limit.NewBucket(10, 5)
	k := limit.NewKeyed[string](10, 5, 100)
	spend := func(n int, now time.Time) time.Duration {
		debt := b.Spend(n, now)
		require.Equal(t, debt, k.Spend("a", n, now))
		return debt
	}
	require.Zero(t, spend(5, epoch), "within the burst")
	require.Equal(t, 200*time.Millisecond, spend(2, epoch))
	wait, ok := b.Allow(1, epoch)
	require.False(t, ok)
	require.Equal(t, 300*time.Millisecond, wait, "the debt plus one token")
	require.Equal(t, 500*time.Millisecond, spend(1_000_000, epoch), "the debt is capped at one burst")
	_, ok = k.Allow("a", 5, epoch.Add(time.Second))
	require.True(t, ok, "full again")
	require.Zero(t, k.Spend("b", 5, epoch), "another key")
	require.Zero(t, limit.NewBucket(0, 1).Spend(100, epoch), "unlimited")
	require.Zero(t, limit.NewKeyed[int](0, 1, 1).Spend(1, 100, epoch))
}

func TestSpend_RespectsMaxKeys(t *testing.T) {
	t.Parallel()
	k := limit.NewKeyed[int](1, 1, 32)
	for i := range 1000 {
		k.Spend(i, 1, epoch)
	}
	require.LessOrEqual(t, k.Len(), 32)
}
