//go:build integration

package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/internal/programs"
)

func allInOne(t *testing.T) string {
	t.Helper()
	return filepath.Join(programs.Bin(t), "apiary")
}

func TestFanout_DeliversExactlyOnce(t *testing.T) {
	for _, load := range []workload{{"one topic", "one", 20, 1, 1}, {"two topics per subscriber", "two", 20, 8, 2}} {
		t.Run(load.name, func(t *testing.T) {
			_, res := measureFanout(t, fanout{binary: allInOne(t), only: "apiary"}, load)
			require.Positive(t, res["apiary"].PerSecond)
			require.Positive(t, res["apiary"].PacedP99)
			require.Zero(t, res["apiary"].Lost+res["apiary"].Duplicates)
		})
	}
}
