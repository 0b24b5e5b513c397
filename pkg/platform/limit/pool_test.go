package limit

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

func TestPreemptivePool_PreemptsOldestSlotOfHeaviestUser(t *testing.T) {
	p := NewPreemptivePool(nil, "test", 4)
	var preempted []int
	var releases []func()
	acquire := func(community tenant.ID, ip string) bool {
		n := len(releases)
		quotaOwner := QuotaOwner{Community: community, Network: network(ip[0])}
		release, ok := p.Acquire(quotaOwner, func() { preempted = append(preempted, n) })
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
