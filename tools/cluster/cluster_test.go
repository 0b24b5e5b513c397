//go:build integration

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/tools/internal/cli"
	"github.com/apiary-relay/apiary/tools/internal/programs"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// waitTimeout is generous because the machine may be busy compiling.
const waitTimeout = 2 * time.Minute

// testCluster is a cluster that runs in the background of a test.
type testCluster struct {
	t    *testing.T
	opts options
	stop context.CancelFunc
	done chan error
}

// start runs a cluster with two replicas of each core service and waits until it is ready.
func start(t *testing.T) *testCluster {
	t.Helper()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	port := listener.Addr().(*net.TCPAddr).Port
	require.NoError(t, listener.Close())
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	r := &testCluster{t: t, stop: stop, done: make(chan error, 1), opts: options{
		bin: programs.Bin(t), natsServer: programs.NATSServer(t), data: t.TempDir(),
		gateways: 2, ingests: 2, fanouts: 2, searches: 2, port: port, databaseURL: pgtest.URL(t),
	}}
	reader, writer := io.Pipe()
	go func() {
		err := runCluster(ctx, r.opts, writer, slog.New(slog.NewTextHandler(t.Output(), nil)))
		writer.CloseWithError(err)
		r.done <- err
	}()
	t.Cleanup(func() {
		stop()
		<-r.done
	})
	lines := bufio.NewScanner(reader)
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "ready ") {
			go io.Copy(io.Discard, reader)
			return r
		}
	}
	require.FailNow(t, "the cluster is not ready", "%v", lines.Err())
	return nil
}

// state reads cluster.json.
func (r *testCluster) state() topology.State {
	r.t.Helper()
	content, err := os.ReadFile(filepath.Join(r.opts.data, "cluster.json"))
	require.NoError(r.t, err)
	var state topology.State
	require.NoError(r.t, json.Unmarshal(content, &state))
	return state
}

// process waits until the named process satisfies ok and returns its state.
func (r *testCluster) process(name string, ok func(topology.ProcessState) bool) topology.ProcessState {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), waitTimeout)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, p := range r.state().Processes {
			if p.Name == name && ok(p) {
				return p
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			require.FailNow(r.t, "timed out waiting for process state", name)
		}
	}
}

// client prepares an "apiary client" command.
func (r *testCluster) client(args ...string) *exec.Cmd {
	key := filepath.Join(r.opts.data, "client.key")
	if _, err := os.Stat(key); err != nil {
		require.NoError(r.t, os.WriteFile(key, []byte(nostrtest.Key("alice").Hex()), 0o600))
	}
	args = slices.Concat([]string{"client"}, args, []string{"--relay", r.state().URL, "--key", key})
	return exec.CommandContext(r.t.Context(), filepath.Join(r.opts.bin, "apiary"), args...)
}

func (r *testCluster) publish(text string) {
	r.t.Helper()
	output, err := r.client("publish", text).CombinedOutput()
	require.NoError(r.t, err, string(output))
}

// listen runs "apiary client listen", waits until it has subscribed and returns its output lines.
func (r *testCluster) listen() <-chan string {
	r.t.Helper()
	cmd := r.client("listen")
	stdout, err := cmd.StdoutPipe()
	require.NoError(r.t, err)
	stderr, err := cmd.StderrPipe()
	require.NoError(r.t, err)
	require.NoError(r.t, cmd.Start())
	lines, ended := make(chan string, 64), make(chan struct{})
	go func() {
		defer close(ended)
		for scanner := bufio.NewScanner(stdout); scanner.Scan(); {
			lines <- scanner.Text()
		}
	}()
	r.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		_ = cmd.Wait()
	})
	notes := bufio.NewReader(stderr)
	for {
		note, err := notes.ReadString('\n')
		require.NoError(r.t, err)
		if strings.HasPrefix(note, "listening") {
			return lines
		}
	}
}

func TestCluster_SurvivesKilledProcesses(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.publish("first")
	lines := r.listen()
	expect := func(text string) {
		select {
		case line := <-lines:
			require.True(t, strings.HasSuffix(line, text), "%q should be %q", line, text)
		case <-time.After(waitTimeout):
			require.FailNow(t, "not delivered", text)
		}
	}
	anyState := func(topology.ProcessState) bool { return true }
	for _, victim := range []string{
		"ingest-1", "fanout-1", "fanout-2", "search-1", "gateway-1", "gateway-2", "audit-1", "nats",
	} {
		before := r.process(victim, anyState)
		require.NoError(t, syscall.Kill(before.PID, syscall.SIGKILL))
		r.publish("after " + victim)
		expect("after " + victim)
		after := r.process(victim, func(p topology.ProcessState) bool {
			return p.State == supervise.Running && p.Restarts == 1
		})
		require.NotEqual(t, before.PID, after.PID)
		require.Equal(t, before.Address, after.Address)
		require.FileExists(t, after.Log)
	}
	output, err := r.client("query", "--json").Output()
	require.NoError(t, err)
	require.Equal(t, 9, bytes.Count(output, []byte("\n")), "%s", output)

	r.stop()
	require.NoError(t, <-r.done)
	r.done <- nil
	for _, p := range r.state().Processes {
		require.Equal(t, supervise.Stopped, p.State, p.Name)
		require.Zero(t, p.PID, p.Name)
	}
}

func TestRun_Usage(t *testing.T) {
	var out, errs strings.Builder
	require.Equal(t, cli.ExitUsage, run(t.Context(), []string{"--nope"}, &out, &errs))
	require.Empty(t, out.String())
	require.Equal(t, "cluster: flag provided but not defined: -nope\nRun \"cluster -help\" for usage.\n",
		errs.String())

	errs.Reset()
	require.Zero(t, run(t.Context(), []string{"-help"}, &out, &errs))
	require.Contains(t, out.String(), "-gateways")
	require.Empty(t, errs.String())
}

func TestWithSignals_IgnoresSecondHangup(t *testing.T) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // overrides nohup
	defer signal.Stop(hangups)
	ctx, stop := withSignals(t.Context())
	defer stop()
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
	<-ctx.Done()
	require.Eventually(t, func() bool { return signal.Ignored(syscall.SIGHUP) }, waitTimeout, time.Millisecond)
}

func TestParse(t *testing.T) {
	for _, args := range [][]string{{"--port", "70000"}, {"surplus"}, {"--no-such-flag"}} {
		_, err := parse(args, io.Discard)
		require.Error(t, err, "%v", args)
	}
	opts, err := parse([]string{"--gateways", "3", "--no-restart", "--data", "d"}, io.Discard)
	require.NoError(t, err)
	require.Equal(t, 3, opts.gateways)
	require.True(t, opts.noRestart)
	require.Equal(t, "d", opts.data)
}
