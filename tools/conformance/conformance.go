// Package conformance is a black-box test suite for Nostr relays. It uses only the public protocol
// and works with any relay. Each case passes, fails, or is skipped because the relay does not
// support the feature.
//
// The internal packages are:
//
//   - cases: the test cases
//   - suite: the runner, assertions and report
//   - client: a Nostr client that is independent of Apiary's
//   - model: the reference model for randomized cases
//   - naive: an in-memory relay for testing the suite itself
package conformance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/tools/conformance/internal/cases"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// Config holds the settings for a run.
type Config = suite.Options

// DefaultConfig returns the same defaults as the command line.
func DefaultConfig() Config {
	return Config{
		Timeout: 2 * time.Second, QuietPeriod: 200 * time.Millisecond, IdlePeriod: 6 * time.Second, Parallel: 8,
		RandomFilters: 100,
	}
}

// ErrFailed is returned by Run if any case failed.
var ErrFailed = errors.New("one or more cases failed")

// Report holds the results of a run.
type Report = suite.Report

// Outcome is the status of a finished case.
type Outcome = suite.Outcome

// The outcomes of a case.
const (
	Passed  = suite.Passed
	Failed  = suite.Failed
	Skipped = suite.Skipped
)

// Run tests a relay and writes the report to out. urls are ws or wss URLs of the same relay.
// Connections use them round-robin, so that events published on one front end are read from
// another. Run returns ErrFailed if a case failed, or another error if the suite could not run.
func Run(ctx context.Context, urls []string, cfg Config, out io.Writer) (Report, error) {
	if len(urls) == 0 {
		return nil, errors.New("a relay URL is required")
	}
	for _, rawURL := range urls {
		if u, err := url.Parse(rawURL); err != nil || u.Host == "" || (u.Scheme != "ws" && u.Scheme != "wss") {
			return nil, fmt.Errorf("invalid relay URL %q: must start with ws:// or wss:// and include a host", rawURL)
		}
	}
	list := cases.All()
	for _, prefix := range cfg.Only {
		if !slices.ContainsFunc(list, func(c suite.Case) bool { return strings.HasPrefix(c.Name(), prefix) }) {
			return nil, fmt.Errorf(`no case name starts with %q; run "conformance list" to see the names`, prefix)
		}
	}
	cfg.Seed = cmp.Or(cfg.Seed, uint64(time.Now().UnixNano()))
	r, err := suite.Probe(ctx, urls, &cfg)
	if err != nil {
		return nil, fmt.Errorf("probe relay at %s: %w", urls[0], err)
	}
	var progress func(suite.Result)
	if cfg.Verbose {
		progress = func(r suite.Result) { fmt.Fprintf(out, "%-12s %s\n", r.Outcome, r.Case.Name()) }
	}
	report := suite.Run(ctx, r, list, cfg, progress)
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	fmt.Fprintf(out, "%s, seed %d\n", strings.Join(urls, " and "), cfg.Seed)
	if r.Info != nil {
		fmt.Fprintf(out, "advertised NIPs: %v\n", r.Info.NIPs)
	}
	fmt.Fprintln(out)
	if err := report.Print(out); err != nil {
		return report, err
	}
	if report.Count(suite.Failed) > 0 {
		return report, ErrFailed
	}
	return report, nil
}
