//go:build integration

package main

import (
	"bufio"
	"context"
	"flag"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// asCommand makes the test binary behave as pgtmp, with the arguments that follow.
var asCommand = flag.Bool("as-pgtmp", false, "run as pgtmp instead of running tests")

func TestMain(m *testing.M) {
	flag.Parse()
	if *asCommand {
		os.Exit(run(context.Background(), flag.Args(), os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// pgtmp starts pgtmp with a dedicated temporary directory.
func pgtmp(t *testing.T, args ...string) (cmd *exec.Cmd, lines *bufio.Scanner, temp string) {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	temp, err = os.MkdirTemp("", "test-") //nolint:usetesting // the Postgres user needs access
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(temp) })
	require.NoError(t, os.Chmod(temp, 0o777))
	cmd = exec.CommandContext(t.Context(), self, append([]string{"-as-pgtmp", "--"}, args...)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+temp)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	cmd.Stderr = os.Stderr
	require.NoError(t, cmd.Start())
	return cmd, bufio.NewScanner(out), temp
}

func requireCleanedUp(t *testing.T, url, temp string) {
	t.Helper()
	left, err := os.ReadDir(temp)
	require.NoError(t, err)
	require.Empty(t, left)
	_, err = pgx.Connect(t.Context(), url)
	require.Error(t, err)
}

func TestRun_PropagatesExitCode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args []string
		code int
	}{
		"success":      {[]string{"--", "true"}, 0},
		"failure":      {[]string{"--", "sh", "-c", "exit 7"}, 7},
		"killed":       {[]string{"--", "sh", "-c", "kill -9 $$"}, 137},
		"not found":    {[]string{"--", "/no/such/command"}, 127},
		"missing -dir": {[]string{"-dir", "/no/such/directory", "--", "true"}, 1},
		"unknown flag": {[]string{"-nonsense"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd, lines, temp := pgtmp(t, c.args...)
			require.False(t, lines.Scan())
			_ = cmd.Wait()
			require.Equal(t, c.code, cmd.ProcessState.ExitCode())
			requireCleanedUp(t, "postgres:///x?host="+temp, temp)
		})
	}
}

func TestRun_CleansUpOnSignal(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args   []string
		signal syscall.Signal
	}{
		"terminate a command": {
			[]string{"--", "sh", "-c", "echo $APIARY_TEST_POSTGRES; exec sleep 600"}, syscall.SIGTERM,
		},
		"interrupt a command": {
			[]string{"--", "sh", "-c", "echo $APIARY_TEST_POSTGRES; exec sleep 600"}, syscall.SIGINT,
		},
		"hang up without a command":   {nil, syscall.SIGHUP},
		"interrupt without a command": {nil, syscall.SIGINT},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd, lines, temp := pgtmp(t, c.args...)
			require.True(t, lines.Scan())
			url := strings.TrimPrefix(lines.Text(), envURL+"=")
			conn, err := pgx.Connect(t.Context(), url)
			require.NoError(t, err)
			defer conn.Close(t.Context()) // an open session must not delay shutdown
			start := time.Now()
			require.NoError(t, cmd.Process.Signal(c.signal))
			_ = cmd.Wait()
			require.Equal(t, signalExitBase+int(c.signal), cmd.ProcessState.ExitCode())
			require.Less(t, time.Since(start), stopTimeout)
			requireCleanedUp(t, url, temp)
		})
	}
}
