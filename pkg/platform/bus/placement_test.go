package bus_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
)

func preferred(community tenant.ID, names ...string) string {
	return slices.MinFunc(names, func(a, b string) int { return replicas.Compare(community, a, b) })
}

func TestCompare_BalancesCommunities(t *testing.T) {
	load := make(map[string]int)
	for community := range int64(3000) {
		load[preferred(tenant.ID(community), "a", "b", "c")]++
	}
	for _, name := range []string{"a", "b", "c"} {
		require.InDelta(t, 1000, load[name], 100)
	}
}

func TestCompare_MovesOnlyCommunitiesOfRemovedReplica(t *testing.T) {
	for community := range int64(100) {
		if before := preferred(tenant.ID(community), "a", "b", "c"); before != "c" {
			require.Equal(t, before, preferred(tenant.ID(community), "b", "a"))
		}
	}
}
