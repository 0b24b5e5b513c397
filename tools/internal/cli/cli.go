// Package cli has what the tools' main functions share: signals, error messages and exit codes.
package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// The exit codes other than 0.
const (
	ExitFailure = 1
	ExitUsage   = 2
)

type usageError struct{ error }

// Usage marks an error as a mistake in the arguments. It returns nil and [flag.ErrHelp] unchanged.
func Usage(err error) error {
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return err
	}
	return usageError{err}
}

// Main calls run with the program's arguments, and exits. SIGINT and SIGTERM cancel ctx.
func Main(name string, run func(ctx context.Context, args []string, stdout, stderr io.Writer) error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(Report(os.Stderr, name, err))
}

// Report prints the error of the named program, and returns the exit code. A request for help is no error.
func Report(stderr io.Writer, name string, err error) int {
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return 0
	}
	fmt.Fprintf(stderr, "%s: %v\n", name, err)
	if errors.As(err, new(usageError)) {
		return ExitUsage
	}
	return ExitFailure
}
