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
	"io"

	"github.com/alecthomas/kong"

	"github.com/apiary-relay/apiary/tools/conformance"
	"github.com/apiary-relay/apiary/tools/internal/cli"
)

func main() { cli.Main("conformance", run) }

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

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	var cfg arguments
	printedHelp := false
	parser := kong.Must(&cfg, kong.Name("conformance"), kong.Writers(stdout, stderr),
		kong.Description("Test a Nostr relay for conformance with the NIPs."),
		kong.Exit(func(int) { printedHelp = true }))
	parsed, err := parser.Parse(args)
	switch {
	case printedHelp:
		return nil
	case err != nil:
		return cli.Usage(err)
	case parsed.Command() == "local":
		return cfg.Local.run(ctx, stdout)
	case parsed.Command() == "list":
		return conformance.WriteCatalog(stdout)
	}
	_, err = conformance.Run(ctx, cfg.Run.URL, cfg.Run.Config, stdout)
	return err
}
