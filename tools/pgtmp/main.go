// Command pgtmp runs a command with a temporary Postgres server:
//
//	pgtmp [-v] [-dir directory] [-- command arguments...]
//
// It passes the server's URL in APIARY_TEST_POSTGRES and its major version in
// APIARY_TEST_POSTGRES_MAJOR, and exits with the command's exit code. Without a command, it prints
// the URL and waits for a signal. The server's data is deleted on exit.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
)

const (
	envURL   = "APIARY_TEST_POSTGRES"
	envMajor = "APIARY_TEST_POSTGRES_MAJOR"
	// maxConns allows several test packages to run concurrently. -parallel does not limit the clusters of tools/e2e,
	// because a test keeps its cluster while its subtests wait for their turn. About 25 of them have used up 500.
	maxConns = 1000
	// stopTimeout limits Postgres's fast shutdown, after which it is stopped immediately.
	stopTimeout = 10 * time.Second
	// killAfter is the command's grace period after a signal.
	killAfter = 15 * time.Second
	// signalExitBase plus the signal number is the conventional exit code after a signal.
	signalExitBase = 128
)

func main() {
	os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("pgtmp", flag.ContinueOnError)
	flags.SetOutput(stderr)
	verbose := flags.Bool("v", false, "print the Postgres log")
	parent := flags.String("dir", "", "parent of the data directory (default $TMPDIR)")
	flags.Usage = func() {
		fmt.Fprintln(stderr, "usage: pgtmp [-v] [-dir directory] [-- command arguments...]")
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); err != nil {
		return 2
	}
	// Catch signals so that the server is always stopped and its data removed.
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	code, err := withServer(ctx, *parent, *verbose, flags.Args(), signals, stdout, stderr)
	if err != nil {
		fmt.Fprintln(stderr, "pgtmp:", err)
		return max(code, 1)
	}
	return code
}

// withServer starts a server, runs the command, and then removes the server and its data.
func withServer(
	ctx context.Context, parent string, verbose bool, command []string, signals <-chan os.Signal,
	stdout, stderr io.Writer,
) (code int, err error) {
	dir, err := os.MkdirTemp(parent, "pgtmp-")
	if err != nil {
		return 1, fmt.Errorf("create data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	// When started by root, Postgres runs as another user and must be able to traverse dir.
	if err := os.Chmod(dir, 0o711); err != nil { //nolint:gosec // see above
		return 1, fmt.Errorf("set data directory permissions: %w", err)
	}
	level := slog.LevelError
	if verbose {
		level = slog.LevelDebug
	}
	starting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	started := make(chan struct{})
	watched := make(chan os.Signal, 1)
	go func() { // a signal cancels startup
		defer close(watched)
		select {
		case s := <-signals:
			cancel(fmt.Errorf("received signal: %s", s))
			watched <- s
		case <-started:
		}
	}()
	cluster, err := local.Start(starting, local.Config{
		DataDir: dir, Database: "postgres", MaxConns: maxConns, Throwaway: true,
		Log: slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: level})),
	})
	close(started)
	s, interrupted := <-watched
	if err != nil {
		return signalExitCode(s, 1), err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		err = errors.Join(err, cluster.Stop(ctx))
	}()
	if interrupted {
		return signalExitCode(s, 1), nil
	}
	if len(command) == 0 {
		fmt.Fprintf(stdout, "%s=%s\n", envURL, cluster.URL())
		select {
		case s := <-signals:
			return signalExitCode(s, 0), nil
		case <-cluster.Done():
			return 1, cluster.Err()
		}
	}
	return runCommand(ctx, command, cluster, signals, stdout, stderr)
}

// runCommand runs the command, forwards signals to it and returns its exit code. The command
// receives a terminal's Ctrl-C twice, which is harmless for tests.
func runCommand(
	ctx context.Context, command []string, cluster *local.Cluster, signals <-chan os.Signal, stdout, stderr io.Writer,
) (int, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...) //nolint:gosec // the user chooses the command
	cmd.Env = append(os.Environ(), envURL+"="+cluster.URL(), envMajor+"="+strconv.Itoa(cluster.Major()))
	cmd.Stdin = os.Stdin
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	if err := cmd.Start(); err != nil {
		return 127, fmt.Errorf("run %s: %w", command[0], err)
	}
	waited := make(chan error, 1)
	go func() { waited <- cmd.Wait() }()
	var kill <-chan time.Time
	for {
		select {
		case s := <-signals:
			_ = cmd.Process.Signal(s) // it may already have exited
			kill = time.After(killAfter)
		case <-kill:
			_ = cmd.Process.Kill() // it may already have exited
		case err := <-waited:
			return exitCode(cmd.ProcessState, err)
		}
	}
}

func exitCode(state *os.ProcessState, err error) (int, error) {
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return 1, fmt.Errorf("wait for the command: %w", err)
	}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return signalExitBase + int(status.Signal()), nil
	}
	return state.ExitCode(), nil
}

// signalExitCode returns the exit code for termination by s, or fallback if s is nil.
func signalExitCode(s os.Signal, fallback int) int {
	if number, ok := s.(syscall.Signal); ok {
		return signalExitBase + int(number)
	}
	return fallback
}
