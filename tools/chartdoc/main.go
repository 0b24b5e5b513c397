// Command chartdoc generates the Helm chart's README.md, values.schema.json and dashboards:
//
//	chartdoc [-chart DIR] [-settings FILE] [-o DIR]
//
// It reads values.yaml, in which a comment that starts with "--" documents the next key, and
// README.md.tmpl. The keys allowed under each component's config come from the settings.json that
// confdoc writes, so Helm rejects a misspelled setting before installing anything.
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

func main() { os.Exit(run(os.Args[1:], os.Stderr)) }

// run returns the exit code.
func run(args []string, stderr io.Writer) int {
	flags := flag.NewFlagSet("chartdoc", flag.ContinueOnError)
	flags.SetOutput(stderr)
	chart := flags.String("chart", "charts/apiary", "directory of the chart")
	settingsPath := flags.String("settings", "services/docs/reference/settings.json", "settings file from confdoc")
	out := flags.String("o", "", "output directory (default: the chart directory)")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return exitUsage
	}
	if *out == "" {
		out = chart
	}
	if err := write(*chart, *settingsPath, *out); err != nil {
		fmt.Fprintln(stderr, "chartdoc:", err)
		return exitFailure
	}
	return 0
}

func write(chart, settingsPath, out string) error {
	known, err := readSettings(settingsPath)
	if err != nil {
		return err
	}
	values, err := readValues(filepath.Join(chart, "values.yaml"))
	if err != nil {
		return err
	}
	schema, err := schemaOf(values, known)
	if err != nil {
		return err
	}
	tmpl, err := os.ReadFile(filepath.Join(filepath.Clean(chart), "README.md.tmpl"))
	if err != nil {
		return err
	}
	page, err := readme(string(tmpl), values)
	if err != nil {
		return err
	}
	files, err := dashboards()
	if err != nil {
		return err
	}
	files["values.schema.json"] = schema
	files["README.md"] = page
	for name, text := range files {
		if err := os.MkdirAll(filepath.Join(out, filepath.Dir(name)), 0o750); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(out, name), text, 0o644); err != nil { //nolint:gosec // part of the repository
			return err
		}
	}
	return nil
}
