//go:build integration

package main

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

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

func TestHostile_RelaySurvivesWithoutLoss(t *testing.T) {
	var out strings.Builder
	h := hostile{
		binary: allInOne(t), megabytes: 8, seed: 1, sockets: 24, slowClients: 4, rounds: 1, baseline: time.Second,
		rssLimit: 4096,
	}
	require.NoError(t, runHostile(t.Context(), h, &out), out.String())
	t.Log(out.String())
	line := out.String()[strings.Index(out.String(), "RESULT ")+len("RESULT "):]
	var res hostileResult
	require.NoError(t, json.Unmarshal([]byte(line), &res))
	require.GreaterOrEqual(t, res.HostileMB, 8.0)
	require.Positive(t, res.P99Ratio)
}
