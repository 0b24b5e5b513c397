package topology_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/internal/supervise"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// fakeBinaries returns a directory with a dummy executable for each program.
func fakeBinaries(t *testing.T) string {
	t.Helper()
	bin := t.TempDir()
	for _, name := range []string{
		"gateway", "ingest", "fanout", "search", "audit", "workflow", "media", "apiary", "nats-server",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"), 0o700))
	}
	return bin
}

func plan(t *testing.T) *topology.Plan {
	t.Helper()
	bin := fakeBinaries(t)
	p, err := topology.New(t.Context(), topology.Config{
		Bin: bin, NATSServer: filepath.Join(bin, "nats-server"), Data: t.TempDir(),
		Replicas: map[string]int{"gateway": 2, "ingest": 3, "fanout": 2, "search": 2},
		Port:     3000, DatabaseURL: "postgres://u:secret@db/x",
	})
	require.NoError(t, err)
	return p
}

func findProcess(t *testing.T, p *topology.Plan, name string) topology.Process {
	t.Helper()
	i := slices.IndexFunc(p.All(), func(process topology.Process) bool { return process.Spec.Name == name })
	require.GreaterOrEqual(t, i, 0, name)
	return p.All()[i]
}

func TestNew_ConnectsPeers(t *testing.T) {
	p := plan(t)
	require.Len(t, p.All(), 1+3+2+2+3+2)
	require.Equal(t, "ws://localhost:3000", p.URL)

	seen := map[string]bool{}
	for _, process := range p.All() {
		for _, address := range []string{process.Address, process.Admin} {
			require.True(t, strings.HasPrefix(address, "127.0.0.1:"), address)
			require.False(t, seen[address], "%s is assigned twice", address)
			seen[address] = true
		}
	}
	ingests := findProcess(t, p, "ingest-1").Address + "," + findProcess(t, p, "ingest-2").Address + "," +
		findProcess(t, p, "ingest-3").Address
	searches := findProcess(t, p, "search-1").Address + "," + findProcess(t, p, "search-2").Address
	require.Contains(t, findProcess(t, p, "gateway-2").Spec.Args, "--ingest.targets="+ingests)
	require.Contains(t, findProcess(t, p, "gateway-2").Spec.Args, "--search.targets="+searches)
	require.Contains(t, findProcess(t, p, "fanout-1").Spec.Args, "--search.targets="+searches)
	require.Contains(t, findProcess(t, p, "ingest-2").Spec.Args, "--nats.url="+p.NATSURL)
	require.Contains(t, strings.Join(findProcess(t, p, "gateway-1").Spec.Args, " "), "--gateway.relay-pubkey=")
	require.Contains(t, strings.Join(findProcess(t, p, "ingest-1").Spec.Env, " "), "APIARY_INGEST_RELAY_KEY_FILE=")
	require.Contains(t, findProcess(t, p, "gateway-1").Spec.Args, "--media.targets="+findProcess(t, p, "media-1").Address)
	require.Contains(t, findProcess(t, p, "media-1").Spec.Args, "--data="+filepath.Dir(filepath.Dir(p.OperatorKey)))
	require.Equal(t, []string{findProcess(t, p, "gateway-1").Address, findProcess(t, p, "gateway-2").Address}, p.Backends)
}

func TestNew_RoutesThroughVia(t *testing.T) {
	bin := fakeBinaries(t)
	routes := map[string]string{}
	p, err := topology.New(t.Context(), topology.Config{
		Bin: bin, NATSServer: filepath.Join(bin, "nats-server"), Data: t.TempDir(),
		Replicas: map[string]int{"fanout": 2}, SpareFanouts: 1, Port: 3000,
		Via: func(from, to, address string) (string, error) {
			routes[from+" "+to] = address
			return from + "-to-" + to, nil
		},
	})
	require.NoError(t, err)
	require.Len(t, p.Spares, 1)
	require.Equal(t, "fanout-3", findProcess(t, p, "fanout-3").Spec.Name)
	require.Contains(t, findProcess(t, p, "gateway-1").Spec.Args,
		"--fanout.targets=gateway-1-to-fanout-1,gateway-1-to-fanout-2,gateway-1-to-fanout-3")
	require.Contains(t, findProcess(t, p, "fanout-2").Spec.Args, "--nats.url=nats://fanout-2-to-nats")
	require.Contains(t, findProcess(t, p, "fanout-2").Spec.Args, "--search.targets=fanout-2-to-search-1")
	require.Equal(t, findProcess(t, p, "ingest-1").Address, routes["gateway-1 ingest-1"])
	require.Equal(t, p.Infrastructure[0].Address, routes["ingest-1 nats"])
}

