// Command loadgen seeds a relay with a workspace, simulates its users, and reports latency, errors
// and lost deliveries. See services/docs/how-to/load-test.md.
//
// It exits with status 1 if a command or run fails, and 2 if the arguments or scenario are invalid.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/charset"
	"github.com/apiary-relay/apiary/tools/internal/cli"
	"github.com/apiary-relay/apiary/tools/internal/sim/fixture"
	"github.com/apiary-relay/apiary/tools/internal/sim/fleet"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

type commands struct {
	Seed     seedCmd     `cmd:"" help:"Create a scenario's communities, channels and history."`
	Run      runCmd      `cmd:"" help:"Run a seeded scenario."`
	Teardown teardownCmd `cmd:"" help:"Delete a scenario's communities."`
	Local    localCmd    `cmd:"" help:"Seed and run a scenario on a temporary local cluster, ignoring its target."`
	Merge    mergeCmd    `cmd:"" help:"Combine the JSON reports of all shards of a run."`
	Compare  compareCmd  `cmd:"" help:"Show the differences between two JSON reports."`
}

// streams receives results on out and progress on log.
type streams struct{ out, log io.Writer }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process
	os.Exit(execute(ctx, os.Args[1:], streams{os.Stdout, os.Stderr}))
}

func execute(ctx context.Context, args []string, std streams) (exitCode int) {
	command, err := kong.Must(&commands{}, kong.Name("loadgen"), kong.Description("Load test an Apiary relay."),
		kong.Writers(std.out, std.log), kong.BindTo(ctx, (*context.Context)(nil))).Parse(args)
	if err != nil {
		return cli.Report(std.log, "loadgen", cli.Usage(err))
	}
	return cli.Report(std.log, "loadgen", command.Run(std))
}

type scenarioFlags struct {
	Scenario string            `arg:"" help:"Path of the TOML scenario."`
	Set      []string          `sep:"none" placeholder:"KEY=VALUE" help:"Override a setting, in TOML syntax. Can be repeated."`
	Defaults scenario.Defaults `default:"apiary" enum:"apiary,buzz" help:"Whose defaults apply to the keys that the scenario omits: ${enum}."`
}

func (f *scenarioFlags) parse() (*scenario.Scenario, error) {
	text, err := charset.ReadFile(f.Scenario, 1)
	if err != nil {
		return nil, cli.Usage(err)
	}
	s, err := f.Defaults.Parse(f.Scenario, text, f.Set...)
	if err != nil {
		return nil, cli.Usage(err)
	}
	return s, nil
}

type targetFlags struct {
	scenarioFlags
	AllowRemote bool `help:"Allow a target that is not a loopback address. Never use a production relay."`
}

func (f *targetFlags) load() (*scenario.Scenario, error) {
	s, err := f.parse()
	if err != nil {
		return nil, err
	}
	if err := s.CheckLoopback(); err != nil && !f.AllowRemote {
		return nil, cli.Usage(fmt.Errorf("%w; if it is your load test environment, pass --allow-remote", err))
	}
	return s, nil
}

type operatorFlags struct {
	targetFlags
	OperatorKey string `placeholder:"FILE" help:"File with the secret key (hex) for the operator API. A host template needs it, or the key in the variable that target.operator_key_env names."`
}

// loadWithKey returns a nil key if the scenario has no host template.
func (f *operatorFlags) loadWithKey() (*scenario.Scenario, *nostr.SecretKey, error) {
	s, err := f.load()
	if err != nil || s.Target.HostTemplate == "" {
		return s, nil, err
	}
	source := s.Target.OperatorKeyEnv
	text := os.Getenv(source)
	switch {
	case f.OperatorKey != "":
		source = f.OperatorKey
		if text, err = charset.ReadFile(source, 1); err != nil {
			return nil, nil, cli.Usage(err)
		}
	case text == "":
		return nil, nil, cli.Usage(fmt.Errorf("target.community_host_template requires --operator-key or $%s", source))
	}
	key, err := nostr.ParseSecretKey(strings.TrimSpace(text))
	if err != nil {
		return nil, nil, cli.Usage(fmt.Errorf("read %s: %w", source, err))
	}
	return s, key, nil
}

type seedCmd struct{ operatorFlags }

func (c *seedCmd) Run(ctx context.Context, std streams) error {
	s, key, err := c.loadWithKey()
	if err != nil {
		return err
	}
	return fixture.Seed(ctx, s, key, std.log)
}

type teardownCmd struct{ operatorFlags }

func (c *teardownCmd) Run(ctx context.Context, std streams) error {
	s, key, err := c.loadWithKey()
	if err != nil {
		return err
	}
	if s.Target.HostTemplate == "" {
		return cli.Usage(errors.New("teardown requires target.community_host_template; seed created no communities"))
	}
	removal, err := fixture.Teardown(ctx, s, key)
	return errors.Join(err, json.NewEncoder(std.out).Encode(removal))
}

type runCmd struct {
	targetFlags
	outputFlags
	Shard   scenario.Shard `default:"0/1" placeholder:"I/N" help:"Run only the clients whose index modulo N is I."`
	Process map[string]int `placeholder:"NAME=PID" help:"Report the CPU time and memory (PSS) of a process on this machine, with its descendants. Can be repeated."`
}

func (c *runCmd) Run(ctx context.Context, std streams) error {
	s, err := c.load()
	if err != nil {
		return err
	}
	processes := map[string]usage.Source{}
	if c.Shard.Index == 0 { // one observer is enough
		for name, url := range s.Target.Metrics {
			processes[name] = usage.Metrics(url)
		}
	}
	for name, pid := range c.Process {
		processes[name] = usage.ProcessTree(pid)
	}
	return c.runAndReport(ctx, s, fleet.Options{Shard: c.Shard, Processes: processes}, std)
}

type mergeCmd struct {
	outputFlags
	Files []string `arg:"" help:"JSON reports."`
}

func (c *mergeCmd) Run(std streams) error {
	reports, err := readReports(c.Files...)
	if err != nil {
		return err
	}
	merged, err := report.Merge(reports)
	if err != nil {
		return cli.Usage(err)
	}
	return c.write(merged, std.out)
}

type compareCmd struct {
	Before string `arg:"" help:"JSON report of the baseline."`
	After  string `arg:"" help:"JSON report to compare with the baseline."`
}

func (c *compareCmd) Run(std streams) error {
	reports, err := readReports(c.Before, c.After)
	if err == nil {
		report.Compare(std.out, reports[0], reports[1])
	}
	return err
}

func readReports(paths ...string) (reports []*report.Report, _ error) {
	for _, path := range paths {
		r, err := report.Read(path)
		if err != nil {
			return nil, cli.Usage(err)
		}
		reports = append(reports, r)
	}
	return reports, nil
}
