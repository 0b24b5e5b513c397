//go:build integration

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/platform/failpoint"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
	"github.com/apiary-relay/apiary/tools/internal/cli"
	"github.com/apiary-relay/apiary/tools/internal/programs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// failpointBinaries returns a directory of service binaries in which the gateway and fanout have
// failpoints enabled.
func failpointBinaries(t *testing.T) (bin string) {
	t.Helper()
	bin = t.TempDir()
	regular := programs.Bin(t)
	all, err := os.ReadDir(regular)
	require.NoError(t, err)
	for _, program := range all {
		require.NoError(t, os.Symlink(filepath.Join(regular, program.Name()), filepath.Join(bin, program.Name())))
	}
	for _, program := range []string{"gateway", "fanout"} {
		require.NoError(t, os.Remove(filepath.Join(bin, program)))
	}
	programs.Build(t, bin, []string{"gateway", "fanout"}, "-ldflags=-s", "-tags", "failpoint")
	return bin
}

// smallCluster returns options for a cluster with two replicas of each service.
func smallCluster(t *testing.T) options {
	t.Helper()
	return options{
		bin: programs.Bin(t), natsServer: programs.NATSServer(t), data: t.TempDir(), databaseURL: pgtest.URL(t),
		gateways: 2, ingests: 2, fanouts: 2, searches: 2, audits: 2, spares: 1, catchUpTimeout: catchUpTimeout,
		logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
}

func (o *options) add(t *testing.T, name, text string) {
	t.Helper()
	s, err := scenario.Parse(name, []byte(text))
	require.NoError(t, err)
	o.scenarios = append(o.scenarios, s)
}

func exitCode(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return cli.Report(stderr, "chaos", command(ctx, args, stdout, stderr))
}

// parseResult decodes the RESULT line.
func parseResult(t *testing.T, output string) (r result) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(output), "\n")
	line, ok := strings.CutPrefix(lines[len(lines)-1], "RESULT ")
	require.True(t, ok, output)
	require.NoError(t, json.Unmarshal([]byte(line), &r))
	return r
}

func TestRun_NoViolationsUnderFaults(t *testing.T) {
	opts := smallCluster(t)
	opts.seconds = 6
	const load = "load: {subscribers: 24, rate: 20, public: 2, private: 2, churners: 2, churn: 200ms}\n"
	opts.add(t, "killed", load+`
about: Replicas are killed one at a time.
steps:
  - {at: 500ms, every: 2s, kill: next fanout}
  - {at: 1s, every: 2s, kill: next ingest}
  - {at: 3s, kill: next gateway}
  - {at: 4s, add: fanout-3}
`)
	opts.add(t, "cut", load+`
about: Links break, and a node freezes.
steps:
  - {at: 500ms, cut: gateway to next fanout, for: 1s}
  - {at: 2s, hold: fanout to nats, for: 1s}
  - {at: 3500ms, pause: next fanout, for: 1s}
  - {at: 4s, roll: next gateway}
`)
	var out strings.Builder
	err := run(t.Context(), opts, &out)
	t.Log(out.String())
	require.NoError(t, err)
	r := parseResult(t, out.String())
	require.Greater(t, r.Events, 100)
	require.Greater(t, r.Deliveries, r.Events)
	require.Greater(t, r.Ephemeral, 10)
	r.Events, r.Ephemeral, r.Deliveries, r.Excused, r.PauseP99, r.pauses = 0, 0, 0, 0, 0, pauses{}
	require.Zero(t, r)
}

