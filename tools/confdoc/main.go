// Command confdoc generates the configuration reference from the built programs:
//
//	confdoc [-bin DIR] [-o DIR]
//
// It writes configuration.md for readers and settings.json for tools such as chartdoc.
package main

import (
	"context"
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

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stderr)) }

// run returns the exit code.
func run(ctx context.Context, args []string, stderr io.Writer) int {
	flags := flag.NewFlagSet("confdoc", flag.ContinueOnError)
	flags.SetOutput(stderr)
	bin := flags.String("bin", "bin", "directory of the binaries")
	out := flags.String("o", "services/docs/reference", "output directory")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return exitUsage
	}
	if flags.NArg() > 0 {
		fmt.Fprintf(stderr, "confdoc: unexpected argument %q\n", flags.Arg(0))
		return exitUsage
	}
	if err := write(ctx, *bin, *out); err != nil {
		fmt.Fprintln(stderr, "confdoc:", err)
		return exitFailure
	}
	return 0
}

func write(ctx context.Context, bin, out string) error {
	programs, err := describePrograms(ctx, bin)
	if err != nil {
		return err
	}
	files, err := render(merge(programs), len(programs))
	if err != nil {
		return err
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(out, name), content, 0o644); err != nil { //nolint:gosec // public docs
			return err
		}
	}
	return nil
}
