package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/bench/internal/pubsub"
	"github.com/apiary-relay/apiary/tools/internal/programs"
)

func TestFanout_DeliversExactlyOnce(t *testing.T) {
	for _, load := range []workload{{"one topic", 20, 1, 1}, {"two topics per subscriber", 20, 8, 2}} {
		t.Run(load.name, func(t *testing.T) {
			var out strings.Builder
			f := fanout{
				binary: allInOne(t), only: "apiary", duration: time.Second, maxMessages: 400, rate: 400, maxInFlight: 200,
				workloads: []workload{load},
			}
			require.NoError(t, runFanout(t.Context(), f, &out), out.String())
			line := out.String()[strings.Index(out.String(), "RESULT ")+len("RESULT "):]
			var res map[string]fanoutResult
			require.NoError(t, json.Unmarshal([]byte(line), &res))
			require.Positive(t, res["apiary"].PerSecond)
			require.Positive(t, res["apiary"].PacedP99)
			require.Zero(t, res["apiary"].Lost+res["apiary"].Duplicates)
		})
	}
}

func TestFanout_SpreadsLoadAcrossNodes(t *testing.T) {
	var out strings.Builder
	f := fanout{duration: time.Second, scaling: scaling{
		bin: programs.Bin(t), natsServer: programs.NATSServer(t), counts: "1,2", subscribers: 10, topics: 2, rate: 200,
	}}
	require.NoError(t, runFanout(t.Context(), f, &out), out.String())
	line := out.String()[strings.Index(out.String(), "RESULT ")+len("RESULT "):]
	var res struct{ Nodes []scalingResult }
	require.NoError(t, json.Unmarshal([]byte(line), &res))
	require.Len(t, res.Nodes, 2)
	for i, n := range res.Nodes {
		require.Equal(t, i+1, n.Fanouts)
		require.Len(t, n.Shares, n.Fanouts)
		require.Positive(t, n.PerSecond)
		require.Zero(t, n.Lost+n.Duplicates)
	}
}

func TestSummarizeScaling_RequiresEvenShares(t *testing.T) {
	res := pubsub.Result{Deliveries: 1000, Elapsed: 2 * time.Second}
	before := []counters{{time.Second, 100}, {time.Second, 0}, {cpu: time.Second}}
	after := []counters{
		{time.Second + time.Millisecond, 600},
		{time.Second + 2*time.Millisecond, 500},
		{cpu: time.Second + 5*time.Millisecond},
	}
	got, err := summarizeScaling(res, before, after)
	require.NoError(t, err)
	require.Equal(t, scalingResult{
		Fanouts: 2, PerSecond: 500, FanoutCPU: 3, GatewayCPU: 5, Shares: []float64{0.5, 0.5},
	}, got)

	after[0].delivered, after[1].delivered = 1100, 0
	_, err = summarizeScaling(res, before, after)
	require.ErrorContains(t, err, "unevenly distributed")
}
