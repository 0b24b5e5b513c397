package limit

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPool_PreemptsOldestSlotOfHeaviestUser(t *testing.T) {
	p := NewPool(4)
	var preempted []int
	var releases []func()
	acquire := func(community int, ip string) bool {
		n := len(releases)
		release, ok := p.Acquire(func() { preempted = append(preempted, n) }, community, ip)
		if ok {
			releases = append(releases, release)
		}
		return ok
	}
	for _, ip := range []string{"a", "b", "b", "b"} {
		require.True(t, acquire(1, ip))
	}
	require.False(t, acquire(1, "b"))
	require.True(t, acquire(1, "c"))
	require.True(t, acquire(1, "d"))
	require.Equal(t, []int{1, 2}, preempted)
	releases[1]() // must not free the slot that it lost
	require.False(t, acquire(1, "e"), "equal users must not preempt each other")
	require.True(t, acquire(2, "e"))
	require.Equal(t, []int{1, 2, 0}, preempted)
	for _, release := range releases {
		release()
	}
	require.Empty(t, p.holders)
	require.Empty(t, p.held)
}

func TestKeyedSemaphore_LimitsEachKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewKeyedSemaphore[string](2)
		require.NoError(t, s.Acquire(t.Context(), "a", 5))
		require.False(t, s.TryAcquire("a", 1))
		require.True(t, s.TryAcquire("b", 1))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, s.Acquire(ctx, "a", 1), context.DeadlineExceeded)
		time.AfterFunc(time.Second, func() { s.Release("a", 5) })
		require.NoError(t, s.Acquire(t.Context(), "a", 1))
		s.Release("a", 1)
		s.Release("b", 1)
		require.Empty(t, s.keys)
		require.True(t, NewKeyedSemaphore[string](0).TryAcquire("a", 1))
	})
}
