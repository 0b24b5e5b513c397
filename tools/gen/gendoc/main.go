// Command gendoc generates the configuration and event kind references, the list of variables in
// pkg/platform/boot, and the Helm chart's README.md, values.schema.json and dashboards:
//
//	gendoc [-bin DIR] [-root DIR] [-o DIR]
//
// Settings come from the built programs, kinds from pkg/nostr/kind, and chart values from
// values.yaml, in which a comment that starts with "--" documents the next key.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/apiary-relay/apiary/tools/internal/cli"
)

// Output directories, relative to the root of the repository.
const (
	referenceDir = "services/docs/reference"
	bootDir      = "pkg/platform/boot"
	chartDir     = "charts/apiary"
)

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stderr)) }

// run returns the exit code.
func run(ctx context.Context, args []string, stderr io.Writer) int {
	flags := flag.NewFlagSet("gendoc", flag.ContinueOnError)
	flags.SetOutput(stderr)
	bin := flags.String("bin", "bin", "directory of the binaries")
	root := flags.String("root", ".", "root of the repository")
	out := flags.String("o", "", "directory to write under instead of the root")
	if err := flags.Parse(args); err != nil {
		return cli.Report(stderr, "gendoc", cli.Usage(err))
	}
	if flags.NArg() > 0 {
		return cli.Report(stderr, "gendoc", cli.Usage(fmt.Errorf("unexpected argument %q", flags.Arg(0))))
	}
	return cli.Report(stderr, "gendoc", generate(ctx, *bin, *root, cmp.Or(*out, *root)))
}

// generate writes nothing unless every file can be generated.
func generate(ctx context.Context, bin, root, out string) error {
	programs, err := describePrograms(ctx, bin)
	if err != nil {
		return err
	}
	reference, err := configurationFiles(merge(programs), len(programs))
	if err != nil {
		return err
	}
	reference["kinds.md"] = kindsPage()
	known, err := parseSettings(reference["settings.json"])
	if err != nil {
		return err
	}
	chart, err := chartFiles(filepath.Join(root, chartDir), known)
	if err != nil {
		return err
	}
	if err := write(filepath.Join(out, referenceDir), reference); err != nil {
		return err
	}
	if err := write(filepath.Join(out, bootDir), map[string][]byte{"variables.txt": known.variables()}); err != nil {
		return err
	}
	return write(filepath.Join(out, chartDir), chart)
}

// write saves files, whose keys are paths relative to dir.
func write(dir string, files map[string][]byte) error {
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
			return err
		}
		if err := os.WriteFile(path, content, 0o644); err != nil { //nolint:gosec // part of the repository
			return err
		}
	}
	return nil
}