func TestNew_KeepsPasswordOutOfArgsAndState(t *testing.T) {
	p := plan(t)
	for _, process := range p.All() {
		require.NotContains(t, strings.Join(process.Spec.Args, " "), "secret")
	}
	require.Contains(t, findProcess(t, p, "search-1").Spec.Env, "APIARY_POSTGRES_URL=postgres://u:secret@db/x")
	path := filepath.Join(t.TempDir(), "cluster.json")
	require.NoError(t, p.State(nil).Write(path))
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NotContains(t, string(content), "secret")
}

func TestState_JSONAndTable(t *testing.T) {
	p := plan(t)
	state := p.State([]supervise.Status{
		{Name: "gateway-1", PID: 7, State: supervise.Running, Restarts: 2},
		{Name: "nats", State: supervise.Waiting},
	})
	require.Equal(t, os.Getpid(), state.Supervisor)
	require.Len(t, state.Processes, 2)
	require.Equal(t, "nats", state.Processes[0].Name, "processes must be in start order")
	require.Equal(t, findProcess(t, p, "gateway-1").Admin, state.Processes[1].Admin)

	encoded, err := json.Marshal(state)
	require.NoError(t, err)
	require.Contains(t, string(encoded), `"name":"gateway-1","service":"gateway","pid":7,"state":"running","restarts":2`)
	require.Regexp(t, `(?m)^gateway-1 +7 +127\.0\.0\.1:\d+ +127\.0\.0\.1:\d+$`, state.Table().String())
}

func TestState_Hints(t *testing.T) {
	state := topology.State{URL: "ws://localhost:3000", OperatorKey: "operator.key", Processes: []topology.ProcessState{
		{Service: "nats", Address: "127.0.0.1:1"},
		{Service: "ingest", Address: "127.0.0.1:2"},
		{Service: "search", Address: "127.0.0.1:3"},
		{Service: "ingest", Address: "127.0.0.1:4"},
	}}
	var out strings.Builder
	require.NoError(t, state.Hints(&out, "bin/apiary"))
	require.Equal(t, `Try it in two other terminals:
    bin/apiary client listen --relay ws://localhost:3000
    bin/apiary client publish --relay ws://localhost:3000 "hello, hive"
    export APIARY_AUTH_KEY_FILE=operator.key
    bin/apiary community list --ingest 127.0.0.1:2
    bin/apiary community member-add localhost PUBKEY --ingest 127.0.0.1:2
`, out.String())
}

func TestNew_RejectsInvalidConfig(t *testing.T) {
	bin := fakeBinaries(t)
	cfg := topology.Config{
		Bin: bin, NATSServer: filepath.Join(bin, "nats-server"), Data: t.TempDir(), Replicas: map[string]int{"search": 0},
	}
	_, err := topology.New(t.Context(), cfg)
	require.ErrorContains(t, err, "search needs 1 to 64 replicas, got 0")

	cfg.Replicas, cfg.SpareFanouts = nil, -1
	_, err = topology.New(t.Context(), cfg)
	require.ErrorContains(t, err, "must be 0 to 64, got -1")

	cfg.SpareFanouts = 0
	require.NoError(t, os.Remove(filepath.Join(bin, "fanout")))
	_, err = topology.New(t.Context(), cfg)
	require.ErrorContains(t, err, "find fanout binary (run make build)")

	cfg.NATSServer = filepath.Join(bin, "no-such-server")
	_, err = topology.New(t.Context(), cfg)
	require.ErrorContains(t, err, "find nats-server (run make nats-server)")
}
