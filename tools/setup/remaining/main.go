// Command remaining prints the "go test" arguments that select the tests which an earlier run did not pass in full:
//
//	remaining RESULTS PACKAGE...
//
// RESULTS is that run's output in the format of "go test -json". A test remains if that run did not include it, for
// example because of the integration build tag, or if it skipped the test or one of its subtests. CI uses the
// arguments to run only what "make test" has left out.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/cli"
)

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

// test identifies a top-level test.
type test struct{ pkg, name string }

func main() {
	os.Exit(cli.Report(os.Stderr, "remaining", run(context.Background(), os.Args[1:], os.Stdout)))
}

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) < 2 {
		return errors.New("usage: remaining RESULTS PACKAGE [PACKAGE ...]")
	}
	passed, err := readPassed(args[0])
	if err != nil {
		return fmt.Errorf("read %s: %w", args[0], err)
	}
	tests, err := listTests(ctx, args[1:])
	if err != nil {
		return fmt.Errorf("list the tests: %w", err)
	}
	var names, packages []string
	for _, t := range tests {
		if !passed[t] {
			names = append(names, t.name)
			packages = append(packages, t.pkg)
		}
	}
	_, err = fmt.Fprintf(out, "-run ^(%s)$ %s\n", strings.Join(names, "|"), strings.Join(slices.Compact(packages), " "))
	return err
}

// readPassed returns the tests that passed with all of their subtests.
func readPassed(path string) (map[test]bool, error) {
	results, err := os.ReadFile(path) //nolint:gosec // the user names the file
	if err != nil {
		return nil, err
	}
	passed := map[test]bool{}
	for events := json.NewDecoder(bytes.NewReader(results)); events.More(); {
		var event struct{ Action, Package, Test string }
		if err := events.Decode(&event); err != nil {
			return nil, err
		}
		name, _, _ := strings.Cut(event.Test, "/")
		t := test{event.Package, name}
		switch event.Action {
		case "pass":
			if _, decided := passed[t]; !decided {
				passed[t] = true
			}
		case "skip", "fail":
			passed[t] = false
		}
	}
	return passed, nil
}

// listTests reads the tests' names from their source, because "go test -list" would link every package.
func listTests(ctx context.Context, patterns []string) (tests []test, err error) {
	args := []string{"list", "-tags=integration", "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles"}
	cmd := exec.CommandContext(ctx, "go", append(args, patterns...)...) //nolint:gosec // the user names the packages
	cmd.Stderr = os.Stderr
	listing, err := cmd.Output()
	if err != nil {
		return nil, err
	}
	for packages := json.NewDecoder(bytes.NewReader(listing)); packages.More(); {
		var pkg struct {
			ImportPath, Dir           string
			TestGoFiles, XTestGoFiles []string
		}
		if err := packages.Decode(&pkg); err != nil {
			return nil, err
		}
		for _, file := range slices.Concat(pkg.TestGoFiles, pkg.XTestGoFiles) {
			source, err := os.ReadFile(filepath.Join(pkg.Dir, file)) //nolint:gosec // Go has listed the file
			if err != nil {
				return nil, err
			}
			for _, match := range testFunction.FindAllStringSubmatch(string(source), -1) {
				if match[1] != "TestMain" {
					tests = append(tests, test{pkg.ImportPath, match[1]})
				}
			}
		}
	}
	return tests, nil
}
