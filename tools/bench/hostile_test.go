package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHostile_FailsOnIncorrectResultsOnly(t *testing.T) {
	h := hostile{rssLimit: 100}
	require.NoError(t, h.check(hostileResult{P99Ratio: 1000, IdleRatio: 1000, AttackCores: 64}))
	for _, res := range []hostileResult{{Lost: 1}, {Duplicates: 1}, {GoroutinesLeft: 1}, {RSSMax: 101}} {
		require.Error(t, h.check(res), "%+v", res)
	}
}
