// Command conformance tests a Nostr relay for conformance with the NIPs.
//
//	conformance ws://localhost:3000
//	conformance local
//	conformance list
//
// The first form tests a running relay, "local" starts and tests this repository's binaries, and
// "list" prints the cases. A run prints the results for each NIP, a summary table, and a final
// RESULT line with the totals as JSON.
//
// The exit code is 1 if a case fails or the relay is unreachable, and 2 for a usage error.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/apiary-relay/apiary/tools/conformance"
)

const (
	exitFailure = 1
	exitUsage   = 2
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// arguments defines the command line.
type arguments struct {
	Run   runCommand   `cmd:"" default:"withargs" help:"Test a running relay (default command)."`
	Local localCommand `cmd:"" help:"Start and test the all-in-one, then a cluster with two replicas per service."`
	List  struct{}     `cmd:"" help:"Print all cases as Markdown."`
}

// runCommand tests a running relay.
type runCommand struct {
	URL                []string `arg:"" help:"Relay URL, such as ws://localhost:3000. Multiple URLs for the same relay are used round-robin."`
	conformance.Config `embed:""`
}

func (c *runCommand) run(ctx context.Context, stdout io.Writer) error {
	_, err := conformance.Run(ctx, c.URL, c.Config, stdout)
	return err
}

// run executes the command and returns its exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	var cfg arguments
	printedHelp := false
	parser, err := kong.New(&cfg, kong.Name("conformance"), kong.Writers(stdout, stderr),
		kong.Description("Test a Nostr relay for conformance with the NIPs."),
		kong.Exit(func(int) { printedHelp = true }))
	if err != nil {
		fmt.Fprintln(stderr, "conformance:", err)
		return exitFailure
	}
	parsed, err := parser.Parse(args)
	switch {
	case printedHelp:
		return 0
	case err != nil:
		fmt.Fprintln(stderr, "conformance:", err)
		return exitUsage
	}
	switch parsed.Command() {
	case "local":
		err = cfg.Local.run(ctx, stdout)
	case "list":
		err = conformance.WriteCatalog(stdout)
	default:
		err = cfg.Run.run(ctx, stdout)
	}
	if err != nil {
		fmt.Fprintln(stderr, "conformance:", err)
		return exitFailure
	}
	return 0
}
