// Command kinddoc generates the event kind reference from the registry in pkg/nostr/kind:
//
//	kinddoc -o services/docs/reference/kinds.md
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

const (
	exitFailure = 1
	exitUsage   = 2
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run executes the command and returns its exit code.
func run(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("kinddoc", flag.ContinueOnError)
	flags.SetOutput(stderr)
	out := flags.String("o", "", "file to write; standard output if empty")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return exitUsage
	}
	if flags.NArg() > 0 {
		fmt.Fprintf(stderr, "kinddoc: unexpected argument %q\n", flags.Arg(0))
		return exitUsage
	}
	if err := write(*out, stdout); err != nil {
		fmt.Fprintln(stderr, "kinddoc:", err)
		return exitFailure
	}
	return 0
}

func write(out string, stdout io.Writer) error {
	if out == "" {
		_, err := stdout.Write(page())
		return err
	}
	return os.WriteFile(filepath.Clean(out), page(), 0o644) //nolint:gosec // documentation is world-readable
}
