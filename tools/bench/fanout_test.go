package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/bench/internal/pubsub"
	"github.com/apiary-relay/apiary/tools/internal/programs"
)

// measureFanout runs one short workload and returns the table and the results by server.
func measureFanout(t *testing.T, f fanout, load workload) (string, map[string]*fanoutResult) {
	t.Helper()
	f.duration, f.maxMessages, f.rate, f.maxInFlight, f.workloads = time.Second, 400, 400, 200, []workload{load}
	var out strings.Builder
	require.NoError(t, runFanout(t.Context(), f, &out), out.String())
	table, line, _ := strings.Cut(out.String(), "RESULT ")
	var topLevel, res map[string]*fanoutResult
	var keys map[string]json.RawMessage
	require.NoError(t, errors.Join(json.Unmarshal([]byte(line), &topLevel), json.Unmarshal([]byte(line), &keys)))
	require.NoError(t, json.Unmarshal(keys[load.key], &res))
	delete(topLevel, load.key)
	require.Equal(t, res, topLevel)
	return table, res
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

// brokenPeer is the name under which the test binary runs serveBrokenPeer.
const brokenPeer = "broken-peer"

// serveBrokenPeer closes every connection that it accepts.
func serveBrokenPeer(addr string) error {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
	for err == nil {
		var conn net.Conn
		if conn, err = listener.Accept(); err == nil {
			_ = conn.Close()
		}
	}
	return err
}

func TestFanout_ReportsPeerFailures(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	peers := t.TempDir()
	require.NoError(t, os.Symlink(self, filepath.Join(peers, brokenPeer)))
	table, res := measureFanout(t, fanout{peers: peers, only: brokenPeer + ",missing"}, workload{"load", "load", 2, 1, 1})
	require.Regexp(t, `broken-peer +load +failed .*\nmissing +load +failed`, table)
	require.Equal(t, map[string]*fanoutResult{brokenPeer: nil, "missing": nil}, res)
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