// The failpoints cause exactly one violation of each type.
func TestRun_DetectsInjectedViolations(t *testing.T) {
	opts := smallCluster(t)
	opts.bin = failpointBinaries(t)
	// Each failpoint fires once per process, so use single replicas.
	opts.gateways, opts.fanouts, opts.seconds = 1, 1, 1
	opts.catchUpTimeout = 10 * time.Second // the dropped event always runs out this timeout
	opts.marks = []string{failpoint.MarkDrop, failpoint.MarkDuplicate, failpoint.MarkLeak, failpoint.MarkClose}
	opts.add(t, "quiet", "load: {subscribers: 18, rate: 10, public: 1, private: 4, churners: 1}\n")
	var out strings.Builder
	err := run(t.Context(), opts, &out)
	t.Log(out.String())
	require.ErrorIs(t, err, errViolations)
	r := parseResult(t, out.String())
	r.Events, r.Ephemeral, r.Deliveries, r.Excused, r.pauses = 0, 0, 0, 0, pauses{}
	require.Equal(t, result{Missed: 1, Duplicated: 1, Forbidden: 1, UnexplainedClose: 1}, r)
	for _, want := range []string{
		"quiet: missed: ", "quiet: duplicated: ", "quiet: forbidden: ", "quiet: unexplained: CLOSED ",
	} {
		require.Equal(t, 1, strings.Count(out.String(), want), want)
	}
}

func TestParse_ValidatesFlags(t *testing.T) {
	args := []string{"--seconds", "8", "--subscribers", "20", "--only", "restart-nats,kill-fanout"}
	opts, err := parse(args, t.Output())
	require.NoError(t, err)
	require.Len(t, opts.scenarios, 2)
	require.Equal(t, "restart-nats", opts.scenarios[0].Name)
	require.Equal(t, 20, opts.scenarios[1].Load.Subscribers)

	for _, c := range []struct {
		want string
		args []string
	}{
		{"--seconds must be", []string{"--seconds", "0"}},
		{`unknown scenario "nothing"; available: cut-fanout-nats, `, []string{"--only", "nothing"}},
		{"subscribers must be", []string{"--subscribers", "100000"}},
		{"no such file", []string{"none.yaml"}},
	} {
		_, err := parse(c.args, t.Output())
		require.ErrorContains(t, err, c.want)
	}
	var errs strings.Builder
	require.Equal(t, cli.ExitUsage, exitCode(t.Context(), []string{"--seconds", "x"}, t.Output(), &errs))
	require.Zero(t, exitCode(t.Context(), []string{"-help"}, t.Output(), &errs))
}

func TestSuites_ValidateFlags(t *testing.T) {
	for name := range suites {
		require.Zero(t, exitCode(t.Context(), []string{name, "--help"}, io.Discard, io.Discard), name)
		require.Equal(t, cli.ExitUsage, exitCode(t.Context(), []string{name, "--nope"}, io.Discard, io.Discard), name)
	}
	require.Equal(t, cli.ExitUsage, exitCode(t.Context(), []string{"overload", "--users", "1"}, io.Discard, io.Discard))
}

func TestBuiltInScenarios_InjectFaultsInShortRuns(t *testing.T) {
	all, err := loadScenarios(nil)
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(all), 12)
	for _, s := range all {
		require.NotEmpty(t, s.About, s.Name)
		require.NotEmpty(t, s.Steps[0].Times(8*time.Second), s.Name)
	}
}

func TestWatch_ValidatesFlags(t *testing.T) {
	for _, c := range []struct {
		args []string
		text string
	}{
		{[]string{"watch"}, "usage: chaos watch"},
		{[]string{"watch", "--url", "https://relay.example"}, "usage: chaos watch"},
		{[]string{"watch", "--url", "ws://relay.example", "stray"}, "usage: chaos watch"},
		{[]string{"watch", "--url", "ws://relay.example", "--seconds", "0"}, "--seconds must be"},
		{[]string{"watch", "--url", "ws://relay.example", "--rate", "1000"}, "rate must be"},
	} {
		var stdout, stderr bytes.Buffer
		require.Equal(t, cli.ExitUsage, exitCode(t.Context(), c.args, &stdout, &stderr), c.args)
		require.Contains(t, stderr.String(), c.text)
	}
	o, err := parseWatch([]string{"--url", "ws://relay.example"}, io.Discard)
	require.NoError(t, err)
	require.Equal(t, "relay.example:80", o.address)
	require.Equal(t, "relay.example", o.host)
}
